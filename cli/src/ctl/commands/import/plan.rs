//! Decides what to do with each key, and counts the decisions.

use super::error::ImportError;
use crate::{
    print::{Answer, Json, Page, Unsupported, counted, line},
    transfer::Record,
};
use oxetcd_api::{
    LeaseId,
    etcdserverpb::{LeaseTimeToLiveRequest, RangeRequest, TxnRequest, response_op::Response},
    mvccpb::KeyValue,
};
use oxetcd_client::Client;
use std::{
    collections::{HashMap, hash_map::Entry},
    hash::{BuildHasher as _, RandomState},
};

/// What to do with a key that exists and differs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Existing {
    Refuse,
    Overwrite,
    Skip,
}

/// What to do with a key that has a lease in the file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Leases {
    Keep,
    Skip,
    Drop,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Policy {
    pub(super) existing: Existing,
    pub(super) leases: Leases,
    pub(super) fallback_ttl_s: Option<i64>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Action {
    Create,
    Replace,
    Unchanged,
    /// The key exists and differs, and the user has chosen no policy for that.
    Conflict,
    SkipExisting,
    SkipLeased,
    /// The key's lease had expired at the time of the export.
    SkipExpired,
}

/// The decision on one record.
pub(super) struct Step {
    pub(super) action: Action,
    /// The key in the cluster.
    pub(super) current: Option<KeyValue>,
    /// The lease to write it with; 0 for none.
    pub(super) lease: LeaseId,
    /// The TTL to grant that lease with, should it not exist.
    pub(super) ttl_s: Option<i64>,
}

impl Step {
    pub(super) fn writes(&self) -> bool {
        matches!(self.action, Action::Create | Action::Replace)
    }

    /// Whether the key has a lease in the file or in the cluster, and would be written without one.
    pub(super) fn drops_lease(&self, record: &Record) -> bool {
        self.lease == 0 && (record.lease != 0 || self.current.as_ref().is_some_and(|kv| kv.lease != 0))
    }
}

pub(super) struct Planner<'a> {
    pub(super) client: &'a Client,
    policy: Policy,
    /// Generates new ids for leases whose ids were rounded in the file, and so may collide with other leases.
    new_ids: Option<RandomState>,
}

impl<'a> Planner<'a> {
    pub(super) fn new(client: &'a Client, policy: Policy, has_rounded_leases: bool) -> Self {
        Planner { client, policy, new_ids: has_rounded_leases.then(RandomState::new) }
    }

    /// A step for each record. With `assume_absent`, the keys are not read.
    pub(super) async fn plan(&self, batch: &[Record], assume_absent: bool) -> Result<Vec<Step>, ImportError> {
        let mut found = Vec::new();
        if !assume_absent {
            let success = batch.iter().map(|record| RangeRequest::key(record.key.clone()).into()).collect();
            found = self.client.txn(TxnRequest { success, ..TxnRequest::default() }).await?.responses;
        }
        let mut found = found.into_iter().map(|operation| match operation.response {
            Some(Response::ResponseRange(mut range)) => range.kvs.pop(),
            _ => None,
        });
        let mut steps = Vec::new();
        let mut alive = HashMap::new();
        for record in batch {
            let mut step = self.decide(record, found.next().flatten());
            if step.lease != 0 && step.ttl_s.is_none() && (step.writes() || step.action == Action::Conflict) {
                if let Entry::Vacant(unknown) = alive.entry(step.lease) {
                    let request = LeaseTimeToLiveRequest { id: step.lease, keys: false };
                    unknown.insert(self.client.lease_time_to_live(request).await?.ttl >= 0);
                }
                match (alive[&step.lease], record.ttl_s) {
                    (true, _) => {}
                    (false, Some(_)) => step.action = Action::SkipExpired,
                    (false, None) if step.lease != record.lease => {
                        return Err(ImportError::RoundedLease(record.clone()));
                    }
                    (false, None) => return Err(ImportError::UnknownTtl(record.clone())),
                }
            }
            steps.push(step);
        }
        Ok(steps)
    }

