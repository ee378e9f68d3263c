//! Path building: a depth-first search from a leaf to a root, which ends at the first valid chain.

use super::{Certificate, Purpose, VerifyError, name_constraints, policy, signatures::SignatureCache};
use rustls::crypto::WebPkiSupportedAlgorithms;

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
