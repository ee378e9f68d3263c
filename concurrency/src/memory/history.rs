//! etcd's key-value semantics over a sorted map and a log of its changes, shared by `MemoryKv` and the simulation.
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
use std::{cmp::Ordering, collections::BTreeMap, ops::Bound};

type Keys = BTreeMap<Bytes, KeyValue>;
type Result<T> = std::result::Result<T, MemoryError>;

/// Every revision of the keys, and the leases that exist.
pub(crate) struct History {
    /// The keys after all of `events`. An earlier revision is read by undoing the events since.
    keys: Keys,
    /// Every change, in order, with its `prev_kv`. Those above `revision` belong to the running transaction,
    /// or have not reached the member that lags.
    events: Vec<Event>,
    revision: i64,
    /// Whether the running transaction has changed a key.
    has_changes: bool,
    /// Revisions below this one cannot be read or watched. It is -1 before the first compaction, as in etcd.
    compacted: i64,
    /// The TTL of each lease, in seconds.
    leases: BTreeMap<LeaseId, i64>,
    last_lease: LeaseId,
}

impl History {
    pub(crate) fn new() -> Self {
        History {
            keys: Keys::new(),
            events: Vec::new(),
            revision: 1,
            has_changes: false,
            compacted: -1,
            leases: BTreeMap::new(),
            last_lease: 0,
        }
    }

    pub(crate) fn revision(&self) -> i64 {
        self.revision
    }

    /// Returns the current keys.
    #[cfg(feature = "simulation")]
    pub(crate) fn keys(&self) -> &Keys {
        &self.keys
    }

    /// Returns the revision that the running transaction reads. It advances only once there is a change.
    fn visible_revision(&self) -> i64 {
        self.revision + i64::from(self.has_changes)
    }

    fn commit(&mut self) {
        self.revision = self.visible_revision();
        self.has_changes = false;
    }

    fn roll_back(&mut self) {
        while let Some(event) =
            self.events.pop_if(|event| self.has_changes && event.revision() > self.revision)
        {
            match event.prev_kv {
                Some(kv) => self.keys.insert(kv.key.clone(), kv),
                None => self.keys.remove(event.key()),
            };
        }
        self.has_changes = false;
    }

