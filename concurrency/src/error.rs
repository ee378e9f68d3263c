//! Errors of locks, elections and transactions, and the kinds of error that a store returns.

/// What an error of a store means for its caller: see [`Kv::error_kind`](crate::Kv::error_kind).
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum ErrorKind {
    /// The store is unavailable, busy or full, and the same call may succeed later. A write may have been
    /// applied, or may still be, so its retry needs a comparison.
    OutcomeUnknown,
    /// The store has refused the request, and changed nothing. The request is invalid, too large or not
    /// permitted, so a retry does not help. The exception to "changed nothing" is a write whose response
    /// exceeds a client's own size limit.
    Refused,
    /// The requested revision has been compacted. Read again at the current revision.
    Compacted,
    /// The lease has ended, or never existed. Nothing was changed.
    LeaseNotFound,
    /// No further call through this handle can succeed: the database is closed or has failed, or the client's
    /// deadline has passed. A write that was in progress may have been applied.
    Closed,
}

/// Why something failed; `E` is the error of the store.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum Error<E> {
    /// The store returns an error.
    #[error(transparent)]
    Store(#[from] E),
    /// [`try_lock`](crate::Mutex::try_lock): another session holds the lock.
    #[error("mutex: Locked by another session")]
    Locked,
    /// The session's lease has expired, which deleted its keys.
    #[error("mutex: session is expired")]
    SessionExpired,
    /// The lock is not held by this mutex.
    #[error("mutex: lock has already been released")]
    Released,
    /// This session is not the leader, or no longer is.
    #[error("election: not leader")]
    NotLeader,
    /// The election has no leader.
    #[error("election: no leader")]
    NoLeader,
    /// The store ended a watch without a reason.
    #[error("lost watcher waiting for delete")]
    WatchLost,
    /// The runtime shut down before the store responded.
    #[error("context canceled")]
    Canceled,
    /// The store does not implement this optional method.
    #[error("the store does not implement `{0}`; a store that wraps another must forward it")]
    Unsupported(&'static str),
    /// The transaction's body aborted, with this reason.
    #[error("{0}")]
    Aborted(String),
}
