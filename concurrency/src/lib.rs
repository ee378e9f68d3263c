//! Coordination between processes, by way of a key-value store with leases.
//!
//! Everything is built on leases, compare-and-swap transactions and watches. These come from one narrow trait, [`Kv`]
//! (and [`Leases`], for sessions that renew their own lease), so the crate depends on neither a network nor a runtime.
//! The client implements them over gRPC, the server in-process for its Lock and Election services, and [`MemoryKv`]
//! over a map. [`contract`] tests your own implementation.
//!
//! * A [`Session`] is a lease that is renewed while the process runs.
//! * A [`Mutex`] is held by one session at a time, in FIFO order.
//! * An [`Election`] is a mutex whose holder publishes a value, which others can observe.
//! * [`transact`] runs a function as a transaction, at one of four levels of [`Isolation`].
//!
//! ```
//! # use futures::executor::block_on;
//! use oxetcd_concurrency::{Error, MemoryKv, Mutex, Session};
//!
//! # block_on(async {
//! // With tokio: `MemoryKv::new(tokio::spawn)`.
//! let store = MemoryKv::new(|work| std::thread::spawn(|| block_on(work)));
//! let (first, second) = (Session::new(store.clone(), 60).await?, Session::new(store, 60).await?);
//! let (mut holder, mut waiter) = (Mutex::new(&first, "jobs"), Mutex::new(&second, "jobs"));
//! holder.lock().await?;
//! assert!(matches!(waiter.try_lock().await, Err(Error::Locked)));
//! first.close().await?; // As when its process dies, and its lease expires.
//! waiter.lock().await?;
//! # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
//! ```
//!
//! # Cancellation
//! Every future may be dropped at any await, for example by a timeout, and the session remains usable. Keys left by a
//! dropped call, or by one whose response was lost, are deleted in the background or by the next call, but never once a
//! later call has claimed them. This requires that only one [`Session`] and its clones take locks with its lease.
//!
//! # Fencing
//! A holder can be paused for a minute (by a VM migration or garbage collection) and resume without knowing that its
//! lease has expired and another client holds the lock. No lock service can prevent that. The remedy is *fencing*: the
//! protected resource must reject a stale holder.
//!
//! * For data in the store itself, put [`Mutex::fence`] among the comparisons of every transaction: it
//!   fails as soon as the lock is lost.
//! * For anything else, send [`Mutex::revision`] as a fencing token. Each holder has a higher one than those before it,
//!   so the resource keeps the highest that it has seen and refuses lower ones.
//!
//! `client/examples/fencing.rs` shows both, and what happens without.
//!
//! # Key names
//! Keys are those of etcd's own client: `<name>/<lease id in hexadecimal>`. So holders and waiters of both see each other.

mod claim;
pub mod contract;
mod election;
mod error;
mod kv;
mod memory;
mod mutex;
mod observe;
mod ops;
mod ownership;
mod queue_key;
mod session;
mod stm;
mod turn;

pub use election::Election;
pub use error::Error;
pub use kv::{Kv, Leases, Renewal};
pub use memory::{MemoryError, MemoryKv};
pub use mutex::Mutex;
pub use observe::{Observer, Proclamation};
pub use session::Session;
pub use stm::{Committed, Isolation, Stm, transact};
