//! Passwords, hashed with bcrypt in the form that Go's library writes.
//!
//! These functions take a long time by design: call them on a thread that may block.

use base64::{Engine, engine::general_purpose::STANDARD};
use sha2::{Digest, Sha256};

/// Maximum password length in bytes: bcrypt ignores the rest.
pub const MAX_BYTES: usize = 72;

/// Why a password cannot be hashed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum PasswordError {
    /// The password exceeds [`MAX_BYTES`].
    #[error("bcrypt: password length exceeds 72 bytes")]
    TooLong,
    /// bcrypt failed.
    #[error("bcrypt: {0}")]
    Failed(String),
}

/// Hashes `password` at `cost` (4 to 31: each step takes twice as long).
///
/// # Errors
/// When it is too long, or the cost is out of bounds.
pub fn hash(password: &str, cost: u32) -> Result<String, PasswordError> {
    if password.len() > MAX_BYTES {
        return Err(PasswordError::TooLong);
    }
    let hashed =
        bcrypt::hash_with_result(password, cost).map_err(|error| PasswordError::Failed(error.to_string()))?;
    Ok(hashed.format_for_version(bcrypt::Version::TwoA))
}

/// The hash, in Base64, of a password that etcd 3.4 or older logged in plain text at `index`. Applying is
/// deterministic, so the salt is derived from the entry, and the cost is etcd's default. As in those
/// releases, bytes beyond [`MAX_BYTES`] are ignored.
#[doc(hidden)]
pub fn hash_logged(user: &str, password: &[u8], index: u64) -> String {
    const COST: u32 = 10;
    let digest = Sha256::new().chain_update(index.to_be_bytes()).chain_update(user).finalize();
    let salt = std::array::from_fn(|at| digest[at]);
    // Only an invalid cost fails.
    let hashed = bcrypt::hash_with_salt(password, COST, salt);
    STANDARD.encode(hashed.map(|hashed| hashed.format_for_version(bcrypt::Version::TwoA)).unwrap_or_default())
}

/// Whether `password` matches `hash`. A malformed hash matches no password.
pub fn matches(password: &str, hash: &[u8]) -> bool {
    let Ok(hash) = std::str::from_utf8(hash) else { return false };
    bcrypt::verify(password, hash).unwrap_or(false)
}
