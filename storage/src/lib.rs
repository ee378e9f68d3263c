//! The storage interface.
//!
//! etcd needs little from a storage engine: ordered byte tables and an atomic batch. Records are keyed by revision and
//! immutable, so engines need no transactions: a reader that re-checks the compacted revision afterwards cannot have
//! seen a torn state. That makes engines interchangeable.
//!
//! ```
//! use oxetcd_storage::{Batch, Durability, Engine, Memory, Table};
//! use std::ops::ControlFlow;
//!
//! let engine = Memory::new();
//! engine.commit(Batch::new().put(Table::Key, "b", "2").put(Table::Key, "a", "1"), Durability::Synced)?;
//! assert_eq!(engine.get(Table::Key, b"b")?.unwrap(), "2");
//!
//! let mut keys = Vec::new();
//! engine.scan(Table::Key, b"", None, &mut |key, _value| {
//!     keys.push(key.to_vec());
//!     ControlFlow::Continue(())
//! })?;
//! assert_eq!(keys, [b"a", b"b"]);
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```
//!
//! * [`Engine`]: the trait that engines implement. [`Memory`] is always available.
//! * [`Buffer`]: the open write batch over an engine. Writes are readable at once and reach the engine when the
//!   caller runs [`Buffer::commit`], so no engine has to be on the latency path of a request.
//! * [`Remote`]: what an engine adds whose records are on another machine.
//! * [`fs`], [`DefragBacklog`], [`UnlinkedFile`] and [`copy_ownership`]: helpers for engines with files.
//! * `contract` (feature `contract`): the tests that every engine must pass. Implement `contract::Subject`, then call
//!   `engine_contract!(Mine)` for a volatile engine, or `engine_contract!(Mine, durable)` for one with files.

mod batch;
mod buffer;
#[cfg(feature = "contract")]
pub mod contract;
mod defrag_backlog;
mod defrag_spool;
mod deprecated;
mod engine;
mod error;
mod factory;
mod file_lease;
#[doc(hidden)]
pub mod folder;
pub mod fs;
#[doc(hidden)]
pub mod generations;
mod memory;
mod nonblocking;
mod ownership;
#[doc(hidden)]
pub mod pieces;
mod remote;
mod sorted_map;
mod synced_mark;
mod table;
mod unlinked_file;

pub use batch::{Batch, Op};
pub use buffer::{Buffer, Pending, Step};
pub use defrag_backlog::{DefragBacklog, catch_up};
#[allow(deprecated)]
pub use deprecated::{Doomed, Meanwhile};
pub use engine::{Checkpoint, Durability, Engine, Size, Visit, VisitFound};
#[doc(hidden)]
pub use engine::{FileCopy, Resumable};
pub use error::{Error, Result};
pub use factory::EngineFactory;
pub use file_lease::is_open_for_writing;
pub use memory::Memory;
#[doc(hidden)]
pub use nonblocking::{FileReads, without_blocking};
pub use ownership::{Ownership, copy_ownership, copy_tree_ownership, inherit_owner, without_digits};
pub use remote::{Remote, VisitMetadata, is_retrying, retrying};
pub use synced_mark::SyncedMark;
pub use table::Table;
pub use unlinked_file::UnlinkedFile;
