//! A storage engine whose records stay in a database that all members share. A member holds the other tables,
//! its newest records and a cache of a set size. A database implements `RecordStore`; the feature `contract`
//! is its test suite.
//!
//! ```
//! use oxetcd_storage::Buffer;
//! use oxetcd_storage_cached::{CachedEngine, Error, Options, RecordStore};
//! use std::sync::Arc;
//!
//! fn open(database: Arc<dyn RecordStore>) -> Result<Buffer, Error> {
//!     let engine = CachedEngine::open(database, Options::new(1))?;
//!     engine.set_leader_term(Some(1));
//!     Ok(Buffer::new(engine))
//! }
//! ```
//!
//! # How it works
//! Every member applies the same log to a `CachedEngine` of its own, and all use one `RecordStore`.
//!
//! * **Commit.** A commit only changes memory: the small tables, and a queue of the newest records. A record
//!   may leave that queue once the database has it. While too much is unflushed, commits wait.
//! * **Flush.** The leader inserts the records, and then stores the changes of the small tables with their
//!   log index in one transaction. Every member tracks what is unflushed, so any can take over.
//! * **Read.** The database may be ahead of a member, and may still have records that the member has
//!   compacted. The engine hides both, and so shows what a local engine would at the same index.
//! * **Compaction.** Each member reports the newest compaction that it has finished and that none of its
//!   checkpoints predates. When all members have finished a compaction, the leader deletes the compacted
//!   records from the database, oldest first. Until that is complete, a starting member runs the compaction
//!   again, and so learns what remains to be deleted.
//! * **Readers.** A member that stops reporting, or stalls before a compaction, is expired by the leader. A
//!   read whose result a deletion could have changed checks afterwards that the member is still registered.

mod audit;
mod cache;
mod census;
#[cfg(feature = "contract")]
pub mod contract;
mod engine;
mod error;
mod format;
mod history;
mod leader;
mod local;
#[cfg(feature = "contract")]
pub mod memory;
mod open;
mod options;
mod read;
mod restore;
mod shared;
mod store;
mod usage;
mod view;
mod worker;

pub use engine::CachedEngine;
pub use error::Error;
pub use options::Options;
pub use restore::Restore;
pub use store::{Fence, Fetched, Flush, Listed, Progress, Reader, Record, RecordStore, Status, Stored};
