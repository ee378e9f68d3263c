//! The model: every revision's full content, and rules written down as plainly as possible.

use crate::Error;
use oxetcd_api::{
    LeaseId,
    etcdserverpb::{self as pb, request_op::Request, response_op::Response},
    mvccpb::KeyValue,
};
use pb::{
    compare::{CompareResult, CompareTarget, TargetUnion},
    range_request::{SortOrder, SortTarget},
};
use std::collections::{BTreeMap, BTreeSet};

/// The keys that exist at one revision.
pub type Content = BTreeMap<Vec<u8>, KeyValue>;

type Answer<T> = Result<T, Refusal>;

/// Why etcd refuses a valid request, in etcd's words. Nothing is changed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Refusal {
    /// The revision is below the compacted one.
    #[error("etcdserver: mvcc: required revision has been compacted")]
    Compacted,
    /// The revision is above the current one.
    #[error("etcdserver: mvcc: required revision is a future revision")]
    FutureRevision,
    /// A put with `ignore_value` or `ignore_lease` names a key that does not exist.
    #[error("etcdserver: key not found")]
    KeyNotFound,
    /// A put names a lease that does not exist.
    #[error("etcdserver: requested lease not found")]
    LeaseNotFound,
}

impl TryFrom<Error> for Refusal {
    /// A failure of the engine.
    type Error = Error;

    fn try_from(error: Error) -> Result<Self, Error> {
        match error {
            Error::Compacted => Ok(Refusal::Compacted),
            Error::FutureRevision => Ok(Refusal::FutureRevision),
            Error::KeyNotFound => Ok(Refusal::KeyNotFound),
            Error::LeaseNotFound => Ok(Refusal::LeaseNotFound),
            Error::Storage(_) | Error::Corrupt(_) => Err(error),
        }
    }
}

/// etcd's key-value semantics, with a copy of all keys for every revision. It begins at revision 1, without
/// leases.
///
/// Requests must pass [`check`](crate::check), and their operations and comparisons must not be empty, or it
/// may panic. Response headers hold only the revision.
#[derive(Clone, Debug)]
pub struct Model {
    /// The content of the store at each revision.
    contents: Vec<Content>,
    compacted: i64,
    leases: BTreeSet<LeaseId>,
}

impl Default for Model {
    fn default() -> Self {
        Model { contents: vec![Content::new(); 2], compacted: -1, leases: BTreeSet::new() }
    }
}

fn inside(key: &[u8], start: &[u8], end: &[u8]) -> bool {
    match end {
        [] => key == start,
        [0] => key >= start,
        end => start <= key && key < end,
    }
}

fn header(revision: i64) -> Option<pb::ResponseHeader> {
    Some(pb::ResponseHeader { revision, ..Default::default() })
}

/// A transaction at work on a copy of the content.
struct Work<'a> {
    model: &'a Model,
    content: Content,
    changed: bool,
}

impl Model {
    /// The current revision.
    pub fn revision(&self) -> i64 {
        self.contents.len() as i64 - 1
    }

    /// The compacted revision; -1 before the first compaction.
    pub fn compacted(&self) -> i64 {
        self.compacted
    }

    /// Makes a lease exist from now on.
    pub fn grant(&mut self, lease: LeaseId) {
        self.leases.insert(lease);
    }

    /// The keys at any revision that has happened, even a compacted one.
    pub fn at(&self, revision: i64) -> Option<&Content> {
        self.contents.get(usize::try_from(revision).ok()?)
    }

    /// The current keys.
    pub fn now(&self) -> &Content {
        self.contents.last().expect("never empty")
    }

    /// The current keys that have a lease.
    pub fn keys_with_lease(&self) -> BTreeMap<Vec<u8>, i64> {
        let leased = self.now().iter().filter(|(_, kv)| kv.lease != 0);
        leased.map(|(key, kv)| (key.clone(), kv.lease)).collect()
    }

    /// Reads a range.
    pub fn range(&self, request: &pb::RangeRequest) -> Result<pb::RangeResponse, Refusal> {
        self.work().range(request)
    }

    /// Makes the revisions below `revision` unreadable.
    pub fn compact(&mut self, revision: i64) -> Result<(), Refusal> {
        if revision <= self.compacted {
            return Err(Refusal::Compacted);
        }
        if revision > self.revision() {
            return Err(Refusal::FutureRevision);
        }
        self.compacted = revision;
        Ok(())
    }

