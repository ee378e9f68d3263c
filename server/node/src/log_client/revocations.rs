//! Revocations of leases that are in the log, but not yet applied here.
//!
//! Applying can wait for as long as this member's database hangs, while other members apply a revocation and
//! acknowledge it. A renewal normally does not wait for the apply loop, and would then promise a lease that
//! is gone. So the renewal of a lease that is listed here does wait.
//!
//! Raft lists an entry before it syncs it, and so before it is known to commit. If a new leader overwrites
//! the entry, it stays listed until its index is applied, which costs a renewal only a needless wait.

use oxetcd_api::{LeaseId, etcdserverpb::LeaseRevokeRequest};
use parking_lot::Mutex;
use prost::{
    Message,
    encoding::{DecodeContext, decode_key, skip_field},
};
use std::collections::HashMap;

/// The number of `lease_revoke` in `InternalRaftRequest`.
const LEASE_REVOKE_FIELD: u32 = 9;

/// The index of the last revocation of each lease.
#[derive(Debug, Default)]
pub(crate) struct Revocations(Mutex<HashMap<LeaseId, u64>>);

impl Revocations {
    /// Records the revocations among `entries`, and forgets those up to the index `applied`.
    pub(crate) fn record(&self, entries: &mut dyn Iterator<Item = (u64, &[u8])>, applied: u64) {
        let mut pending = self.0.lock();
        pending.retain(|_, index| *index > applied);
        for (id, index) in entries.filter_map(|(index, data)| Some((revoked_lease(data)?, index))) {
            // An entry is recorded again at its commit, when a later one may revoke the same id.
            let last = pending.entry(id).or_default();
            *last = index.max(*last);
        }
    }

    /// Whether an entry after the index `applied` revokes the lease.
    pub(crate) fn is_pending(&self, id: LeaseId, applied: u64) -> bool {
        self.0.lock().get(&id).is_some_and(|index| *index > applied)
    }
}

/// The lease that an encoded request revokes, if any. Skips all other fields, because the log loop must not
/// spend time on decoding large requests.
fn revoked_lease(mut request: &[u8]) -> Option<LeaseId> {
    while !request.is_empty() {
        let (field, wire_type) = decode_key(&mut request).ok()?;
        if field == LEASE_REVOKE_FIELD {
            return Some(LeaseRevokeRequest::decode_length_delimited(request).ok()?.id);
        }
        skip_field(wire_type, field, &mut request, DecodeContext::default()).ok()?;
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;
    use oxetcd_api::etcdserverpb::{InternalRaftRequest, LeaseRevokeRequest};
    use prost::Message;

    #[test]
    fn an_earlier_revocation_does_not_hide_a_later_one() {
        let request =
            InternalRaftRequest { lease_revoke: Some(LeaseRevokeRequest { id: 7 }), ..Default::default() };
        let data = request.encode_to_vec();
        let revocations = Revocations::default();
        for index in [10, 12, 10] {
            revocations.record(&mut [(index, &data[..])].into_iter(), 9);
        }
        let id = revoked_lease(&data).unwrap();
        assert_eq!([11, 12].map(|applied| revocations.is_pending(id, applied)), [true, false]);
    }
}
