//! From a certificate to an authority: the check of the chain, by Go's rules.
//!
//! The library's own check follows the rules for browsers: it refuses certificates of version 1 and those that call themselves
//! authorities, and never looks whether the last authority has expired. openssl makes the first two by default, and a cluster may
//! live longer than its authority.

use crate::{
    certificate::{Certificate, IsAuthority, key_parts},
    crypto::{KEY_RULE, SIGNATURE_RULE, has_unsupported_size},
    names,
};
use rustls::{CertificateError, OtherError, crypto::WebPkiSupportedAlgorithms};
use std::{io, sync::Arc};

/// Signatures that are checked for one certificate at most. A caller chooses what is between it and an authority.
const SIGNATURES_MAX: usize = 100;

/// Whom a certificate must be for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Purpose {
    Callers,
    Servers,
}

/// Looks for a way from a certificate to an authority.
pub(crate) struct Search<'a> {
    /// Who may be at the end of the way,
    pub(crate) authorities: &'a [Certificate],
    /// and who between.
    pub(crate) between: &'a [Certificate],
    pub(crate) purpose: Purpose,
    pub(crate) now_s: i64,
    pub(crate) algorithms: WebPkiSupportedAlgorithms,
}

/// How far a search has come.
#[derive(Default)]
struct Progress {
    signatures: usize,
    /// Why a way that was found is none.
    refused: Option<CertificateError>,
}

impl Search<'_> {
    /// # Errors
    /// When there is no way from `shown` to an authority, or it is not valid.
    pub(crate) fn run(&self, shown: &Certificate) -> Result<(), CertificateError> {
        if shown.is_beyond_us {
            return Err(CertificateError::UnhandledCriticalExtension);
        }
        let (from, to) = shown.valid_s;
        if self.now_s < from {
            return Err(CertificateError::NotValidYet);
        }
        if self.now_s > to {
            return Err(CertificateError::Expired);
        }
        let mut progress = Progress::default();
        let found = match self.authorities.contains(shown) {
            true => self.may_be(&[shown], &mut progress),
            false => self.climb(&mut vec![shown], &mut progress),
        };
        match found {
            true => Ok(()),
            false => Err(progress.refused.unwrap_or(CertificateError::UnknownIssuer)),
        }
    }

    /// Goes on from the last one of `way`.
    fn climb<'b>(&'b self, way: &mut Vec<&'b Certificate>, progress: &mut Progress) -> bool {
        let Some(child) = way.last().copied() else { return false };
        let ends = self.authorities.iter().map(|one| (one, true));
        for (parent, is_end) in ends.chain(self.between.iter().map(|one| (one, false))) {
            if parent.subject != child.issuer || way.contains(&parent) {
                continue;
            }
            progress.signatures += 1;
            if progress.signatures > SIGNATURES_MAX {
                return false;
            }
            if !self.may_vouch(parent, is_end, way.len() - 1) {
                continue;
            }
            if !self.has_signed(parent, child) {
                progress.refused = self.broken_rule(parent, child).or(progress.refused.take());
                continue;
            }
            way.push(parent);
            let found = if is_end { self.may_be(way, progress) } else { self.climb(way, progress) };
            way.pop();
            if found {
                return true;
            }
        }
        false
    }

    /// Whether `parent` may sign a chain with `between` intermediates below it.
    fn may_vouch(&self, parent: &Certificate, is_end: bool, between: usize) -> bool {
        let (from, to) = parent.valid_s;
        let is_authority = match parent.is_authority {
            IsAuthority::Yes => true,
            // Only the operator's own word makes such a one an authority.
            IsAuthority::Unsaid => is_end,
            IsAuthority::No => false,
        };
        let is_short = parent.path_length.is_none_or(|most| between <= most as usize);
        is_authority && is_short && !parent.is_beyond_us && (from..=to).contains(&self.now_s)
    }

    fn has_signed(&self, parent: &Certificate, child: &Certificate) -> bool {
        let Some((key_algorithm, key)) = key_parts(&parent.key) else { return false };
        self.algorithms.all.iter().any(|algorithm| {
            *algorithm.signature_alg_id() == *child.signed.algorithm
                && *algorithm.public_key_alg_id() == *key_algorithm
                && algorithm.verify_signature(key, &child.signed.content, &child.signed.signature).is_ok()
        })
    }

    /// The rule by which the signature of `parent` on `child` cannot count, even if it is right.
    fn broken_rule(&self, parent: &Certificate, child: &Certificate) -> Option<CertificateError> {
        let (key_algorithm, key) = key_parts(&parent.key)?;
        let all = self.algorithms.all;
        let is_key_known = all.iter().any(|known| *known.public_key_alg_id() == *key_algorithm);
        let (part, of, rule) = if !is_key_known || has_unsupported_size(key_algorithm, key) {
            ("key", parent, KEY_RULE)
        } else if all.iter().all(|known| *known.signature_alg_id() != *child.signed.algorithm) {
            ("signature", child, SIGNATURE_RULE)
        } else {
            return None;
        };
        let name = of.common_name.as_deref().unwrap_or_default();
        let text = format!("insecure or unsupported {part} in certificate {name:?}: {rule}");
        Some(CertificateError::Other(OtherError(Arc::new(io::Error::other(text)))))
    }

    /// Whether all on a whole way allow what the first one is shown for.
    fn may_be(&self, way: &[&Certificate], progress: &mut Progress) -> bool {
        let is_for = |one: &&Certificate| match self.purpose {
            _ if !one.usages.limited => true,
            Purpose::Callers => one.usages.callers,
            Purpose::Servers => one.usages.servers,
        };
        if !way.iter().all(is_for) {
            progress.refused = Some(CertificateError::InvalidPurpose);
            return false;
        }
        // The names of the first one are what the others limit.
        let allowed = way.iter().skip(1).all(|one| names::allow(&one.constraints, way[0]));
        if !allowed {
            progress.refused = Some(CertificateError::UnknownIssuer);
        }
        allowed
    }
}