    fn record(&mut self, kind: EventType, kv: KeyValue, prev_kv: Option<KeyValue>) {
        self.events.push(Event { r#type: kind.into(), kv: Some(kv), prev_kv });
        self.has_changes = true;
    }

    fn delete(&mut self, key: Bytes) {
        let prev_kv = self.keys.remove(&key);
        self.record(
            EventType::Delete,
            KeyValue { key, mod_revision: self.revision + 1, ..KeyValue::default() },
            prev_kv,
        );
    }

    /// Returns the keys of a range as of `revision`, in order.
    fn select(&self, key: &Bytes, range_end: &Bytes, revision: i64) -> Vec<&KeyValue> {
        let range = KeyRange::new(key.clone(), range_end.clone());
        let from_start = self.keys.range::<[u8], _>((Bound::Included(range.start()), Bound::Unbounded));
        let current = from_start.map(|(key, kv)| (&key[..], kv)).take_while(|(key, _)| range.contains(key));
        let mut found: BTreeMap<_, _> = current.collect();
        let later = self.events.iter().rev().take_while(|event| event.revision() > revision);
        for event in later.filter(|event| range.contains(event.key())) {
            match &event.prev_kv {
                Some(kv) => found.insert(event.key(), kv),
                None => found.remove(event.key()),
            };
        }
        found.into_values().collect()
    }

    /// Serves `request` as a member does that has yet to apply the last `lag` revisions. The request may
    /// write only if `lag` is zero.
    #[cfg(feature = "simulation")]
    pub(crate) fn with_lag<T>(&mut self, lag: i64, request: impl FnOnce(&mut History) -> T) -> T {
        let latest = self.revision;
        self.revision = (latest - lag).max(self.compacted).max(1);
        let response = request(self);
        self.revision = self.revision.max(latest);
        response
    }

    pub(crate) fn range(&self, request: &RangeRequest) -> Result<RangeResponse> {
        check::range(request)?;
        let revision = match request.revision {
            ..=0 => self.visible_revision(),
            past if past > self.revision => return Err(MemoryError::FutureRevision),
            past if past < self.compacted => return Err(MemoryError::Compacted),
            past => past,
        };
        let mut kvs = self.select(&request.key, &request.range_end, revision);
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
        let mut kvs: Vec<_> = kvs.into_iter().cloned().collect();
        if request.keys_only {
            for kv in &mut kvs {
                kv.value.clear();
            }
        }
        Ok(RangeResponse { header: header(self.visible_revision()), kvs, more, count })
    }

    pub(crate) fn txn(&mut self, request: &TxnRequest) -> Result<TxnResponse> {
        check::txn(request)?;
        let response = self.run(request).inspect_err(|_| self.roll_back())?;
        self.commit();
        Ok(TxnResponse { header: header(self.revision), ..response })
    }

    fn run(&mut self, txn: &TxnRequest) -> Result<TxnResponse> {
        // Nested comparisons also see the keys from before the whole transaction.
        let keys_of = |compare: &Compare| self.select(&compare.key, &compare.range_end, self.revision);
        let succeeded = txn.compare.iter().all(|compare| holds(compare, &keys_of(compare)));
        let mut responses = Vec::new();
        for op in if succeeded { &txn.success } else { &txn.failure } {
            let response = match op.request.as_ref().ok_or(MemoryError::Empty)? {
                // Inside a transaction, etcd does not take a negative revision for the current one.
                Request::RequestRange(range) if range.revision != 0 && range.revision < self.compacted => {
                    return Err(MemoryError::Compacted);
                }
                Request::RequestRange(range) => Response::ResponseRange(self.range(range)?),
                Request::RequestPut(put) => Response::ResponsePut(self.put(put)?),
                Request::RequestTxn(nested) => Response::ResponseTxn(self.run(nested)?),
                Request::RequestDeleteRange(delete) => {
                    let kvs = self.select(&delete.key, &delete.range_end, self.visible_revision());
                    let kvs: Vec<_> = kvs.into_iter().cloned().collect();
                    for kv in &kvs {
                        self.delete(kv.key.clone());
                    }
                    let deleted = kvs.len() as i64;
                    let prev_kvs = if delete.prev_kv { kvs } else { Vec::new() };
                    Response::ResponseDeleteRange(DeleteRangeResponse {
                        header: header(self.visible_revision()),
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

    fn put(&mut self, put: &PutRequest) -> Result<PutResponse> {
        if put.lease != 0 && !self.has_lease(put.lease) {
            return Err(MemoryError::LeaseNotFound);
        }
        if (put.ignore_value || put.ignore_lease)
            && self.select(&put.key, &Bytes::new(), self.revision).is_empty()
        {
            return Err(MemoryError::KeyNotFound);
        }
        let before = self.keys.get(&put.key);
        let kept = before.cloned().unwrap_or_default();
        let kv = KeyValue {
            key: put.key.clone(),
            value: if put.ignore_value { kept.value } else { put.value.clone() },
            lease: if put.ignore_lease { kept.lease } else { put.lease },
            create_revision: before.map_or(self.revision + 1, |kv| kv.create_revision),
            mod_revision: self.revision + 1,
            version: before.map_or(1, |kv| kv.version + 1),
        };
        let prev_kv = self.keys.insert(put.key.clone(), kv.clone());
        self.record(EventType::Put, kv, prev_kv.clone());
        Ok(PutResponse { header: header(self.visible_revision()), prev_kv: prev_kv.filter(|_| put.prev_kv) })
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
        let seen = self.events.partition_point(|event| event.revision() < watch.start_revision);
        let mut events: Vec<_> = self.events[seen..].iter().filter(is_wanted).cloned().collect();
        for event in &mut events {
            let revision = event.revision();
            // etcd reads the previous key at the revision before the event, which may be compacted.
            if !watch.prev_kv || revision <= self.compacted {
                event.prev_kv = None;
            } else if let Some(prev) = event.prev_kv.take_if(|prev| prev.mod_revision == revision) {
                // The same transaction has put the key before it deleted it.
                event.prev_kv = self.select(&prev.key, &Bytes::new(), prev.mod_revision - 1).pop().cloned();
            }
        }
        watch.start_revision = watch.start_revision.max(self.revision() + 1);
        (!events.is_empty()).then_some(WatchResponse { events, ..response })
    }

    pub(crate) fn grant(&mut self, ttl_s: i64) -> Result<LeaseId> {
        check::ttl(ttl_s)?;
        self.last_lease += 1;
        self.leases.insert(self.last_lease, ttl_s);
        Ok(self.last_lease)
    }

    pub(crate) fn has_lease(&self, lease: LeaseId) -> bool {
        self.leases.contains_key(&lease)
    }

    pub(crate) fn granted_ttl_s(&self, lease: LeaseId) -> Result<i64> {
        self.leases.get(&lease).copied().ok_or(MemoryError::LeaseNotFound)
    }

    pub(crate) fn revoke(&mut self, lease: LeaseId) -> Result<()> {
        self.leases.remove(&lease).ok_or(MemoryError::LeaseNotFound)?;
        let attached: Vec<_> =
            self.keys.values().filter(|kv| kv.lease == lease).map(|kv| kv.key.clone()).collect();
        for key in attached {
            self.delete(key);
        }
        self.commit();
        Ok(())
    }
}

fn header(revision: i64) -> Option<ResponseHeader> {
    Some(ResponseHeader { revision, ..ResponseHeader::default() })
}

/// Returns whether a comparison holds for every key of its range. As in etcd, an operand that is missing or
/// belongs to another target counts as zero, an unknown target as equal, and an unknown operator as true.
fn holds(compare: &Compare, kvs: &[&KeyValue]) -> bool {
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
    match kvs {
        // A missing key has revisions and a version of 0, but no value.
        [] => target != Ok(Target::Value) && matches(&KeyValue::default()),
        kvs => kvs.iter().all(|kv| matches(kv)),
    }
}
