//! A replicated log on a shared database, for members that have neither a disk nor a quorum. `Replica` is the
//! protocol, without I/O or a clock. The trait `LogStore` has the operations that the protocol needs from the
//! database, and `oxetcd-postgres` implements it.
//!
//! The database decides everything that a quorum would. Its `Head` row holds the term and the end of the log,
//! and every write is conditional on them, so a deposed leader changes nothing. One member leads: it batches
//! the proposals of all, appends them, and sends what the database has confirmed to the others.
//!
//! The repository's `extras/postgres/datastore/tests/sim` shows how to drive a `Replica`: it carries out each
//! `Output` against a simulated database and network.

mod entry;
mod message;
mod replica;
mod session;
mod store;

pub use entry::{Entry, Malformed};
pub use message::{Commit, Message};
pub use replica::{Call, Config, FollowerStatus, Lane, Output, Recovery, Replica, Response, Stop};
pub use session::{Registration, SessionIds};
pub use store::{
    Batch, Claim, Evidence, Head, Leader, LogStore, Position, Severity, StoreError, StoreFuture,
};
