//! The errors of this crate. Messages that etcdutl also prints are etcd's, byte for byte.

mod migrate;

pub use migrate::MigrateError;

use oxetcd_consensus::{SnapError, WalError};
use oxetcd_fs::ReplaceError;
use oxetcd_gotext::os::error_text;
use oxetcd_machine::ClusterId;
use oxetcd_storage::Error as StorageError;
use oxetcd_storage_bolt::{Error as BoltError, ExportError};
use oxetcd_v2::DecodeError as V2Error;
use prost::DecodeError;
use std::{
    io,
    path::{Path, PathBuf},
};

/// Why an operation on a member's files failed.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum DatadirError {
    /// No engine has this name.
    #[error("unknown storage backend {name:?}: there are {}", .known.join(", "))]
    UnknownEngine {
        /// The engine name.
        name: String,
        /// The valid names.
        known: Vec<&'static str>,
    },
    /// The engine is not compiled in.
    #[error("this program was built without the storage backend {name:?}: build it with `--features {name}`")]
    EngineNotCompiled {
        /// The engine name.
        name: String,
    },
    /// A custom engine's name cannot be used as a directory name.
    #[error("{name:?} cannot name an engine: use ASCII letters, digits, '-' and '_'")]
    InvalidEngineName {
        /// The engine name.
        name: String,
    },
    /// A custom engine's name is reserved.
    #[error("{name:?} cannot name a custom engine: the name is reserved")]
    ReservedEngineName {
        /// The engine name.
        name: String,
    },
    /// The target of a conversion is not a persistent engine.
    #[error("{name:?} is not a persistent engine: choose {}", crate::engine::persistent_choices())]
    NotPersistent {
        /// The engine name.
        name: String,
    },
    /// The target of a restore is the memory engine.
    #[error("cannot restore into the memory engine: it is not persistent")]
    VolatileRestore,
    /// The directory holds another engine's data.
    #[error(
        "the data is in the {name} engine ({}): start with `--backend {name}`, or move it with `etcdutl convert`", .path.display()
    )]
    OtherEngine {
        /// The other engine.
        name: &'static str,
        /// The file or directory.
        path: PathBuf,
    },
    /// A conversion would remove a symbolic link or a mount point.
    #[error(
        "{} is a symbolic link or a mount point, which a conversion would remove: link or mount {} instead",
        .path.display(), .snap_dir.display()
    )]
    LinkedEngineDir {
        /// The file or directory.
        path: PathBuf,
        /// Its parent.
        snap_dir: PathBuf,
    },
    /// The engine cannot be opened.
    #[error("cannot open the {name} engine in {}: {source}", .path.display())]
    OpenEngine {
        /// The engine name.
        name: String,
        /// The file or directory.
        path: PathBuf,
        /// The cause.
        source: StorageError,
    },
    /// The temporary copy of an engine's directory cannot be opened.
    #[error("copy of {}: {source}", .path.display())]
    OpenCopy {
        /// The file or directory.
        path: PathBuf,
        /// The cause.
        source: Box<DatadirError>,
    },
    /// An engine's directory cannot be copied for reading.
    #[error(
        "cannot copy {} to {} for reading: {}; set TMPDIR to a directory with enough free space",
        .path.display(), std::env::temp_dir().display(), error_text(.source)
    )]
    Copy {
        /// The file or directory.
        path: PathBuf,
        /// The cause.
        source: io::Error,
    },
    /// A database file cannot be installed as the data of `bolt`.
    #[error("cannot install {}: {source}", .path.display())]
    Install {
        /// The file or directory.
        path: PathBuf,
        /// The cause.
        source: StorageError,
    },
    /// A commit to a database file failed.
    #[error("{}: {source}", .path.display())]
    Commit {
        /// The file or directory.
        path: PathBuf,
        /// The cause.
        source: StorageError,
    },
    /// A database file is missing, locked or damaged.
    #[error("cannot read {}: {source}", .path.display())]
    OpenDatabase {
        /// The file or directory.
        path: PathBuf,
        /// The cause.
        source: BoltError,
    },
    /// A file that was named as a snapshot or a database is something else.
    #[error("cannot read {}: not a bbolt file; {kind}", .path.display())]
    OtherKindOfFile {
        /// The file.
        path: PathBuf,
        /// What it is, and what to do about that.
        kind: &'static str,
    },
    /// An open database file cannot be read.
    #[error("{}: {source}", .path.display())]
    Database {
        /// The file or directory.
        path: PathBuf,
        /// The cause.
        source: BoltError,
    },
    /// A snapshot file failed its integrity check.
    #[error("snapshot file integrity check failed. 1 errors found.\n{0}")]
    IntegrityCheck(#[source] BoltError),
    /// A key of the key table is not a revision.
    #[error("cannot parse revision key: \"{}\"", .key.escape_ascii())]
    RevisionKey {
        /// The key.
        key: Vec<u8>,
    },
    /// A record of the key table cannot be decoded.
    #[error("cannot unmarshal value, key: \"{}\" err: {source}", .key.escape_ascii())]
    Record {
        /// Its key.
        key: Vec<u8>,
        /// The cause.
        source: DecodeError,
    },
    /// The stored raft configuration is not valid JSON.
    #[error("stored configuration is damaged: {0}")]
    ConfState(#[source] serde_json::Error),
    /// The v2 tree cannot be decoded or encoded.
    #[error(transparent)]
    V2Tree(#[from] V2Error),
    /// The v2 tree in a snapshot file cannot be decoded.
    #[error("the snapshot at index {index}: {source}")]
    V2Snapshot {
        /// The snapshot's raft index.
        index: u64,
        /// The cause.
        source: V2Error,
    },
    /// A required file or directory is missing or inaccessible.
    #[error("stat {}: {}", .path.display(), error_text(.source))]
    Stat {
        /// The file or directory.
        path: PathBuf,
        /// The cause.
        source: io::Error,
    },
    /// A file or directory cannot be created.
    #[error("cannot create {}: {}", .path.display(), error_text(.source))]
    Create {
        /// The file or directory.
        path: PathBuf,
        /// The cause.
        source: io::Error,
    },
    /// A file or directory cannot be read.
    #[error("cannot read {}: {}", .path.display(), error_text(.source))]
    Read {
        /// The file or directory.
        path: PathBuf,
        /// The cause.
        source: io::Error,
    },
    /// A database file cannot be replaced.
    #[error("cannot write {}: {source}", .path.display())]
    Write {
        /// The file or directory.
        path: PathBuf,
        /// The cause.
        source: Box<DatadirError>,
    },
    /// A directory cannot be synced.
    #[error("cannot sync {}: {source}", .path.display())]
    Sync {
        /// The file or directory.
        path: PathBuf,
        /// The cause.
        source: io::Error,
    },
    /// A file or directory cannot be removed.
    #[error("cannot remove {}: {source}", .path.display())]
    Remove {
        /// The file or directory.
        path: PathBuf,
        /// The cause.
        source: io::Error,
    },
    /// A directory to create exists already.
    #[error("{} already exists", .path.display())]
    AlreadyExists {
        /// The file or directory.
        path: PathBuf,
    },
    /// The database is a symbolic link whose target is missing.
    #[error("{} is a symbolic link to a missing file", .path.display())]
    DanglingLink {
        /// The file or directory.
        path: PathBuf,
    },
    /// Another process is creating the data directory.
    #[error("the data dir {} is incomplete: another process is creating it", .data_dir.display())]
    BeingCreated {
        /// The data directory.
        data_dir: PathBuf,
    },
    /// The creation of the data directory was interrupted.
    #[error(
        "the data dir {} is incomplete: the command that created it was interrupted. Remove the directory and the .wal \
         files of its log, but keep any files of your own there, and run the command again",
        .data_dir.display()
    )]
    Incomplete {
        /// The data directory.
        data_dir: PathBuf,
    },
    /// The target of a restore is not empty.
    #[error("data-dir {data_dir:?} not empty or could not be read")]
    DataDirNotEmpty {
        /// The data directory.
        data_dir: PathBuf,
    },
    /// The WAL directory of a restore holds a WAL, or is no directory.
    #[error("wal-dir {wal_dir:?} exists")]
    WalDirExists {
        /// The directory.
        wal_dir: PathBuf,
    },
    /// The snapshot to restore cannot be read.
    #[error("open {}: {}", .path.display(), error_text(.source))]
    OpenSnapshot {
        /// The file or directory.
        path: PathBuf,
        /// The cause.
        source: io::Error,
    },
    /// The snapshot has no trailing checksum.
    #[error("snapshot missing hash but --skip-hash-check=false")]
    MissingHash,
    /// The file has the length of neither a database nor a snapshot.
    #[error(
        "{path} is damaged by truncation or padding: no snapshot has {bytes} bytes, so its checksum cannot be verified"
    )]
    SnapshotLength {
        /// The file.
        path: PathBuf,
        /// Its length.
        bytes: u64,
    },
    /// The snapshot does not match its checksum.
    #[error("expected sha256 [{}], got [{}]", decimal(.expected), decimal(.actual))]
    HashMismatch {
        /// The stored checksum.
        expected: Vec<u8>,
        /// The computed checksum.
        actual: Vec<u8>,
    },
    /// The revision bump is too large.
    #[error("revision {revision} cannot be raised by {bump}: it would overflow")]
    RevisionOverflow {
        /// The snapshot's revision.
        revision: i64,
        /// The requested increase.
        bump: u64,
    },
    /// A migration is not possible.
    #[error(transparent)]
    Migrate(#[from] MigrateError),
    /// A WAL directory cannot be listed.
    #[error("{}: {source}", .path.display())]
    ListWal {
        /// The file or directory.
        path: PathBuf,
        /// The cause.
        source: io::Error,
    },
    /// A WAL is locked or damaged.
    #[error("{}: {source}", .path.display())]
    ReadWal {
        /// The file or directory.
        path: PathBuf,
        /// The cause.
        source: WalError,
    },
    /// A WAL's metadata record cannot be decoded.
    #[error("{}: {source}", .path.display())]
    WalMetadata {
        /// The file or directory.
        path: PathBuf,
        /// The cause.
        source: DecodeError,
    },
    /// The applied index lies outside the WAL.
    #[error("the data holds entries up to {applied}, which are not in the log ({first} to {last})")]
    AppliedIndexNotInWal {
        /// The applied index.
        applied: u64,
        /// The index of the WAL's snapshot record.
        first: u64,
        /// The WAL's last index.
        last: u64,
    },
    /// No member was given to compare.
    #[error("no member data directory was given")]
    NoMembers,
    /// Two members belong to different clusters.
    #[error(
        "{} and {} are of different clusters ({:x} and {:x})",
        .data_dirs[0].display(), .data_dirs[1].display(), .cluster_ids[0], .cluster_ids[1]
    )]
    DifferentClusters {
        /// Their data directories.
        data_dirs: [PathBuf; 2],
        /// Their cluster ids.
        cluster_ids: [ClusterId; 2],
    },
    /// The engine failed.
    #[error(transparent)]
    Storage(#[from] StorageError),
    /// A database file cannot be read or written.
    #[error(transparent)]
    Bolt(#[from] BoltError),
    /// The WAL cannot be read or written.
    #[error(transparent)]
    Wal(#[from] WalError),
    /// A `.snap` file cannot be read or written.
    #[error(transparent)]
    Snap(#[from] SnapError),
    /// A file cannot be replaced.
    #[error(transparent)]
    Replace(#[from] ReplaceError),
    /// A file's owner cannot be set.
    #[error(transparent)]
    Ownership(#[from] OwnershipError),
    /// Another I/O operation failed.
    #[error(transparent)]
    Io(#[from] io::Error),
    /// A conversion has failed.
    #[error("{source}. The data stays in the {engine} engine")]
    #[allow(missing_docs, reason = "the message explains the fields")]
    NotConverted { engine: &'static str, source: Box<DatadirError> },
    /// An engine has lost entries that the log no longer has.
    #[error(
        "the {engine} data in {} is damaged, or an older copy: it ends at entry {applied}, before the snapshot of entry {index}",
        .snap_dir.display()
    )]
    #[allow(missing_docs, reason = "the message explains the fields")]
    BehindSnapshot { engine: &'static str, snap_dir: PathBuf, applied: u64, index: u64 },
    /// A conversion would run out of disk space.
    #[error("the conversion needs about {needed_bytes} bytes in {}, and {free_bytes} are free", .path.display())]
    #[allow(missing_docs, reason = "the message explains the fields")]
    NoSpace { path: PathBuf, needed_bytes: u64, free_bytes: u64 },
}

impl DatadirError {
    /// Whether the cause is damage in a database file of etcd's format.
    pub fn is_damaged_file(&self) -> bool {
        use DatadirError::{Bolt, Database, OpenDatabase};
        matches!(self, OpenDatabase { source, .. } | Database { source, .. } | Bolt(source) if source.is_damage())
    }

    /// Whether a WAL is damaged, as opposed to missing, locked or unreadable.
    pub fn is_damaged_log(&self) -> bool {
        let DatadirError::ReadWal { source, .. } = self else { return false };
        matches!(
            source,
            WalError::Corrupt { .. } | WalError::MissingSegment { .. } | WalError::EntryGap { .. }
        )
    }

    /// Adds `path` to an error of its reader.
    pub(crate) fn in_database(path: &Path) -> impl Fn(BoltError) -> Self + Copy {
        move |source| DatadirError::Database { path: path.to_owned(), source }
    }
}

impl<E: Into<DatadirError>> From<ExportError<E>> for DatadirError {
    fn from(error: ExportError<E>) -> Self {
        match error {
            ExportError::Scan(error) => error.into(),
            ExportError::Bolt(error) => error.into(),
        }
    }
}

/// The owner or mode of a file could not be set.
#[derive(Debug, thiserror::Error)]
#[error("cannot give {} to its owner {uid}:{gid}: {}", .path.display(), error_text(.source))]
pub struct OwnershipError {
    pub(crate) path: PathBuf,
    pub(crate) uid: u32,
    pub(crate) gid: u32,
    pub(crate) source: io::Error,
}

/// Bytes as Go prints them: decimal numbers separated by spaces.
fn decimal(bytes: &[u8]) -> String {
    bytes.iter().map(u8::to_string).collect::<Vec<_>>().join(" ")
}
