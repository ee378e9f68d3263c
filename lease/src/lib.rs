//! The lease book: grants, renewals, attached keys, and expiry as data.
//!
//! ```
//! use oxetcd_lease::{LeaseBook, LeaseConfig, NoStore};
//!
//! let mut book = LeaseBook::new(LeaseConfig::default());
//! book.promote(0, 0); // From now on this book decides about expiry.
//! let (id, ttl_s) = (7, 10);
//! book.grant_in(&mut NoStore, 0, id, ttl_s)?;
//! book.attach(id, b"workers/1")?;
//!
//! book.renew(8_000, id)?; // Times are milliseconds of your clock.
//! assert!(book.expired(17_999, 100).is_empty());
//! assert_eq!(book.expired(18_000, 100), [id]);
//! let keys_to_delete = book.revoke_in(&mut NoStore, id)?;
//! assert_eq!(&*keys_to_delete[0], b"workers/1");
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```
//!
//! To keep leases across restarts, pass your own [`LeaseStore`] instead of [`NoStore`]. The feature `contract` has a test
//! suite for it, and the reference model.
//!
//! # State
//! A lease is a time to live. Keys attached to it are deleted when it expires or is revoked. The book separates two
//! kinds of state:
//!
//! * **Replicated state**, equal on every member: the leases, their TTL, their last checkpointed remaining TTL, and
//!   their keys. It changes only while a log entry is applied ([`LeaseBook::grant_in`], [`LeaseBook::revoke_in`],
//!   [`LeaseBook::apply_checkpoint_in`], [`LeaseBook::attach`], [`LeaseBook::detach`]). All but the keys go to the
//!   caller's [`LeaseStore`].
//! * **Deadlines**, which only the primary has, between [`LeaseBook::promote`] and [`LeaseBook::demote`]. Renewals
//!   change nothing else, so a keep-alive costs one hash lookup and no log entry.
//!
//! The book has no timers. `now` is always an argument: milliseconds of a monotonic clock with any origin. The caller
//! polls [`LeaseBook::expired`] and proposes the revocations; a lease exists until its revocation is applied, and is
//! reported again if that takes too long. So a deposed leader cannot end a lease.
//!
//! Callers that share the book behind a lock read many leases or keys from a snapshot ([`LeaseBook::snapshot`],
//! [`LeaseBook::keys_of`]), so that renewals do not wait for them.
//!
//! # Across restarts
//! Deadlines are lost with the process, but the remaining TTL must survive. [`LeaseBook::checkpoint_due`] periodically
//! returns the leases that have aged since they were last stored, the caller replicates them, and
//! [`LeaseBook::apply_checkpoint`] stores them. A member that stops cleanly first replicates
//! [`LeaseBook::checkpoint_all`]. The next promotion continues from the stored values, so a crash extends a lease by at
//! most the checkpoint interval. A lease that is kept alive needs no checkpoints.

mod attached;
mod book;
mod buffered;
mod config;
#[cfg(feature = "contract")]
pub mod contract;
mod error;
mod expiry;
mod lease;
mod nodes;
mod schedule;
mod snapshot;
mod store;
mod table;

pub use book::{LeaseBook, TimeToLive};
pub use config::LeaseConfig;
pub use error::LeaseError;
pub use expiry::Renewal;
pub use snapshot::{LeaseKeys, LeaseSnapshot};
pub use store::{LeaseStore, NoStore, StoredLease};

/// The longest TTL that can be granted, in seconds.
pub const MAX_TTL_S: i64 = 9_000_000_000;
