//! The errors of the store.
//!
//! There are two kinds: a deterministic result that every member reaches ([`Error::is_deterministic`]), and a
//! local storage failure, which stops the member and is never a response.

/// Result of a call to the store.
pub type Result<T, E = Error> = std::result::Result<T, E>;

/// Why a request failed.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// The requested revision is below the compacted one.
    #[error("mvcc: required revision has been compacted")]
    Compacted,
    /// The requested revision is above the current one.
    #[error("mvcc: required revision is a future revision")]
    FutureRevision,
    /// A put with `ignore_value` or `ignore_lease` names a key that does not exist.
    #[error("etcdserver: key not found")]
    KeyNotFound,
    /// A put names a lease that does not exist.
    #[error("lease not found")]
    LeaseNotFound,
    /// The engine failed.
    #[error(transparent)]
    Storage(#[from] oxetcd_storage::Error),
    /// The engine holds invalid data.
    #[error("key table is damaged: {0}")]
    Corrupt(String),
}

impl Error {
    /// Whether every member that applies the same log gets this error. After any other error the member must
    /// stop.
    pub fn is_deterministic(&self) -> bool {
        !matches!(self, Error::Storage(_) | Error::Corrupt(_))
    }
}
