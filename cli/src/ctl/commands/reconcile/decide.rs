//! Decides what to do with each key.

use super::error::ReconcileError;
use crate::transfer::Record;
use bytes::Bytes;
use oxetcd_api::{
    etcdserverpb::{LeaseTimeToLiveRequest, RangeRequest, TxnRequest, TxnResponse, response_op::Response},
    mvccpb::KeyValue,
};
use oxetcd_client::{Client, Code, Error};
use prost::Message as _;
use std::{
    collections::{HashMap, hash_map::Entry},
    hash::{BuildHasher as _, RandomState},
};

/// What to do with a key that exists and differs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Existing {
    Refuse,
    Overwrite,
    Skip,
}

/// What to do with a key that has a lease in the source.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Leases {
    Keep,
    Skip,
    /// Also skips a key that has a lease only in the cluster.
    SkipEither,
    Drop,
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct Policy {
    pub(crate) existing: Existing,
    pub(crate) leases: Leases,
    pub(crate) fallback_ttl_s: Option<i64>,
    /// The source's lease ids were rounded, and so may collide with other leases.
    pub(crate) has_rounded_leases: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, prost::Enumeration)]
pub(super) enum Action {
    Create = 0,
    Replace = 1,
    Delete = 2,
    Unchanged = 3,
    /// The key exists and differs, and the user has chosen no policy for that.
    Conflict = 4,
    SkipExisting = 5,
    SkipLeased = 6,
    /// The key's lease had expired at the time of the export.
    SkipExpired = 7,
}

/// The decision on one key. It is a message only for the spool.
#[derive(Clone, PartialEq, prost::Message)]
pub(super) struct Step {
    /// What to write, with the lease to attach, and the TTL to grant that lease with should it not exist.
    #[prost(message, required, tag = "1")]
    pub(super) record: Record,
    #[prost(enumeration = "Action", tag = "2")]
    action: i32,
    /// The key's last modification in the cluster; 0 if it is absent. It guards the write.
    #[prost(int64, tag = "3")]
    pub(super) mod_revision: i64,
    /// The key's value in the cluster. It is only shown, and not spooled.
    #[prost(bytes = "bytes", tag = "4")]
    pub(super) old_value: Bytes,
    /// The key has a lease in the source or in the cluster, and would be written without one.
    #[prost(bool, tag = "5")]
    pub(super) drops_lease: bool,
}

impl AsRef<Record> for Step {
    fn as_ref(&self) -> &Record {
        &self.record
    }
}

impl Step {
    /// The decision on a key that the source lacks. A leased key belongs to a running program.
    pub(super) fn prune(kv: KeyValue) -> Step {
        let action = if kv.lease == 0 { Action::Delete } else { Action::SkipLeased };
        Step {
            record: Record { key: kv.key, ..Record::default() },
            action: action.into(),
            mod_revision: kv.mod_revision,
            old_value: kv.value,
            drops_lease: false,
        }
    }

    /// A put that changes only the revision of `kv`.
    pub(super) fn rewrite(kv: KeyValue) -> Step {
        Step {
            record: Record { key: kv.key, value: kv.value, ..Record::default() },
            action: Action::Replace.into(),
            mod_revision: kv.mod_revision,
            ..Step::default()
        }
    }

    pub(super) fn writes(&self) -> bool {
        matches!(self.action(), Action::Create | Action::Replace | Action::Delete)
    }

    /// Whether `current`, the key in the cluster, is what this step would make it.
    pub(super) fn is_done(&self, current: Option<&KeyValue>) -> bool {
        match self.action() {
            Action::Delete => current.is_none(),
            _ => current.is_some_and(|kv| is_equal(&self.record, kv)),
        }
    }
}

/// Lease ids are not compared: the key's owner may have moved it to a new lease.
fn is_equal(record: &Record, kv: &KeyValue) -> bool {
    kv.value == record.value && (kv.lease == 0) == (record.lease == 0)
}

/// Sends a transaction that changes nothing, and so may be repeated at another member.
pub(super) async fn send_again_if_lost(client: &Client, txn: TxnRequest) -> Result<TxnResponse, Error> {
    let response = client.call_encoded("/etcdserverpb.KV/Txn", txn, true).await?;
    TxnResponse::decode(response)
        .map_err(|error| Error::Rpc { code: Code::Internal, message: error.to_string() })
}

