//! What our other crates need of this one. It has no stable API.

use base64::{Engine, engine::general_purpose::STANDARD};
use sha2::{Digest, Sha256};

/// Names that are not UTF-8.
pub mod name {
    pub use crate::name::{from_bytes, to_bytes};
}

/// The hash, in Base64, of a password that etcd 3.4 or older logged in plain text at `index`. Applying is
/// deterministic, so the salt is derived from the entry, and the cost is etcd's default. As in those
/// releases, bytes beyond [`MAX_BYTES`](crate::password::MAX_BYTES) are ignored.
pub fn hash_logged(user: &str, password: &[u8], index: u64) -> String {
    const COST: u32 = 10;
    let digest = Sha256::new().chain_update(index.to_be_bytes()).chain_update(user).finalize();
    let salt = std::array::from_fn(|at| digest[at]);
    // Only an invalid cost fails.
    let hashed = bcrypt::hash_with_salt(password, COST, salt);
    STANDARD.encode(hashed.map(|hashed| hashed.format_for_version(bcrypt::Version::TwoA)).unwrap_or_default())
}
