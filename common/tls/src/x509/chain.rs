//! Path building: a depth-first search from a leaf to a root, which ends at the first valid chain.

use super::{Certificate, Purpose, VerifyError, name_constraints, policy};
use parking_lot::Mutex;
use rustls::{crypto::WebPkiSupportedAlgorithms, pki_types::SignatureVerificationAlgorithm};
use sha2::{Digest, Sha256};
use std::collections::BTreeSet;

static SIGNATURES: SignatureCache = SignatureCache::new();

/// Maximum number of issuers tried for one leaf. The other side chooses the intermediates, so the work must
/// be bounded.
const ATTEMPTS_MAX: usize = 100;

/// What a leaf is verified against.
pub(crate) struct Verifier<'a> {
    pub(crate) roots: &'a [Certificate],
    pub(crate) intermediates: &'a [Certificate],
    pub(crate) purpose: Purpose,
    /// The host name that the leaf must match.
    pub(crate) host: Option<&'a str>,
    pub(crate) now_s: i64,
    pub(crate) algorithms: WebPkiSupportedAlgorithms,
}

/// The state of a search.
struct Search<'a> {
    /// From the leaf upwards.
    chain: Vec<&'a Certificate>,
    attempts: usize,
    /// Why chains that reach a root are invalid. These errors are more informative than a dead end.
    rejections: Vec<VerifyError>,
}

impl<'a> Verifier<'a> {
    /// # Errors
    /// When no valid chain leads from `leaf` to a root.
    pub(crate) fn verify(&self, leaf: &'a Certificate) -> Result<(), VerifyError> {
        self.check_alone(leaf)?;
        if let Some(host) = self.host {
            leaf.verify_hostname(host)?;
        }
        if self.roots.contains(leaf) {
            return self.check_chain(&[leaf]);
        }
        let mut search = Search { chain: vec![leaf], attempts: 0, rejections: Vec::new() };
        self.extend(leaf, &mut search).map_err(|dead_end| {
            let rank = |error: &VerifyError| match error {
                VerifyError::NameConstraint(_) => 0,
                VerifyError::Policies => 1,
                _ => 2,
            };
            search.rejections.into_iter().min_by_key(rank).unwrap_or(dead_end)
        })
    }

    /// Tries each issuer of `child`, the last certificate of the chain so far.
    fn extend(&self, child: &Certificate, search: &mut Search<'a>) -> Result<(), VerifyError> {
        let mut failure = None;
        let mut unsupported = None;
        let roots = issuers(self.roots, child).map(|root| (root, true));
        for (parent, is_root) in roots.chain(issuers(self.intermediates, child).map(|other| (other, false))) {
            search.attempts += 1;
            if search.attempts > ATTEMPTS_MAX {
                return Err(VerifyError::SignatureLimit);
            }
            if !parent.may_sign() || search.chain.iter().any(|earlier| is_same_subject(earlier, parent)) {
                continue;
            }
            match self.has_signed(parent, child) {
                Ok(true) => match self.try_issuer(parent, is_root, search) {
                    done @ (Ok(()) | Err(VerifyError::SignatureLimit)) => return done,
                    Err(error) => failure = Some(error),
                },
                Ok(false) => {}
                Err(error) => unsupported = Some(error),
            }
        }
        Err(failure.or(unsupported).unwrap_or(VerifyError::UnknownAuthority))
    }

    fn try_issuer(
        &self,
        issuer: &'a Certificate,
        is_root: bool,
        search: &mut Search<'a>,
    ) -> Result<(), VerifyError> {
        self.check_alone(issuer)?;
        if !is_root && !issuer.extensions.is_ca {
            return Err(VerifyError::NotAnAuthority);
        }
        if issuer.extensions.path_length.is_some_and(|most| search.chain.len() - 1 > most) {
            return Err(VerifyError::PathLength);
        }
        search.chain.push(issuer);
        let verdict = match is_root {
            true => self.check_chain(&search.chain).map_err(|rejection| {
                search.rejections.push(rejection);
                VerifyError::UnknownAuthority
            }),
            false => self.extend(issuer, search),
        };
        search.chain.pop();
        verdict
    }

    fn check_alone(&self, certificate: &Certificate) -> Result<(), VerifyError> {
        if certificate.extensions.has_unhandled_critical {
            return Err(VerifyError::UnhandledCriticalExtension);
        }
        certificate.validity_s.contains(&self.now_s).then_some(()).ok_or(VerifyError::Expired)
    }

    /// # Errors
    /// When the key or the signature algorithm is unsupported.
    fn has_signed(&self, parent: &Certificate, child: &Certificate) -> Result<bool, VerifyError> {
        let key =
            parent.key.algorithm.ok_or_else(|| VerifyError::UnsupportedKey(parent.common_name.clone()))?;
        let signature = child
            .signature_algorithm
            .ok_or_else(|| VerifyError::UnsupportedSignature(child.common_name.clone()))?;
        let mut all = self.algorithms.all.iter();
        let verifier = all.find(|one| one.public_key_alg_id() == key && one.signature_alg_id() == signature);
        Ok(verifier
            .is_some_and(|one| SIGNATURES.is_valid(*one, &parent.key.bytes, &child.signed, &child.signature)))
    }

    /// The rules for a whole chain, from leaf to root. The root's usages and name constraints count, its
    /// policies do not.
    fn check_chain(&self, chain: &[&Certificate]) -> Result<(), VerifyError> {
        let below_root = chain.iter().rev().skip(1);
        let policies: Vec<_> =
            below_root.map(|one| (&one.extensions.policies, one.issuer == one.subject)).collect();
        if !policy::are_valid(&policies) {
            return Err(VerifyError::Policies);
        }
        if !chain.iter().all(|one| one.extensions.allow(self.purpose)) {
            return Err(VerifyError::KeyUsage);
        }
        for (index, certificate) in chain.iter().enumerate() {
            let above = chain[index + 1..].iter().filter_map(|one| one.extensions.name_constraints.as_ref());
            name_constraints::check(&certificate.extensions.alt_names, &above.collect::<Vec<_>>())?;
        }
        Ok(())
    }
}

/// The distinct certificates of `pool` that have the name of `child`'s issuer. Key identifiers only decide
/// their order.
fn issuers<'a>(pool: &'a [Certificate], child: &Certificate) -> std::vec::IntoIter<&'a Certificate> {
    let mut found = Vec::new();
    for candidate in pool.iter().filter(|candidate| candidate.subject == child.issuer) {
        if !found.contains(&candidate) {
            found.push(candidate);
        }
    }
    let wanted = &child.extensions.authority_key_id;
    found.sort_by_key(|candidate| {
        let id = &candidate.extensions.subject_key_id;
        (id != wanted, id != wanted && !id.is_empty() && !wanted.is_empty())
    });
    found.into_iter()
}

/// Whether two certificates have the same subject, key and alternative names. This detects loops of
/// cross-signed CAs, whose certificates otherwise differ.
fn is_same_subject(one: &Certificate, other: &Certificate) -> bool {
    one.subject == other.subject
        && one.key.encoded == other.key.encoded
        && one.extensions.alt_names.encoded == other.extensions.alt_names.encoded
}

// Remembers valid certificate signatures: a client that reconnects presents the same chain, and checking it
// is a third of a handshake on P-384.
//
// Only the signature check is skipped. Trust, expiry and revocation are decided anew for each handshake.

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
