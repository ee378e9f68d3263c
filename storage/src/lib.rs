#![doc = include_str!("../README.md")]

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
#[doc(hidden)]
pub mod spool;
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
