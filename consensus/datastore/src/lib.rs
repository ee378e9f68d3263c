//! A replicated log on a shared database: the protocol as a core without I/O, and the trait that a database implements.

mod store;

pub use store::{Batch, Claim, Head, Leader, LogStore, Position, Severity, StoreError, StoreFuture};
