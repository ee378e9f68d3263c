//! Errors of a node.

use thiserror::Error;

/// Why a node rejected a call. The node remains usable.
#[derive(Debug, Error, PartialEq, Eq)]
#[non_exhaustive]
pub enum NodeError {
    /// The settings contradict each other.
    #[error("raft: invalid settings: {0}")]
    InvalidConfig(String),
    /// The log is inconsistent, in itself or with the state machine.
    #[error("raft: invalid log: {0}")]
    InvalidLog(String),
    /// There is no leader, or leadership is being transferred. The proposal may be retried.
    #[error("raft: proposal dropped")]
    ProposalDropped,
    /// An earlier membership change is not applied yet.
    #[error("raft: a membership change is pending")]
    ConfChangePending,
    /// The membership change is invalid (it would leave no voter, for example).
    #[error("raft: membership change refused: {0}")]
    ConfChangeRefused(String),
    /// This member cannot be elected now: it is not a voter, or has membership changes still to apply.
    #[error("raft: cannot campaign")]
    CannotCampaign,
    /// No leader is known.
    #[error("raft: no leader")]
    NoLeader,
    /// This member leads but has not committed an entry of its term, so it does not know the commit index
    /// yet.
    #[error("raft: the leader is not ready for reads")]
    NotReady,
    /// The read id is not greater than the previous one, so a stale response could be matched to it.
    #[error("raft: the id of a read was used before")]
    ReadIdReused,
    /// The message comes from a member that is not known here.
    #[error("raft: unknown sender {0:x}")]
    UnknownSender(u64),
    /// The message is invalid, and was ignored.
    #[error("raft: bad message: {0}")]
    BadMessage(&'static str),
}

impl From<raft::Error> for NodeError {
    fn from(error: raft::Error) -> NodeError {
        match error {
            raft::Error::ProposalDropped => NodeError::ProposalDropped,
            raft::Error::StepLocalMsg => NodeError::BadMessage("local message type"),
            raft::Error::ConfigInvalid(text) => NodeError::InvalidConfig(text),
            other => NodeError::InvalidLog(other.to_string()),
        }
    }
}