    /// Sets a key.
    pub fn put(&mut self, request: &pb::PutRequest) -> Result<pb::PutResponse, Refusal> {
        let mut work = self.work();
        work.check_put(request)?;
        let response = work.put(request);
        self.finish_work(work.content, work.changed);
        Ok(response)
    }

    /// Deletes a range.
    pub fn delete(&mut self, request: &pb::DeleteRangeRequest) -> pb::DeleteRangeResponse {
        let mut work = self.work();
        let response = work.delete(request);
        self.finish_work(work.content, work.changed);
        response
    }

    /// Runs a transaction.
    pub fn txn(&mut self, request: &pb::TxnRequest) -> Result<pb::TxnResponse, Refusal> {
        let mut work = self.work();
        work.check(request)?;
        let mut response = work.txn(request)?;
        response.header = header(work.revision());
        self.finish_work(work.content, work.changed);
        Ok(response)
    }

    fn work(&self) -> Work<'_> {
        Work { model: self, content: self.now().clone(), changed: false }
    }

    fn finish_work(&mut self, content: Content, changed: bool) {
        if changed {
            self.contents.push(content);
        }
    }

    fn holds(&self, compare: &pb::Compare) -> bool {
        let found: Vec<&KeyValue> =
            self.now().values().filter(|kv| inside(&kv.key, &compare.key, &compare.range_end)).collect();
        if found.is_empty() {
            return compare.target() != CompareTarget::Value && meets(compare, &KeyValue::default());
        }
        found.into_iter().all(|kv| meets(compare, kv))
    }

    fn branch<'r>(&self, request: &'r pb::TxnRequest) -> (bool, &'r [pb::RequestOp]) {
        let succeeded = request.compare.iter().all(|compare| self.holds(compare));
        (succeeded, if succeeded { &request.success } else { &request.failure })
    }
}

fn meets(compare: &pb::Compare, kv: &KeyValue) -> bool {
    let order = match compare.target_union.clone().expect("always given") {
        TargetUnion::Version(asked) => kv.version.cmp(&asked),
        TargetUnion::CreateRevision(asked) => kv.create_revision.cmp(&asked),
        TargetUnion::ModRevision(asked) => kv.mod_revision.cmp(&asked),
        TargetUnion::Lease(asked) => kv.lease.cmp(&asked),
        TargetUnion::Value(asked) => kv.value.cmp(&asked),
    };
    match compare.result() {
        CompareResult::Equal => order.is_eq(),
        CompareResult::NotEqual => order.is_ne(),
        CompareResult::Greater => order.is_gt(),
        CompareResult::Less => order.is_lt(),
    }
}

