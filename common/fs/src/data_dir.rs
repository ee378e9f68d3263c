//! The layout of a member's data directory, which is etcd's.
//!
//! ```text
//!   member/             all that the member stores; each subsystem names its own files in here
//!   member/wal/         the write-ahead log, unless --wal-dir names another place
//!   member/snap/        the engine's files, raft's snapshots and the markers
//!   member/snap/db      the data in etcd's own format
//! ```

use std::path::{Path, PathBuf};

/// The paths in one data directory. It touches no file.
#[derive(Clone, Copy, Debug)]
pub struct DataDir<'a>(&'a Path);

impl<'a> DataDir<'a> {
    /// The name of the directory that [`DataDir::member`] returns.
    pub const MEMBER: &'static str = "member";
    /// The name of the directory that [`DataDir::snap`] returns.
    pub const SNAP: &'static str = "snap";
    /// The name of the file that [`DataDir::database`] returns.
    pub const DATABASE: &'static str = "db";

    /// The layout below `root`, which is the value of `--data-dir`.
    pub fn at(root: &'a Path) -> Self {
        DataDir(root)
    }

    /// The directory that holds everything else.
    pub fn member(self) -> PathBuf {
        self.0.join(Self::MEMBER)
    }

    /// The directory of the engine, the snapshots and the markers.
    pub fn snap(self) -> PathBuf {
        self.member().join(Self::SNAP)
    }

    /// The directory of the write-ahead log. `dedicated` is the value of `--wal-dir`.
    pub fn wal(self, dedicated: Option<&Path>) -> PathBuf {
        dedicated.map_or_else(|| self.member().join("wal"), Path::to_owned)
    }

    /// The database in etcd's format.
    pub fn database(self) -> PathBuf {
        self.snap().join(Self::DATABASE)
    }
}
