//! The two kinds of errors, which must never be confused.
//!
//! An [`ApplyError`] is deterministic: every member gets it for the same entry, returns it as the response,
//! and continues. A [`Failure`] is local, such as a disk error, and stops the member, which would otherwise
//! diverge.

use crate::MemberRefusal;
use oxetcd_auth::AuthError;

/// Why an entry changed nothing.
#[derive(Debug, thiserror::Error)]
pub enum ApplyError {
    /// The key-value store rejected the request.
    #[error(transparent)]
    Store(oxetcd_mvcc::Error),
    /// No such lease.
    #[error("lease not found")]
    LeaseNotFound,
    /// The lease id is taken.
    #[error("lease already exists")]
    LeaseExists,
    /// The TTL exceeds the limit.
    #[error("too large lease TTL")]
    LeaseTtlTooLarge,
    /// The NOSPACE alarm is active.
    #[error("database space exceeded")]
    NoSpace,
    /// The CORRUPT alarm is active.
    #[error("corrupt cluster")]
    Corrupt,
    /// An auth request or a permission check failed.
    #[error(transparent)]
    Auth(AuthError),
    /// The membership change is invalid.
    #[error(transparent)]
    Member(MemberRefusal),
    /// The v2 tree rejected the request.
    #[error(transparent)]
    V2(oxetcd_v2::V2Error),
    /// A request that this version cannot apply.
    #[error("{0} is not supported by this version")]
    Unsupported(&'static str),
}

/// Why this member must stop.
#[derive(Debug, thiserror::Error)]
pub enum Failure {
    /// The engine failed.
    #[error(transparent)]
    Storage(#[from] oxetcd_storage::Error),
    /// The key-value store failed.
    #[error(transparent)]
    Store(oxetcd_mvcc::Error),
    /// The records of the v2 tree are damaged.
    #[error("v2 tree: {0}")]
    V2(String),
    /// A log entry cannot be decoded.
    #[error("log entry {index} cannot be read: {message}")]
    Entry {
        /// Its index.
        index: u64,
        /// What is wrong with it.
        message: String,
    },
}
