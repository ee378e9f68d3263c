#![doc = include_str!("../README.md")]

mod batch;
mod buffer;
#[cfg(feature = "contract")]
pub mod contract;
#[cfg(unix)]
mod defrag_backlog;
#[cfg(unix)]
mod defrag_spool;
mod engine;
mod error;
mod factory;
#[cfg(unix)]
mod file_lease;
#[cfg(unix)]
#[doc(hidden)]
pub mod folder;
#[cfg(unix)]
pub mod fs;
#[cfg(unix)]
#[doc(hidden)]
pub mod generations;
mod memory;
#[cfg(unix)]
mod nonblocking;
#[cfg(unix)]
mod ownership;
#[doc(hidden)]
pub mod pieces;
mod remote;
mod sorted_map;
#[cfg(unix)]
#[doc(hidden)]
pub mod spool;
#[cfg(unix)]
mod synced_mark;
mod table;
#[cfg(unix)]
mod unlinked_file;

pub use batch::{Batch, Op};
pub use buffer::{Buffer, Pending, Step};
#[cfg(unix)]
pub use defrag_backlog::{DefragBacklog, catch_up};
pub use engine::{Checkpoint, Durability, Engine, Size, Visit, VisitFound};
#[doc(hidden)]
pub use engine::{FileCopy, Resumable};
pub use error::{Error, Result};
pub use factory::EngineFactory;
#[cfg(unix)]
pub use file_lease::is_open_for_writing;
pub use memory::Memory;
#[cfg(unix)]
#[doc(hidden)]
pub use nonblocking::{FileReads, without_blocking};
#[cfg(unix)]
pub use ownership::{Ownership, copy_ownership, copy_tree_ownership, inherit_owner, without_digits};
pub use remote::{Remote, VisitMetadata, is_retrying, retrying};
#[cfg(unix)]
pub use synced_mark::SyncedMark;
pub use table::Table;
#[cfg(unix)]
pub use unlinked_file::UnlinkedFile;

/// Runs `read`. Only `FileReads`, which this platform lacks, could make it give up.
#[cfg(not(unix))]
#[doc(hidden)]
pub fn without_blocking<T>(read: impl FnOnce() -> T) -> Option<T> {
    Some(read())
}
