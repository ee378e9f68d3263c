//! The part of a database that holds the log: one head row, and one row per batch of entries.

use bytes::Bytes;
use std::{error::Error, future::Future, pin::Pin};

/// The result of a call to the database. Dropping it abandons the call, whose outcome is then unknown.
pub type StoreFuture<'a, T> = Pin<Box<dyn Future<Output = Result<T, StoreError>> + Send + 'a>>;

/// The log's tables. Each call is one atomic statement.
///
/// A write succeeds only once it is durable, on synchronous standbys too. After an error it may or may not
/// have taken effect, and may still do so later. Reads may see writes that are not durable yet.
///
/// A call that carries entries may take long on a slow link. The implementation fails it when it makes no
/// progress.
pub trait LogStore: Send + Sync {
    /// Reads the head.
    fn head(&self) -> StoreFuture<'_, Head>;

    /// If the head has the claim's term and beat and is not halted: raises both by one, stores the claim's
    /// leader, and returns the new head. Otherwise changes nothing.
    fn claim(&self, claim: Claim) -> StoreFuture<'_, Option<Head>>;

    /// If the head has the batch's term, is not halted, and ends at [`Batch::previous`] or, after a lost
    /// response, already at [`Batch::last`]: moves the head there, raises its beat by one, inserts the batch
    /// unless it is empty or present, and returns the new beat. Otherwise changes nothing.
    fn append(&self, batch: Batch) -> StoreFuture<'_, Option<u64>>;

    /// If the head has `term`: sets its leader to the default, which is none, and raises its beat by one.
    fn resign(&self, term: u64) -> StoreFuture<'_, ()>;

    /// The first batches whose last index is above `after` and at most `through`, in order: a few MiB of
    /// them, and at least one if there is any.
    fn read(&self, after: u64, through: u64) -> StoreFuture<'_, Vec<Batch>>;

    /// Sets or clears [`Head::halted`].
    fn set_halted(&self, reason: Option<String>) -> StoreFuture<'_, ()>;

    /// Halts the cluster if `evidence` [refutes](Evidence::refutes) the head: sets [`Head::halted`] to
    /// `reason`. If the head is halted already, its reason is written again instead. Returns the stored
    /// reason, or `None` if nothing was written. The check and the write must be one atomic step.
    fn halt_if_behind(&self, evidence: Evidence, reason: String) -> StoreFuture<'_, Option<String>>;

    /// Makes the next call look at every address of the database for a better server.
    fn reconnect(&self);
}

/// A point in the log.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Position {
    /// The index of the last entry before it.
    pub index: u64,
    /// The running hash of the log up to it. All 64 bits are used.
    pub hash: u64,
}

/// The one row on which all writers of the log contend. A new database has the default.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Head {
    /// The current term.
    pub term: u64,
    /// The leader of that term.
    pub leader: Leader,
    /// Counts the updates, which show that the leader is alive.
    pub beat: u64,
    /// The end of the log.
    pub last: Position,
    /// Why no member may serve until an operator has decided what to do.
    pub halted: Option<String>,
}

/// Commits that a member knows to be durable. A server that lacks them is stale, or has lost data.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Evidence {
    /// A term whose claim was confirmed.
    pub term: u64,
    /// An index that the log has reached.
    pub index: u64,
    /// The end of a confirmed batch.
    pub position: Option<Position>,
}

impl Evidence {
    /// Whether a log with this head lacks one of these commits. `next` is that log's first batch that ends
    /// after [`Evidence::position`], if the caller has read it.
    pub fn refutes(&self, head: &Head, next: Option<&Batch>) -> bool {
        let has_diverged = |known: Position| {
            !extends(head.last, known)
                || next.is_some_and(|next| next.previous.index <= known.index && next.previous != known)
        };
        head.term < self.term || head.last.index < self.index || self.position.is_some_and(has_diverged)
    }
}

/// Whether a log that ends at `last` can contain the position `known`.
pub(crate) fn extends(last: Position, known: Position) -> bool {
    last.index > known.index || last == known
}

/// A member as a leader.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Leader {
    /// Its member id, of which all 64 bits are used; 0 for no leader.
    pub id: u64,
    /// Its peer URLs, for members that do not know it yet.
    pub peer_urls: Vec<String>,
    /// The leader's election timeout. Other members wait at least this long for [`Head::beat`] to advance.
    pub timeout_ms: u64,
}

/// An attempt to become the leader.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Claim {
    /// The term that the head must still have.
    pub term: u64,
    /// The beat that the head must still have.
    pub beat: u64,
    /// The claimant.
    pub leader: Leader,
}

/// Consecutive entries, appended together. An empty one, whose two positions are equal, is a heartbeat.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Batch {
    /// The term of all its entries.
    pub term: u64,
    /// The end of the log before it.
    pub previous: Position,
    /// The end of the log after it.
    pub last: Position,
    /// The encoded entries.
    pub data: Bytes,
}

/// A failed call to the database. Its message names the cause, and holds no password.
#[derive(Debug, thiserror::Error)]
#[error("{source}")]
pub struct StoreError {
    /// Decides how the caller handles the failure.
    pub severity: Severity,
    /// The cause.
    pub source: Box<dyn Error + Send + Sync>,
}

impl StoreError {
    /// An error with this severity and cause.
    pub fn new(severity: Severity, source: impl Into<Box<dyn Error + Send + Sync>>) -> Self {
        StoreError { severity, source: source.into() }
    }

    /// The fatal error of tables that are absent or empty, as they are while a dump is being restored.
    pub fn missing_tables(source: impl Into<Box<dyn Error + Send + Sync>>) -> Self {
        StoreError::new(Severity::Fatal, MissingTables(source.into()))
    }

    /// Whether this error was created by [`StoreError::missing_tables`].
    pub fn is_missing_tables(&self) -> bool {
        self.source.is::<MissingTables>()
    }
}

#[derive(Debug, thiserror::Error)]
#[error(transparent)]
struct MissingTables(Box<dyn Error + Send + Sync>);

/// How a [`StoreError`] is handled.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Severity {
    /// The database is unreachable, or the statement was interrupted. Always retried.
    Transient,
    /// An operator must act: a wrong password, missing rights, a read-only standby, a full disk. A starting
    /// member stops; a running one retries.
    Refused,
    /// The tables are damaged, newer than this program, or now another cluster's. The member stops.
    Fatal,
}
