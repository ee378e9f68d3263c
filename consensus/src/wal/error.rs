//! Errors of the WAL.

use std::io;
use std::path::PathBuf;

use thiserror::Error;

/// Why a log could not be read or written.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum WalError {
    /// An I/O operation failed.
    #[error("wal: cannot {action} {}: {source}", path.display())]
    Io {
        /// The operation, as a verb.
        action: &'static str,
        /// On which file or directory.
        path: PathBuf,
        /// The underlying error.
        source: io::Error,
    },
    /// There is a log already where one was to be created.
    #[error("wal: {} holds a log already", .0.display())]
    Exists(PathBuf),
    /// There is no log to open.
    #[error("wal: no log in {}", .0.display())]
    NotFound(PathBuf),
    /// Another process has the log open.
    #[error("wal: {} is locked by another process", .0.display())]
    Locked(PathBuf),
    /// The files are not consecutive.
    #[error("wal: a segment is missing: {after} is followed by {found}")]
    MissingSegment {
        /// The last file before the gap.
        after: String,
        /// The file after it.
        found: String,
    },
    /// All segments begin after the requested index.
    #[error("wal: no segment reaches back to index {0}")]
    NoSegmentFor(u64),
    /// Synced data is damaged.
    #[error("wal: {} is corrupt at offset {offset}: {reason}", path.display())]
    Corrupt {
        /// The file.
        path: PathBuf,
        /// Where the bad record begins, in bytes.
        offset: u64,
        /// What is wrong there.
        reason: &'static str,
    },
    /// A record has an unknown type.
    #[error("wal: {} has a record of unknown type {kind} at offset {offset}: another version wrote it", path.display())]
    UnknownRecord {
        /// The file.
        path: PathBuf,
        /// Where the record begins, in bytes.
        offset: u64,
        /// The record's type number.
        kind: i64,
    },
    /// Two segments name different members or clusters.
    #[error("wal: conflicting metadata found in {}", .0.display())]
    MetadataConflict(PathBuf),
    /// The log has no record of the requested snapshot.
    #[error("wal: snapshot at index {0} not found in the log")]
    SnapshotNotFound(u64),
    /// The log's record of the requested snapshot has another term.
    #[error("wal: snapshot at index {index} has term {found} in the log, not {expected}")]
    SnapshotMismatch {
        /// The snapshot's index.
        index: u64,
        /// The requested term.
        expected: u64,
        /// The term in the log.
        found: u64,
    },
    /// Entries are not consecutive.
    #[error("wal: entry {found} follows entry {last}")]
    EntryGap {
        /// The last index before the gap.
        last: u64,
        /// The index after it.
        found: u64,
    },
    /// A snapshot record needs the membership it was taken under.
    #[error("wal: snapshot record at index {0} has no membership")]
    NoConfState(u64),
    /// An earlier write failed, so the on-disk state is unknown: the member must stop.
    #[error("wal: unusable after an earlier failure: {0}")]
    Poisoned(String),
}

impl From<WalError> for io::Error {
    fn from(error: WalError) -> io::Error {
        match error {
            WalError::Io { ref source, .. } => io::Error::new(source.kind(), error),
            other => io::Error::other(other),
        }
    }
}

/// Names the action and the file of an I/O error.
pub(crate) fn io_error<'a>(
    action: &'static str,
    path: &'a std::path::Path,
) -> impl FnOnce(io::Error) -> WalError + use<'a> {
    move |source| match (action, source.kind()) {
        ("lock", io::ErrorKind::WouldBlock) => WalError::Locked(path.to_owned()),
        _ => WalError::Io { action, path: path.to_owned(), source },
    }
}