    fn decide(&self, record: &Record, current: Option<KeyValue>) -> Step {
        let lease = match &self.new_ids {
            _ if self.policy.leases == Leases::Drop => 0,
            Some(ids) if record.lease_looks_rounded => (ids.hash_one(record.lease) >> 1 | 1).cast_signed(),
            _ => record.lease,
        };
        let action = match (&current, self.policy.existing) {
            _ if lease != 0 && self.policy.leases == Leases::Skip => Action::SkipLeased,
            (None, _) => Action::Create,
            // Lease ids are not compared: the key's owner may have moved it to a new lease.
            (Some(kv), _) if kv.value == record.value && (kv.lease == 0) == (lease == 0) => Action::Unchanged,
            (_, Existing::Refuse) => Action::Conflict,
            (_, Existing::Overwrite) => Action::Replace,
            (_, Existing::Skip) => Action::SkipExisting,
        };
        Step {
            action,
            current,
            lease,
            ttl_s: record.ttl_s.filter(|ttl_s| *ttl_s > 0).or(self.policy.fallback_ttl_s),
        }
    }
}

/// The numbers of keys by what happens to them.
#[derive(Debug, Default)]
pub(super) struct Summary {
    pub(super) is_dry_run: bool,
    pub(super) created: u64,
    replaced: u64,
    unchanged: u64,
    pub(super) conflicts: u64,
    skipped_existing: u64,
    skipped_leased: u64,
    skipped_expired: u64,
    leased: u64,
    made_permanent: u64,
}

impl Summary {
    pub(super) fn new(is_dry_run: bool) -> Self {
        Summary { is_dry_run, ..Summary::default() }
    }

    pub(super) fn add(&mut self, record: &Record, step: &Step) {
        *match step.action {
            Action::Create => &mut self.created,
            Action::Replace => &mut self.replaced,
            Action::Unchanged => &mut self.unchanged,
            Action::Conflict => &mut self.conflicts,
            Action::SkipExisting => &mut self.skipped_existing,
            Action::SkipLeased => &mut self.skipped_leased,
            Action::SkipExpired => &mut self.skipped_expired,
        } += 1;
        self.leased += u64::from(step.writes() && step.lease != 0);
        self.made_permanent += u64::from(step.writes() && step.drops_lease(record));
    }

    pub(super) fn writes(&self) -> u64 {
        self.created + self.replaced
    }
}

impl Answer for Summary {
    fn simple(&self, page: &mut Page<'_>) {
        let Summary { created, replaced, unchanged, .. } = self;
        if self.is_dry_run {
            line!(page, "Dry run: {created} to create, {replaced} to replace, {unchanged} unchanged");
        } else {
            line!(page, "{created} created, {replaced} replaced, {unchanged} unchanged");
        }
        for (count, remark) in [
            (self.conflicts, "in conflict: use --overwrite or --skip-existing"),
            (self.skipped_existing, "skipped: different in the cluster"),
            (self.skipped_leased, "skipped: leased"),
            (self.skipped_expired, "skipped: the lease has ended (see --lease-ttl and --leases=drop)"),
            (self.leased, "with a lease, which expires unless it is renewed"),
            (self.made_permanent, "made permanent: the lease is dropped"),
        ] {
            if count > 0 {
                line!(page, "{} {remark}", counted(count, "key"));
            }
        }
    }

    fn json(&self, json: &mut Json<'_, '_>) -> Result<(), Unsupported> {
        json.object(|json| {
            json.name("dry_run").plain(self.is_dry_run);
            for (name, count) in [
                ("created", self.created),
                ("replaced", self.replaced),
                ("unchanged", self.unchanged),
                ("conflicts", self.conflicts),
                ("skipped", self.skipped_existing + self.skipped_leased + self.skipped_expired),
                ("leased", self.leased),
                ("made_permanent", self.made_permanent),
            ] {
                json.name(name).plain(count);
            }
        });
        Ok(())
    }
}