impl Work<'_> {
    fn revision(&self) -> i64 {
        self.model.revision() + i64::from(self.changed)
    }

    fn check(&self, request: &pb::TxnRequest) -> Answer<()> {
        self.model.branch(request).1.iter().try_for_each(|operation| match operation.request.as_ref() {
            Some(Request::RequestRange(range)) if range.revision > self.model.revision() => {
                Err(Refusal::FutureRevision)
            }
            Some(Request::RequestRange(range))
                if range.revision != 0 && range.revision < self.model.compacted =>
            {
                Err(Refusal::Compacted)
            }
            Some(Request::RequestPut(put)) => self.check_put(put),
            Some(Request::RequestTxn(nested)) => self.check(nested),
            _ => Ok(()),
        })
    }

    fn check_put(&self, request: &pb::PutRequest) -> Answer<()> {
        if request.lease != 0 && !self.model.leases.contains(&request.lease) {
            return Err(Refusal::LeaseNotFound);
        }
        let needs_old = request.ignore_lease || request.ignore_value;
        if needs_old && !self.model.now().contains_key(&request.key[..]) {
            return Err(Refusal::KeyNotFound);
        }
        Ok(())
    }

    fn txn(&mut self, request: &pb::TxnRequest) -> Answer<pb::TxnResponse> {
        let (succeeded, operations) = self.model.branch(request);
        let mut responses = Vec::new();
        for operation in operations {
            let response = match operation.request.as_ref().expect("always given") {
                Request::RequestRange(range) => Response::ResponseRange(self.range(range)?),
                Request::RequestPut(put) => Response::ResponsePut(self.put(put)),
                Request::RequestDeleteRange(delete) => Response::ResponseDeleteRange(self.delete(delete)),
                Request::RequestTxn(nested) => Response::ResponseTxn(self.txn(nested)?),
            };
            responses.push(pb::ResponseOp { response: Some(response) });
        }
        Ok(pb::TxnResponse { header: header(0), succeeded, responses })
    }

    fn put(&mut self, request: &pb::PutRequest) -> pb::PutResponse {
        self.changed = true;
        let revision = self.revision();
        let old = self.content.get(&request.key[..]).cloned();
        let (created, version) =
            old.as_ref().map_or((revision, 1), |old| (old.create_revision, old.version + 1));
        let kept = old.clone().unwrap_or_default();
        let kv = KeyValue {
            key: request.key.clone(),
            create_revision: created,
            mod_revision: revision,
            version,
            value: if request.ignore_value { kept.value } else { request.value.clone() },
            lease: if request.ignore_lease { kept.lease } else { request.lease },
        };
        self.content.insert(request.key.to_vec(), kv);
        pb::PutResponse { header: header(revision), prev_kv: old.filter(|_| request.prev_kv) }
    }

    fn delete(&mut self, request: &pb::DeleteRangeRequest) -> pb::DeleteRangeResponse {
        let mut gone = Vec::new();
        self.content.retain(|key, kv| {
            let stays = !inside(key, &request.key, &request.range_end);
            if !stays {
                gone.push(kv.clone());
            }
            stays
        });
        self.changed |= !gone.is_empty();
        let deleted = gone.len() as i64;
        let prev_kvs = if request.prev_kv { gone } else { Vec::new() };
        pb::DeleteRangeResponse { header: header(self.revision()), deleted, prev_kvs }
    }

    fn range(&self, request: &pb::RangeRequest) -> Answer<pb::RangeResponse> {
        let at = if request.revision > 0 { request.revision } else { self.revision() };
        if at > self.revision() {
            return Err(Refusal::FutureRevision);
        }
        if at < self.model.compacted {
            return Err(Refusal::Compacted);
        }
        let content = if at == self.revision() { &self.content } else { &self.model.contents[at as usize] };
        let found = content.values().filter(|kv| inside(&kv.key, &request.key, &request.range_end));
        let mut kvs: Vec<KeyValue> = found.cloned().collect();
        let count = kvs.len() as i64;
        let mut more = false;
        if request.count_only {
            kvs.clear();
        }
        let filtered = [
            request.min_mod_revision,
            request.max_mod_revision,
            request.min_create_revision,
            request.max_create_revision,
        ] != [0; 4];
        let limit = if request.limit > 0 { request.limit as usize } else { usize::MAX };
        let unordered = request.sort_order() == SortOrder::None
            || request.sort_order() == SortOrder::Ascend && request.sort_target() == SortTarget::Key;
        if unordered && !filtered {
            kvs.truncate(limit.saturating_add(1));
        }
        let between =
            |value: i64, min: i64, max: i64| (min == 0 || value >= min) && (max == 0 || value <= max);
        kvs.retain(|kv| {
            between(kv.mod_revision, request.min_mod_revision, request.max_mod_revision)
                && between(kv.create_revision, request.min_create_revision, request.max_create_revision)
        });
        let descending = request.sort_order() == SortOrder::Descend;
        kvs.sort_by(|a, b| {
            let order = match request.sort_target() {
                SortTarget::Key => a.key.cmp(&b.key),
                SortTarget::Version => a.version.cmp(&b.version),
                SortTarget::Create => a.create_revision.cmp(&b.create_revision),
                SortTarget::Mod => a.mod_revision.cmp(&b.mod_revision),
                SortTarget::Value => a.value.cmp(&b.value),
            };
            if descending { order.reverse() } else { order }
        });
        if kvs.len() > limit {
            kvs.truncate(limit);
            more = true;
        }
        if request.keys_only {
            for kv in &mut kvs {
                kv.value.clear();
            }
        }
        Ok(pb::RangeResponse { header: header(self.revision()), kvs, more, count })
    }
}
