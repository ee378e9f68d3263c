//! etcd's keys as a plain map: what responses, ranges and events have to be.

use bytes::Bytes;
use oxetcd_api::{
    etcdserverpb::{InternalRaftRequest, PutRequest, compare::TargetUnion, request_op::Request},
    mvccpb::KeyValue,
};
use std::collections::{BTreeMap, BTreeSet};

#[derive(Clone, Default)]
pub(crate) struct Model {
    pub(crate) keys: BTreeMap<Bytes, KeyValue>,
    writes: i64,
    leases: BTreeSet<i64>,
}

impl Model {
    pub(crate) fn revision(&self) -> i64 {
        self.writes + 1
    }

    /// Applies a request and adds its events. Returns whether it succeeds, or `None` if it concerns neither
    /// keys nor leases.
    pub(crate) fn apply(
        &mut self,
        request: &InternalRaftRequest,
        events: &mut Vec<KeyValue>,
    ) -> Option<bool> {
        let before = events.len();
        let succeeds = if let Some(put) = &request.put {
            self.put(put, events)
        } else if let Some(delete) = &request.delete_range {
            self.delete(|found| found.key == delete.key, events);
            true
        } else if let Some(txn) = &request.txn {
            let found = self.keys.get(&txn.compare[0].key).map_or(0, |found| found.mod_revision);
            txn.compare[0].target_union == Some(TargetUnion::ModRevision(found))
                && txn
                    .success
                    .iter()
                    .all(|op| matches!(&op.request, Some(Request::RequestPut(put)) if self.put(put, events)))
        } else if let Some(grant) = &request.lease_grant {
            self.leases.insert(grant.id)
        } else {
            let id = request.lease_revoke?.id;
            self.delete(|found| found.lease == id, events);
            self.leases.remove(&id)
        };
        self.writes += i64::from(events.len() > before);
        Some(succeeds)
    }

    fn put(&mut self, put: &PutRequest, events: &mut Vec<KeyValue>) -> bool {
        if put.lease != 0 && !self.leases.contains(&put.lease) {
            return false;
        }
        let next = self.revision() + 1;
        let new = KeyValue { key: put.key.clone(), create_revision: next, ..Default::default() };
        let found = self.keys.entry(put.key.clone()).or_insert(new);
        (found.value, found.lease, found.mod_revision) = (put.value.clone(), put.lease, next);
        found.version += 1;
        events.push(found.clone());
        true
    }

    fn delete(&mut self, goes: impl Fn(&KeyValue) -> bool, events: &mut Vec<KeyValue>) {
        let mod_revision = self.revision() + 1;
        let tombstone =
            |found: &KeyValue| KeyValue { key: found.key.clone(), mod_revision, ..Default::default() };
        events.extend(self.keys.values().filter(|found| goes(found)).map(tombstone));
        self.keys.retain(|_, found| !goes(found));
    }
}
