#![doc = include_str!("../README.md")]
#![warn(missing_debug_implementations)]

mod batch;
mod buffer;
mod checksum;
#[cfg(feature = "contract")]
pub mod contract;
#[cfg(unix)]
mod defrag_backlog;
#[cfg(unix)]
mod defrag_spool;
mod engine;
#[cfg(unix)]
mod engine_dir;
mod error;
mod factory;
#[cfg(unix)]
mod file_lease;
#[cfg(unix)]
pub mod fs;
#[cfg(unix)]
mod generations;
mod memory;
#[cfg(unix)]
mod nonblocking;
#[cfg(unix)]
mod os;
mod pieces;
mod record_sum;
mod remote;
mod sorted_map;
#[cfg(unix)]
mod spool;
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
pub use error::{Error, Result};
pub use factory::EngineFactory;
pub use memory::Memory;
#[cfg(unix)]
pub use oxetcd_fs::copy_ownership;
pub use remote::{Remote, VisitMetadata, is_retrying, retrying};
pub use table::Table;
#[cfg(unix)]
pub use unlinked_file::UnlinkedFile;

/// The check that a new engine's directory holds no other engine's files.
#[cfg(unix)]
pub mod folder {
    pub use crate::engine_dir::refuse_other_engines;
}

/// What our other crates need of this one. It has no stable API.
#[doc(hidden)]
pub mod internal {
    pub use crate::{
        engine::{FileCopy, Resumable},
        pieces::{commit_in_pieces, is_compacted},
    };
    #[cfg(unix)]
    pub use crate::{
        file_lease::is_open_for_writing,
        nonblocking::{FileReads, without_blocking},
        os::{create_private_dir, if_exists, read_ahead},
        spool::{Spool, read_record, write_record},
        synced_mark::SyncedMark,
    };

    /// The running checksum of the key table and the auth tables.
    pub mod checksum {
        pub use crate::{
            checksum::{AUTH_TABLES, Checksum, Keeper, Tally, auth_sum, revision_of},
            record_sum::RecordSum,
        };
    }

    /// The checks on an engine's directory.
    #[cfg(unix)]
    pub mod engine_dir {
        pub use crate::engine_dir::*;
    }

    /// The numbered files or directories of an engine that replaces its database as a whole.
    #[cfg(unix)]
    pub mod generations {
        pub use crate::generations::*;
    }

    /// Runs `read`. Only `FileReads`, which this platform lacks, could make it give up.
    #[cfg(not(unix))]
    pub fn without_blocking<T>(read: impl FnOnce() -> T) -> Option<T> {
        Some(read())
    }
}
