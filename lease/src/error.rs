//! Lease errors.

/// Why a [`LeaseBook`](crate::LeaseBook) rejected a request. All but [`LeaseError::NotPrimary`] and
/// [`LeaseError::Expired`] depend only on replicated state, so every member gets the same one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum LeaseError {
    /// There is no such lease. 0 is never a valid id.
    #[error("lease not found")]
    NotFound,
    /// The id is taken.
    #[error("lease already exists")]
    Exists,
    /// The TTL is above [`MAX_TTL_S`](crate::MAX_TTL_S).
    #[error("too large lease TTL")]
    TtlTooLarge,
    /// Only the primary knows when leases expire.
    #[error("not a primary lessor")]
    NotPrimary,
    /// The lease has expired and awaits revocation. The renewing caller retries after the next revocation or
    /// leader change, and then gets [`LeaseError::NotFound`] or [`LeaseError::NotPrimary`].
    #[error("lease has expired and is being revoked")]
    Expired,
}
