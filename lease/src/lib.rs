//! The lease book: grants, renewals, attached keys, and expiry as data.
//!
//! A lease is a time to live. Keys attached to it are deleted when it expires or is revoked. The book separates two
//! kinds of state:
//!
//! * **Replicated state**, equal on every member: the leases, their TTL, their last checkpointed remaining TTL, and
//!   their keys. It changes only while a log entry is applied ([`LeaseBook::grant`], [`LeaseBook::revoke`],
//!   [`LeaseBook::apply_checkpoint`], [`LeaseBook::attach`], [`LeaseBook::detach`]). All but the keys are stored in the
//!   table `lease`, in the caller's step.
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
mod config;
mod error;
mod expiry;
mod lease;
mod nodes;
mod schedule;
mod snapshot;
mod table;

pub use book::{LeaseBook, TimeToLive};
pub use config::LeaseConfig;
pub use error::LeaseError;
pub use expiry::Renewal;
pub use snapshot::{LeaseKeys, LeaseSnapshot};

/// The longest TTL that can be granted, in seconds.
pub const MAX_TTL_S: i64 = 9_000_000_000;
