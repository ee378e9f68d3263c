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
    /// A setting is invalid, and the directory was not touched. The text names the rule.
    ///
    /// The rules on ids protect the cluster. Raft uses the id 0 for "no member". `open` needs the id of an
    /// initial member, and `join` needs any other id, because only an initial member may begin as a voter
    /// with its own state. The other rules reject an empty set of members, a heartbeat outside 1 ms to 1
    /// hour, and a timeout, snapshot threshold or segment size of 0.
    #[error("invalid settings: {0}")]
    InvalidConfig(&'static str),
    /// The directory was created with another id, other initial members or another format.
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
    /// A command of this many bytes was refused before it was queued. The member remains usable.
    ///
    /// A command is never split: it is one entry, which travels in one message and is written in one append.
    /// A member sends no heartbeats while it writes, so a very large command could cause an election. The
    /// log's format does not require the limit.
    #[error("a command of {0} bytes exceeds the limit of 8 MiB")]
    TooLarge(usize),
    /// The cluster has removed this id, and all voters know it. Drop the member; its directory can be
    /// deleted.
    #[error("this member was removed from the cluster")]
    Removed,
    /// [`Member::reopen`](super::Member::reopen) has found no member in the directory.
    #[error("{} holds no member; if its data is lost, replace the member under a new id", .0.display())]
    NotFound(PathBuf),
}

/// Why a membership change or a leadership transfer has failed. The last five reasons are reported when the
/// timeout ends. The change may then still take effect, and it is safe to repeat it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum ChangeError {
    /// The id of a new learner is 0, or a voter's.
    #[error("a learner needs an unused id other than 0")]
    InvalidId,
    /// The id is that of a former member.
    #[error("the id was removed, and cannot be used again")]
    RemovedId,
    /// The id was never added.
    #[error("no member has this id")]
    NotAMember,
    /// The cluster would have no voter.
    #[error("the last voter cannot be removed")]
    LastVoter,
    /// The learner is down, or more than an election timeout behind.
    #[error("the learner has not caught up")]
    Lagging,
    /// The cluster would stop. Remove the voters that are down first.
    #[error("no majority of the resulting voters responds")]
    NoQuorum,
    /// A member's release has a fixed membership, and would stop when it finds the change in its log. Upgrade
    /// or remove that member first. Only members that the leader has heard from since its startup are
    /// detected.
    #[error("a member runs an earlier release")]
    EarlierRelease,
    /// There was no result in time.
    #[error("timed out")]
    TimedOut,
    /// No other voter has taken over the leadership. A sole voter gets this error at once.
    #[error("no other voter has taken over")]
    NoSuccessor,
}
