//! etcd's key-value semantics over one sorted map for each revision, shared by `MemoryKv` and the simulation.
//!
//! The tests of `oxetcd-db` compare every response and error with those of the real store.

use super::{MemoryError, check};
use bytes::Bytes;
use oxetcd_api::{
    KeyRange, LeaseId,
    etcdserverpb::{
        Compare, DeleteRangeResponse, PutRequest, PutResponse, RangeRequest, RangeResponse, ResponseHeader,
        ResponseOp, TxnRequest, TxnResponse, WatchCreateRequest, WatchResponse,
        compare::{CompareResult, CompareTarget, TargetUnion},
        range_request::{SortOrder, SortTarget},
        request_op::Request,
        response_op::Response,
        watch_create_request::FilterType,
    },
    mvccpb::{Event, KeyValue, event::EventType},
};
use std::{
    cmp::Ordering,
    collections::{BTreeMap, BTreeSet},
};

type Keys = BTreeMap<Bytes, KeyValue>;
type Result<T> = std::result::Result<T, MemoryError>;

/// The keys as of one revision, and the events that led there from the one before.
#[derive(Default)]
struct Revision {
    number: i64,
    keys: Keys,
    events: Vec<Event>,
}

impl Revision {
    fn delete(&mut self, kv: &KeyValue) {
        let tombstone = KeyValue { key: kv.key.clone(), mod_revision: self.number, ..KeyValue::default() };
        self.keys.remove(&kv.key);
        self.events.push(Event { r#type: EventType::Delete.into(), kv: Some(tombstone), prev_kv: None });
    }

    /// The header of a response while this revision is being built. The revision advances only once it has a
    /// change.
    fn header(&self) -> Option<ResponseHeader> {
        header(self.number - i64::from(self.events.is_empty()))
    }
}

/// Every revision of the keys, and the leases that exist.
pub(crate) struct History {
    /// Begins with revision 1, the empty store.
    revisions: Vec<Revision>,
    /// Revisions below this one cannot be read or watched. It is -1 before the first compaction, as in etcd.
    compacted: i64,
    leases: BTreeSet<LeaseId>,
    last_lease: LeaseId,
}

impl History {
    pub(crate) fn new() -> Self {
        let first = Revision { number: 1, ..Revision::default() };
        History { revisions: vec![first], compacted: -1, leases: BTreeSet::new(), last_lease: 0 }
    }

    pub(crate) fn revision(&self) -> i64 {
        self.revisions.len() as i64
    }

    /// Returns the current keys.
    pub(crate) fn keys(&self) -> &Keys {
        &self.revisions[self.revisions.len() - 1].keys
    }

    fn begin(&self) -> Revision {
        Revision { number: self.revision() + 1, keys: self.keys().clone(), events: Vec::new() }
    }

    fn commit(&mut self, next: Revision) {
        if !next.events.is_empty() {
            self.revisions.push(next);
        }
    }

    pub(crate) fn range(&self, request: &RangeRequest) -> Result<RangeResponse> {
        check::range(request)?;
        self.read(request, self.keys(), header(self.revision()))
    }

    /// Serves `request` as a member does that has yet to apply the last `lag` revisions. The request may
    /// write only if `lag` is zero.
    #[cfg(feature = "simulation")]
    pub(crate) fn with_lag<T>(&mut self, lag: i64, request: impl FnOnce(&mut History) -> T) -> T {
        let applied = (self.revision() - lag).max(self.compacted).max(1);
        let unapplied = self.revisions.split_off(applied as usize);
        let response = request(self);
        self.revisions.extend(unapplied);
        response
    }

    fn read(
        &self,
        request: &RangeRequest,
        current: &Keys,
        header: Option<ResponseHeader>,
    ) -> Result<RangeResponse> {
        let keys = match request.revision {
            ..=0 => current,
            past if past > self.revision() => return Err(MemoryError::FutureRevision),
            past if past < self.compacted => return Err(MemoryError::Compacted),
            past => &self.revisions[past as usize - 1].keys,
        };
        let mut kvs = select(keys, &request.key, &request.range_end);
        let count = kvs.len() as i64;
        let filters = [
            request.min_create_revision,
            request.max_create_revision,
            request.min_mod_revision,
            request.max_mod_revision,
        ];
        if request.limit > 0 && request.sort_order() == SortOrder::None && filters == [0; 4] {
            // Without a sort order, etcd fetches only one key more than the limit before it sorts by the
            // target.
            kvs.truncate(usize::try_from(request.limit.saturating_add(1)).unwrap_or(usize::MAX));
        }
        let within = |revision: i64, min, max| revision >= min && (max == 0 || revision <= max);
        kvs.retain(|kv| {
            !request.count_only
                && within(kv.create_revision, request.min_create_revision, request.max_create_revision)
                && within(kv.mod_revision, request.min_mod_revision, request.max_mod_revision)
        });
        kvs.sort_by(|a, b| {
            let order = match request.sort_target() {
                SortTarget::Key => a.key.cmp(&b.key),
                SortTarget::Version => a.version.cmp(&b.version),
                SortTarget::Create => a.create_revision.cmp(&b.create_revision),
                SortTarget::Mod => a.mod_revision.cmp(&b.mod_revision),
                SortTarget::Value => a.value.cmp(&b.value),
            };
            if request.sort_order() == SortOrder::Descend { order.reverse() } else { order }
        });
        let more = (1..kvs.len() as i64).contains(&request.limit);
        if more {
            kvs.truncate(request.limit as usize);
        }
        if request.keys_only {
            for kv in &mut kvs {
                kv.value.clear();
            }
        }
        Ok(RangeResponse { header, kvs, more, count })
    }

    pub(crate) fn txn(&mut self, request: &TxnRequest) -> Result<TxnResponse> {
        check::txn(request)?;
        let mut next = self.begin();
        let mut response = self.run(request, &mut next)?;
        response.header = next.header();
        self.commit(next);
        Ok(response)
    }

    fn run(&self, txn: &TxnRequest, next: &mut Revision) -> Result<TxnResponse> {
        // Nested comparisons also see the keys from before the whole transaction.
        let succeeded = txn.compare.iter().all(|compare| holds(compare, self.keys()));
        let mut responses = Vec::new();
        for op in if succeeded { &txn.success } else { &txn.failure } {
            let response = match op.request.as_ref().ok_or(MemoryError::Empty)? {
                // Inside a transaction, etcd does not take a negative revision for the current one.
                Request::RequestRange(range) if range.revision != 0 && range.revision < self.compacted => {
                    return Err(MemoryError::Compacted);
                }
                Request::RequestRange(range) => {
                    Response::ResponseRange(self.read(range, &next.keys, next.header())?)
                }
                Request::RequestPut(put) => Response::ResponsePut(self.put(put, next)?),
                Request::RequestTxn(nested) => Response::ResponseTxn(self.run(nested, next)?),
                Request::RequestDeleteRange(delete) => {
                    let kvs = select(&next.keys, &delete.key, &delete.range_end);
                    for kv in &kvs {
                        next.delete(kv);
                    }
                    let deleted = kvs.len() as i64;
                    let prev_kvs = if delete.prev_kv { kvs } else { Vec::new() };
                    Response::ResponseDeleteRange(DeleteRangeResponse {
                        header: next.header(),
                        deleted,
                        prev_kvs,
                    })
                }
            };
            responses.push(ResponseOp { response: Some(response) });
        }
        // The header of a nested transaction stays empty, as in etcd.
        Ok(TxnResponse { header: header(0), succeeded, responses })
    }

    fn put(&self, put: &PutRequest, next: &mut Revision) -> Result<PutResponse> {
        if put.lease != 0 && !self.has_lease(put.lease) {
            return Err(MemoryError::LeaseNotFound);
        }
        if (put.ignore_value || put.ignore_lease) && !self.keys().contains_key(&put.key) {
            return Err(MemoryError::KeyNotFound);
        }
        let before = next.keys.get(&put.key);
        let kept = before.cloned().unwrap_or_default();
        let kv = KeyValue {
            key: put.key.clone(),
            value: if put.ignore_value { kept.value } else { put.value.clone() },
            lease: if put.ignore_lease { kept.lease } else { put.lease },
            create_revision: before.map_or(next.number, |kv| kv.create_revision),
            mod_revision: next.number,
            version: before.map_or(1, |kv| kv.version + 1),
        };
        let prev_kv = next.keys.insert(put.key.clone(), kv.clone());
        next.events.push(Event { r#type: EventType::Put.into(), kv: Some(kv), prev_kv: None });
        Ok(PutResponse { header: next.header(), prev_kv: prev_kv.filter(|_| put.prev_kv) })
    }

    /// Makes the revisions below `revision` unreadable.
    #[cfg(feature = "simulation")]
    pub(crate) fn compact(&mut self, revision: i64) -> Result<()> {
        if revision <= self.compacted {
            return Err(MemoryError::Compacted);
        }
        if revision > self.revision() {
            return Err(MemoryError::FutureRevision);
        }
        self.compacted = revision;
        Ok(())
    }

    /// Validates a watch. If it has no start revision, sets that to the next revision.
    pub(crate) fn start_watch(&self, watch: &mut WatchCreateRequest) -> Result<()> {
        if watch.key.is_empty() {
            // Unlike other requests, a watch takes the empty key for the smallest key.
            watch.key = Bytes::from_static(&[0]);
        }
        if watch.start_revision < 0 || KeyRange::new(watch.key.clone(), watch.range_end.clone()).is_empty() {
            return Err(MemoryError::InvalidWatch);
        }
        if watch.start_revision == 0 {
            watch.start_revision = self.revision() + 1;
        }
        Ok(())
    }

    /// Returns the events from the start revision of `watch` on, if there are any, and moves that revision
    /// past them. If the start revision is compacted, returns the response that cancels the watch.
    pub(crate) fn advance(&self, watch: &mut WatchCreateRequest) -> Option<WatchResponse> {
        let response = WatchResponse { header: header(self.revision()), ..WatchResponse::default() };
        if watch.start_revision < self.compacted {
            return Some(WatchResponse { canceled: true, compact_revision: self.compacted, ..response });
        }
        let range = KeyRange::new(watch.key.clone(), watch.range_end.clone());
        let is_wanted = |event: &&Event| {
            let filter =
                if event.r#type() == EventType::Put { FilterType::Noput } else { FilterType::Nodelete };
            !watch.filters.contains(&filter.into())
                && event.kv.as_ref().is_some_and(|kv| range.contains(&kv.key))
        };
        let seen = self.revisions.partition_point(|revision| revision.number < watch.start_revision);
        let unseen = self.revisions[seen..].iter().flat_map(|revision| &revision.events);
        let mut events: Vec<_> = unseen.filter(is_wanted).cloned().collect();
        for event in events.iter_mut().filter(|_| watch.prev_kv) {
            // Unless the event creates its key, etcd reads the key at the revision before, which may be
            // compacted.
            let is_creation = event.kv.as_ref().is_some_and(|kv| kv.create_revision == kv.mod_revision);
            if !is_creation && event.revision() > self.compacted {
                event.prev_kv = self.revisions[event.revision() as usize - 2].keys.get(event.key()).cloned();
            }
        }
        watch.start_revision = watch.start_revision.max(self.revision() + 1);
        (!events.is_empty()).then_some(WatchResponse { events, ..response })
    }

    pub(crate) fn grant(&mut self, ttl_s: i64) -> Result<LeaseId> {
        check::ttl(ttl_s)?;
        self.last_lease += 1;
        self.leases.insert(self.last_lease);
        Ok(self.last_lease)
    }

    pub(crate) fn has_lease(&self, lease: LeaseId) -> bool {
        self.leases.contains(&lease)
    }

    pub(crate) fn revoke(&mut self, lease: LeaseId) -> Result<()> {
        self.leases.take(&lease).ok_or(MemoryError::LeaseNotFound)?;
        let mut next = self.begin();
        for kv in self.keys().values().filter(|kv| kv.lease == lease) {
            next.delete(kv);
        }
        self.commit(next);
        Ok(())
    }
}

fn header(revision: i64) -> Option<ResponseHeader> {
    Some(ResponseHeader { revision, ..ResponseHeader::default() })
}

fn select(keys: &Keys, key: &Bytes, range_end: &Bytes) -> Vec<KeyValue> {
    let range = KeyRange::new(key.clone(), range_end.clone());
    keys.values().filter(|kv| range.contains(&kv.key)).cloned().collect()
}

/// Returns whether a comparison holds for every key of its range. As in etcd, an operand that is missing or
/// belongs to another target counts as zero, an unknown target as equal, and an unknown operator as true.
fn holds(compare: &Compare, keys: &Keys) -> bool {
    use {CompareTarget as Target, TargetUnion as Operand};
    let target = Target::try_from(compare.target);
    let number = match (target, &compare.target_union) {
        (Ok(Target::Version), Some(Operand::Version(number)))
        | (Ok(Target::Create), Some(Operand::CreateRevision(number)))
        | (Ok(Target::Mod), Some(Operand::ModRevision(number)))
        | (Ok(Target::Lease), Some(Operand::Lease(number))) => *number,
        _ => 0,
    };
    let value = match &compare.target_union {
        Some(Operand::Value(value)) => &value[..],
        _ => &[],
    };
    let matches = |kv: &KeyValue| {
        let order = match target {
            Ok(Target::Version) => kv.version.cmp(&number),
            Ok(Target::Create) => kv.create_revision.cmp(&number),
            Ok(Target::Mod) => kv.mod_revision.cmp(&number),
            Ok(Target::Lease) => kv.lease.cmp(&number),
            Ok(Target::Value) => kv.value[..].cmp(value),
            Err(_) => Ordering::Equal,
        };
        match CompareResult::try_from(compare.result) {
            Ok(CompareResult::Equal) => order.is_eq(),
            Ok(CompareResult::NotEqual) => order.is_ne(),
            Ok(CompareResult::Less) => order.is_lt(),
            Ok(CompareResult::Greater) => order.is_gt(),
            Err(_) => true,
        }
    };
    match &select(keys, &compare.key, &compare.range_end)[..] {
        // A missing key has revisions and a version of 0, but no value.
        [] => target != Ok(Target::Value) && matches(&KeyValue::default()),
        kvs => kvs.iter().all(matches),
    }
}
