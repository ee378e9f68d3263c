//! Remembers valid certificate signatures: a client that reconnects presents the same chain, and checking it
//! is a third of a handshake on P-384.
//!
//! Only the signature check is skipped. Trust, expiry and revocation are decided anew for each handshake.

use parking_lot::Mutex;
use rustls::pki_types::SignatureVerificationAlgorithm;
use sha2::{Digest, Sha256};
use std::collections::BTreeSet;

/// The cache is emptied when it has so many entries.
const CAPACITY: usize = 4096;

/// The digests of the inputs of successful checks.
pub(super) struct SignatureCache(Mutex<BTreeSet<[u8; 32]>>);

impl SignatureCache {
    pub(super) const fn new() -> Self {
        SignatureCache(Mutex::new(BTreeSet::new()))
    }

    pub(super) fn is_valid(
        &self,
        algorithm: &dyn SignatureVerificationAlgorithm,
        key: &[u8],
        message: &[u8],
        signature: &[u8],
    ) -> bool {
        let mut digest = Sha256::new();
        for input in
            [&*algorithm.public_key_alg_id(), &*algorithm.signature_alg_id(), key, message, signature]
        {
            digest.update(input.len().to_be_bytes());
            digest.update(input);
        }
        let digest: [u8; 32] = digest.finalize().into();
        if self.0.lock().contains(&digest) {
            return true;
        }
        let is_valid = algorithm.verify_signature(key, message, signature).is_ok();
        if is_valid {
            let mut valid = self.0.lock();
            if valid.len() >= CAPACITY {
                valid.clear();
            }
            valid.insert(digest);
        }
        is_valid
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use rustls::pki_types::{AlgorithmIdentifier, InvalidSignature, alg_id};
    use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};

    /// Accepts only the key `k` with the signature `s`, and counts its checks.
    #[derive(Debug, Default)]
    struct Counting(AtomicUsize);

    impl SignatureVerificationAlgorithm for Counting {
        fn verify_signature(&self, key: &[u8], _: &[u8], signature: &[u8]) -> Result<(), InvalidSignature> {
            self.0.fetch_add(1, Relaxed);
            (key == b"k" && signature == b"s").then_some(()).ok_or(InvalidSignature)
        }

        fn public_key_alg_id(&self) -> AlgorithmIdentifier {
            alg_id::ECDSA_P384
        }

        fn signature_alg_id(&self) -> AlgorithmIdentifier {
            alg_id::ECDSA_SHA384
        }
    }

    #[test]
    fn only_identical_valid_signatures_hit_the_cache() {
        let cache = SignatureCache::new();
        let algorithm = Counting::default();
        for _ in 0..2 {
            assert!(cache.is_valid(&algorithm, b"k", b"m", b"s"));
            assert!(!cache.is_valid(&algorithm, b"x", b"m", b"s"));
            assert!(!cache.is_valid(&algorithm, b"k", b"m", b"x"));
            assert!(!cache.is_valid(&algorithm, b"km", b"", b"s"));
        }
        assert_eq!(algorithm.0.load(Relaxed), 1 + 2 * 3);
    }

    #[test]
    fn distinct_messages_miss_and_cache_is_bounded() {
        let cache = SignatureCache::new();
        let algorithm = Counting::default();
        for number in 0..3 * CAPACITY {
            assert!(cache.is_valid(&algorithm, b"k", &number.to_be_bytes(), b"s"));
        }
        assert_eq!(algorithm.0.load(Relaxed), 3 * CAPACITY);
        assert!(cache.0.lock().len() <= CAPACITY);
    }
}
