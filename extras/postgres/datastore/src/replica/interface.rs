//! The types that a replica and its host exchange.

use crate::{Batch, Claim, Entry, Head, Leader, Message};
use std::time::Duration;

/// The settings of a replica.
#[derive(Clone, Debug)]
pub struct Config {
    /// This member. Its `timeout_ms` is the election timeout.
    pub member: Leader,
    /// The interval of the leader's messages, and the pause before a failed call is repeated.
    pub heartbeat: Duration,
    /// How long proposals and reads may wait.
    pub request_timeout: Duration,
    /// The last entry that the member's state contains.
    pub applied: u64,
    /// A random number, different at every start.
    pub seed: u64,
}

/// Work for the host, to be started in order. `R` is the handle of a pending read.
#[derive(Debug)]
pub enum Output<R> {
    /// Call the database, and pass the result to [`Replica::completed`](super::Replica::completed).
    Call(Call),
    /// Send a message to this member.
    Send(u64, Message),
    /// Connect to this leader, which the member list may not have yet. Messages to the leader follow.
    Discovered(Leader),
    /// Apply these committed entries.
    Deliver {
        /// The index of the first one.
        first_index: u64,
        /// Their term.
        term: u64,
        /// At least one entry.
        entries: Vec<Entry>,
    },
    /// These reads may proceed once the entry at the index is applied.
    Release(u64, Vec<R>),
    /// The leader or the term has changed.
    Leader {
        /// The leader's id; 0 if no leader is known to be serving.
        id: u64,
        /// The term.
        term: u64,
    },
    /// The proposal with this id will never be committed.
    Rejected(u64),
    /// The member must stop. No output follows.
    Stop(Stop),
}

/// A call to the [`LogStore`](crate::LogStore) method of the same name.
#[derive(Clone, Debug, PartialEq, Eq)]
#[allow(missing_docs)]
pub enum Call {
    Head,
    Read { after: u64, through: u64 },
    Claim(Claim),
    Append(Batch),
    Resign { term: u64 },
}

/// Each lane has at most one call in progress.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Lane {
    /// [`Call::Head`] and [`Call::Read`].
    Read,
    /// The other calls.
    Write,
}

impl Call {
    /// The call's lane.
    pub fn lane(&self) -> Lane {
        if matches!(self, Call::Head | Call::Read { .. }) { Lane::Read } else { Lane::Write }
    }
}

/// The result of the [`Call`] of the same name.
#[derive(Clone, Debug)]
#[allow(missing_docs)]
pub enum Response {
    Head(Head),
    Read(Vec<Batch>),
    Claim(Option<Head>),
    Append(Option<u64>),
    Resign,
    /// The call in this lane failed or timed out.
    Failed(Lane),
}

impl Response {
    /// The lane of the call that this response ends.
    pub(super) fn lane(&self) -> Lane {
        match self {
            Response::Head(_) | Response::Read(_) => Lane::Read,
            Response::Claim(_) | Response::Append(_) | Response::Resign => Lane::Write,
            Response::Failed(lane) => *lane,
        }
    }
}

/// Why a replica cannot continue.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum Stop {
    /// The database has lost or replaced commits that it had confirmed.
    #[error(
        "the database went back in time: it had confirmed log entry {index} in term {term}, and no longer has it; was \
         it restored from a backup, or was an asynchronous standby promoted?"
    )]
    RolledBack {
        /// The last confirmed entry that this member knows.
        index: u64,
        /// The last confirmed term.
        term: u64,
    },
    /// The head is halted, for this reason.
    #[error("the cluster is halted: {0}")]
    Halted(String),
    /// The log was trimmed beyond this index.
    #[error(
        "the database no longer has the log after entry {0}, which this member needs; start the member again"
    )]
    Trimmed(u64),
    /// The batch that ends at this index is damaged.
    #[error("the log row that ends at entry {0} is damaged")]
    Damaged(u64),
}

/// The leader's view of another member.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct FollowerStatus {
    /// The member.
    pub id: u64,
    /// The last index that it is known to have delivered.
    pub index: u64,
    /// How long it has been silent, but no longer than this term has lasted.
    pub silence: Duration,
    /// Whether it has responded within the election timeout.
    pub is_active: bool,
}
