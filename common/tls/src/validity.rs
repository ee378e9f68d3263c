//! Judges the dates of certificates, for doctor and for a member's check of its own files.

use crate::Expiry;
use jiff::Timestamp;
use std::ops::RangeInclusive;

/// By default, how long before the expiry the warnings begin.
pub const NOTICE_S: i64 = 30 * 86_400;

/// What is wrong with a certificate's period of validity.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Lapse {
    /// It ended at this time.
    Expired(Timestamp),
    /// It begins only at this time.
    NotYetValid(Timestamp),
    /// It ends at this time, which is within the notice.
    ExpiresSoon(Timestamp),
}

/// The lapse of a certificate that is valid in `validity_s`. All times are in seconds since 1970.
pub fn lapse(validity_s: RangeInclusive<i64>, now_s: i64, notice_s: i64) -> Option<Lapse> {
    let (start_s, end_s) = validity_s.into_inner();
    let time = |at_s| Timestamp::from_second(at_s).unwrap_or(Timestamp::MAX);
    if now_s > end_s {
        Some(Lapse::Expired(time(end_s)))
    } else if now_s < start_s {
        Some(Lapse::NotYetValid(time(start_s)))
    } else {
        (end_s - now_s <= notice_s).then(|| Lapse::ExpiresSoon(time(end_s)))
    }
}

/// The CA in `bundle` on which `chain` depends. A bundle may hold unrelated CAs, and an old one beside its
/// renewal, whose expiry does no harm.
pub fn issuer<'a>(bundle: &'a [Expiry], chain: &[Expiry]) -> Option<&'a Expiry> {
    let top = chain.last()?;
    let issuers = bundle.iter().filter(|authority| authority.subject == top.issuer);
    issuers.max_by_key(|issuer| issuer.not_after_s)
}
