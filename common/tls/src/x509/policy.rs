//! Certificate policies (RFC 5280, 6.1).
//!
//! etcd asks for no particular policy. So all that matters is whether any policy is valid for the whole chain
//! where one of its certificates requires that, and the RFC's policy tree reduces to its lowest level.

use super::der::{INTEGER, OID, Reader, primitive};
use std::collections::{BTreeMap, BTreeSet};

const ANY_POLICY: &[u8] = &[0x55, 0x1d, 32, 0];

/// The policy extensions of one certificate. Each number counts the certificates that may follow before its
/// rule applies.
#[derive(Debug, Default)]
pub(super) struct Policies {
    asserted: BTreeSet<Vec<u8>>,
    /// From the issuer's policy to the subject's.
    mappings: BTreeMap<Vec<u8>, Vec<Vec<u8>>>,
    require_explicit: Option<u64>,
    inhibit_mapping: Option<u64>,
    inhibit_any: Option<u64>,
}

impl Policies {
    pub(super) fn read_asserted(&mut self, mut value: Reader<'_>) -> Option<()> {
        let policies = value.sequence()?.all(|list| list.sequence()?.big_oid())?;
        policies.iter().all(|policy| self.asserted.insert(policy.to_vec())).then_some(())
    }

    pub(super) fn read_mappings(&mut self, mut value: Reader<'_>) -> Option<()> {
        for mut pair in value.sequence()?.all(Reader::sequence)? {
            let from = pair.content(OID)?;
            let to = pair.content(OID)?;
            self.mappings.entry(from.to_vec()).or_default().push(to.to_vec());
        }
        Some(())
    }

    pub(super) fn read_constraints(&mut self, mut value: Reader<'_>) -> Option<()> {
        let mut fields = value.sequence()?;
        self.require_explicit = fields.optional(primitive(0), Reader::integer)?.and_then(count);
        self.inhibit_mapping = fields.optional(primitive(1), Reader::integer)?.and_then(count);
        Some(())
    }

    pub(super) fn read_inhibit_any(&mut self, mut value: Reader<'_>) -> Option<()> {
        self.inhibit_any = count(value.integer(INTEGER)?);
        Some(())
    }

    fn map_any_policy(&self) -> bool {
        self.mappings.iter().any(|(from, to)| from == ANY_POLICY || to.iter().any(|to| to == ANY_POLICY))
    }
}

/// Negative counts constrain nothing.
fn count(number: i64) -> Option<u64> {
    number.try_into().ok()
}

/// How many more certificates may follow before a rule applies.
struct Countdown(u64);

impl Countdown {
    fn has_ended(&self) -> bool {
        self.0 == 0
    }

    fn pass(&mut self, is_self_issued: bool, limit: Option<u64>) {
        self.0 = self.0.saturating_sub((!is_self_issued).into()).min(limit.unwrap_or(u64::MAX));
    }
}

/// Validates a chain from the top, without its root. Each certificate comes with whether it is self-issued.
pub(super) fn are_valid(chain: &[(&Policies, bool)]) -> bool {
    let Some(((leaf, _), intermediates)) = chain.split_last() else { return true };
    let [mut explicit, mut mapping, mut any] = [u64::MAX; 3].map(Countdown);
    // The policies that the next certificate can continue; `None` once a certificate has asserted none.
    let mut expected = Some(BTreeSet::from([ANY_POLICY]));
    for (policies, is_self_issued) in intermediates {
        expected = continued(expected, policies, !any.has_ended() || *is_self_issued);
        if let Some(valid) = &mut expected {
            if mapping.has_ended() {
                valid.retain(|policy| !policies.mappings.contains_key(*policy));
            } else if policies.map_any_policy() {
                return false;
            } else {
                *valid = mapped(valid, policies);
            }
        }
        explicit.pass(*is_self_issued, policies.require_explicit);
        mapping.pass(*is_self_issued, policies.inhibit_mapping);
        any.pass(*is_self_issued, policies.inhibit_any);
    }
    explicit.pass(false, leaf.require_explicit);
    !explicit.has_ended()
        || continued(expected, leaf, !any.has_ended()).is_some_and(|valid| !valid.is_empty())
}

/// The policies that are still valid with this certificate.
fn continued<'a>(
    expected: Option<BTreeSet<&'a [u8]>>,
    policies: &'a Policies,
    may_use_any: bool,
) -> Option<BTreeSet<&'a [u8]>> {
    let expected = expected.filter(|_| !policies.asserted.is_empty())?;
    let named = policies.asserted.iter().map(Vec::as_slice).filter(|policy| *policy != ANY_POLICY);
    let mut valid: BTreeSet<_> =
        named.filter(|policy| expected.contains(policy) || expected.contains(ANY_POLICY)).collect();
    if may_use_any && policies.asserted.contains(ANY_POLICY) {
        valid.extend(expected);
    }
    Some(valid)
}

/// The valid policies after this certificate's policy mappings.
fn mapped<'a>(valid: &BTreeSet<&'a [u8]>, policies: &'a Policies) -> BTreeSet<&'a [u8]> {
    let unchanged = valid.iter().copied().filter(|policy| !policies.mappings.contains_key(*policy));
    let applies = |from: &[u8]| valid.contains(from) || valid.contains(ANY_POLICY);
    let renamed = policies.mappings.iter().filter(|(from, _)| applies(from)).flat_map(|(_, to)| to);
    unchanged.chain(renamed.map(Vec::as_slice)).collect()
}
