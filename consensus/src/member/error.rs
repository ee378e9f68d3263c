//! Errors of a member.

use std::io;
use std::path::PathBuf;

use crate::replica::ReplicaError;
use crate::snap::SnapError;
use crate::wal::WalError;

/// Why a [`Member`](super::Member) did not open, has stopped, or refused an input.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum MemberError {
    /// A setting is out of range.
    #[error("invalid settings: {0}")]
    InvalidConfig(&'static str),
    /// The directory was made with another id, other members or another format.
    #[error("{} belongs to {found:?}, not to {expected:?}", dir.display())]
    WrongDirectory {
        /// The directory.
        dir: PathBuf,
        /// The owner that its log names.
        found: String,
        /// The owner according to the settings.
        expected: String,
    },
    /// The directory has snapshots but no log, so votes and acknowledged entries are lost.
    #[error("{} has snapshots, but has lost its log", .0.display())]
    MissingLog(PathBuf),
    /// The log could not be read or written, or another process has it.
    #[error(transparent)]
    Wal(#[from] WalError),
    /// A snapshot could not be read or written.
    #[error(transparent)]
    Snapshot(#[from] SnapError),
    /// The log is inconsistent, in itself or with the leader's.
    #[error(transparent)]
    Raft(#[from] ReplicaError),
    /// A method of [`Replicated`](super::Replicated) failed.
    #[error("the state machine failed: {0}")]
    Machine(#[source] io::Error),
    /// The committed entry at this index was not proposed by a `Member`.
    #[error("entry {0} is not a command")]
    ForeignEntry(u64),
    /// An earlier turn failed. Drop the member, and open it again.
    #[error("the member has stopped after an earlier failure")]
    Stopped,
    /// A command of so many bytes was refused. The member remains usable.
    #[error("a command of {0} bytes exceeds the limit of 8 MiB")]
    TooLarge(usize),
}