/// Reads the keys of `batch` at `revision`, where 0 is the current one. Also returns the cluster's revision.
pub(super) async fn read_keys(
    client: &Client,
    batch: &[impl AsRef<Record>],
    revision: i64,
) -> Result<(Vec<Option<KeyValue>>, i64), Error> {
    let read = |record: &Record| RangeRequest { revision, ..RangeRequest::key(record.key.clone()) }.into();
    let success = batch.iter().map(AsRef::as_ref).map(read).collect();
    let response = send_again_if_lost(client, TxnRequest { success, ..TxnRequest::default() }).await?;
    let found = response.responses.into_iter().map(|operation| match operation.response {
        Some(Response::ResponseRange(mut range)) => range.kvs.pop(),
        _ => None,
    });
    Ok((found.collect(), response.header.unwrap_or_default().revision))
}

pub(super) struct Planner<'a> {
    client: &'a Client,
    policy: Policy,
    /// The revision to compare with; 0 for the current one.
    revision: i64,
    /// Generates new ids for leases whose ids were rounded.
    new_ids: Option<RandomState>,
}

impl<'a> Planner<'a> {
    pub(super) fn new(client: &'a Client, policy: Policy, revision: i64) -> Self {
        Planner { client, policy, revision, new_ids: policy.has_rounded_leases.then(RandomState::new) }
    }

    /// A step for each record, and the cluster's revision.
    pub(super) async fn plan(&self, batch: &[Record]) -> Result<(Vec<Step>, i64), ReconcileError> {
        let (found, revision) = read_keys(self.client, batch, self.revision).await?;
        let mut steps = Vec::new();
        let mut alive = HashMap::new();
        for (record, current) in batch.iter().zip(found) {
            let mut step = self.decide(record, current);
            let Record { lease, ttl_s, .. } = step.record;
            if lease != 0 && ttl_s.is_none() && (step.writes() || step.action() == Action::Conflict) {
                if let Entry::Vacant(unknown) = alive.entry(lease) {
                    let request = LeaseTimeToLiveRequest { id: lease, keys: false };
                    unknown.insert(self.client.lease_time_to_live(request).await?.ttl >= 0);
                }
                match (alive[&lease], record.ttl_s) {
                    (true, _) => {}
                    (false, Some(_)) => step.set_action(Action::SkipExpired),
                    (false, None) if lease != record.lease => {
                        return Err(ReconcileError::RoundedLease(record.clone()));
                    }
                    (false, None) => return Err(ReconcileError::UnknownTtl(record.clone())),
                }
            }
            steps.push(step);
        }
        Ok((steps, revision))
    }

    fn decide(&self, source: &Record, current: Option<KeyValue>) -> Step {
        let lease = match &self.new_ids {
            _ if self.policy.leases == Leases::Drop => 0,
            Some(ids) if source.lease_looks_rounded => (ids.hash_one(source.lease) >> 1 | 1).cast_signed(),
            _ => source.lease,
        };
        let ttl_s = source.ttl_s.filter(|ttl_s| *ttl_s > 0).or(self.policy.fallback_ttl_s);
        let record = Record { lease, ttl_s, ..source.clone() };
        let has_any_lease = source.lease != 0 || current.as_ref().is_some_and(|kv| kv.lease != 0);
        let action = match (&current, self.policy.existing) {
            _ if self.policy.leases == Leases::Skip && lease != 0 => Action::SkipLeased,
            _ if self.policy.leases == Leases::SkipEither && has_any_lease => Action::SkipLeased,
            (None, _) => Action::Create,
            (Some(kv), _) if is_equal(&record, kv) => Action::Unchanged,
            (_, Existing::Refuse) => Action::Conflict,
            (_, Existing::Overwrite) => Action::Replace,
            (_, Existing::Skip) => Action::SkipExisting,
        };
        let KeyValue { mod_revision, value: old_value, .. } = current.unwrap_or_default();
        Step {
            record,
            action: action.into(),
            mod_revision,
            old_value,
            drops_lease: lease == 0 && has_any_lease,
        }
    }
}
