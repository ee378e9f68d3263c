//! Has the cluster check a plan, and applies it.

use super::{
    super::paging::is_too_large,
    batches::Batches,
    decide::{Action, Step, read_keys},
    error::{NamedKeys, ReconcileError},
    plan::Plan,
};
use crate::progress;
use futures::future::try_join_all;
use oxetcd_api::{
    LeaseId,
    etcdserverpb::{
        AuthStatusRequest, Compare, DeleteRangeRequest, LeaseGrantRequest, PutRequest, TxnRequest,
    },
};
use oxetcd_client::{Client, Code, Error, ErrorKind};
use prost::Message as _;
use std::{
    collections::{HashMap, HashSet},
    slice,
    time::Duration,
};

/// A plan above one of these limits is not tried as one transaction. Both are far above etcd's defaults.
const MAX_ATOMIC_KEYS: u64 = 16_384;
const MAX_ATOMIC_BYTES: usize = 16 << 20;
/// Attempts per transaction, when a member fails.
const ATTEMPTS: u32 = 6;
/// Multiplied by the number of failed attempts: time to elect a leader.
const BACKOFF: Duration = Duration::from_millis(200);
/// The cache of leases is cleared at this size.
const MAX_CACHED_LEASES: usize = 100_000;

/// The transaction that applies `steps`, provided that none of their keys has changed since the plan.
fn transaction(steps: &[Step]) -> TxnRequest {
    let guards =
        steps.iter().map(|step| Compare::mod_revision_eq(step.record.key.clone(), step.mod_revision));
    steps.iter().fold(TxnRequest::when(guards), |txn, step| {
        let record = &step.record;
        match step.action() {
            Action::Delete => txn.and_then(DeleteRangeRequest::key(record.key.clone())),
            _ => txn
                .and_then(PutRequest::new(record.key.clone(), record.value.clone()).with_lease(record.lease)),
        }
    })
}

/// Has the cluster check the sizes and permissions of `plan`, and returns whether the plan fits into one
/// transaction. In a dry run, the user needs no permission to write.
pub(super) async fn check(
    client: &Client,
    plan: &mut Plan,
    is_dry_run: bool,
) -> Result<bool, ReconcileError> {
    let size = |step: &Step| transaction(slice::from_ref(step)).encoded_len();
    let mut total_bytes = 0;
    let mut largest: Option<(usize, Step)> = None;
    for step in plan.writes()? {
        let step = step?;
        let bytes = size(&step);
        total_bytes += bytes;
        if largest.as_ref().is_none_or(|(most, _)| *most < bytes) {
            largest = Some((bytes, step));
        }
    }
    let Some((_, largest)) = largest else { return Ok(true) };
    if plan.summary.writes() <= MAX_ATOMIC_KEYS && total_bytes <= MAX_ATOMIC_BYTES {
        match probe(client, &plan.writes()?.collect::<Result<Vec<_>, _>>()?, Sizes::Real).await {
            Ok(()) => return Ok(true),
            Err(error) if is_too_large(&error) => {}
            Err(_) if is_dry_run => return Ok(true),
            // The batches below find the key.
            Err(error) if error.kind() == Some(ErrorKind::PermissionDenied) => {}
            Err(error) => return Err(error.into()),
        }
    }
    if !is_dry_run && may_have_auth(client).await? {
        let mut batches = Batches::new(plan.writes()?);
        while batches
            .next(async |batch: &[Step]| Ok(probe(client, batch, Sizes::Empty).await?))
            .await?
            .is_some()
        {}
    }
    match probe(client, slice::from_ref(&largest), Sizes::Real).await {
        Err(source) if !is_dry_run || is_too_large(&source) => {
            Err(ReconcileError::refused(&largest.record, source))
        }
        _ => Ok(plan.summary.writes() == 1),
    }
}

/// The sizes of the values in a probe.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Sizes {
    Real,
    Empty,
}

/// Sends `steps` in a transaction whose condition is never true. The cluster still checks its size and
/// permissions, including those on the other keys of a lease. It also logs the transaction, so the values are
/// replaced by zeros.
async fn probe(client: &Client, steps: &[Step], sizes: Sizes) -> Result<(), Error> {
    let mut steps = steps.to_vec();
    for step in &mut steps {
        step.record.value = vec![0; if sizes == Sizes::Real { step.record.value.len() } else { 0 }].into();
    }
    if let Some(first) = steps.first_mut() {
        first.mod_revision = -1;
    }
    client.txn(transaction(&steps)).await.map(drop)
}

async fn may_have_auth(client: &Client) -> Result<bool, Error> {
    match client.auth_status(AuthStatusRequest {}).await {
        Ok(auth) => Ok(auth.enabled),
        Err(Error::DeadlineExceeded) => Err(Error::DeadlineExceeded),
        // Assume that auth is enabled: some releases answer only administrators, and old ones lack the call.
        Err(_) => Ok(true),
    }
}

/// Applies a plan, and keeps what is known of its progress after a failure.
pub(super) struct Writer<'a> {
    client: &'a Client,
    /// Leases that are known to exist.
    granted: HashSet<LeaseId>,
    /// The revision of the plan, or of the last transaction.
    revision: i64,
    /// The number of steps that are known to be applied.
    pub(super) written: u64,
    /// Whether a transaction has succeeded, or has failed in a way that leaves its fate open.
    pub(super) may_have_written: bool,
    /// Whether some revision since the plan's is not known to be this writer's.
    pub(super) has_seen_other_writes: bool,
}

impl<'a> Writer<'a> {
    pub(super) fn new(client: &'a Client, revision: i64) -> Self {
        let granted = HashSet::new();
        Writer {
            client,
            granted,
            revision,
            written: 0,
            may_have_written: false,
            has_seen_other_writes: false,
        }
    }

    pub(super) async fn apply(&mut self, plan: &mut Plan, is_atomic: bool) -> Result<(), ReconcileError> {
        let bar = progress::phase("Writing", plan.summary.writes());
        if is_atomic {
            self.write(&plan.writes()?.collect::<Result<Vec<_>, _>>()?).await?;
            bar.set_position(self.written);
            return Ok(());
        }
        let mut batches = Batches::new(plan.writes()?);
        while batches.next(async |batch: &[Step]| self.write(batch).await).await?.is_some() {
            bar.set_position(self.written);
        }
        Ok(())
    }

    /// Applies `steps` in one transaction. Repeating it is safe even if a failed attempt was committed: the
    /// guards then fail, and the steps turn out to be done.
    async fn write(&mut self, steps: &[Step]) -> Result<(), ReconcileError> {
        let mut pending = steps.to_vec();
        let mut failures = 0;
        while !pending.is_empty() {
            match self.attempt(&pending).await {
                Ok(rest) => pending = rest,
                Err(ReconcileError::Cluster(error)) if failures + 1 < ATTEMPTS && is_transient(&error) => {
                    failures += 1;
                    self.granted.clear();
                    tokio::time::sleep(BACKOFF * failures).await;
                }
                Err(error) => return Err(error),
            }
        }
        self.written += steps.len() as u64;
        Ok(())
    }

    /// Sends the transaction. If a guard fails only because its step is done already, returns the other steps.
    async fn attempt(&mut self, steps: &[Step]) -> Result<Vec<Step>, ReconcileError> {
        self.grant_leases(steps).await?;
        let response = self.client.txn(transaction(steps)).await;
        self.may_have_written |=
            response.as_ref().map_or_else(may_be_committed, |response| response.succeeded);
        let response = response?;
        if response.succeeded {
            let revision = response.header.unwrap_or_default().revision;
            self.has_seen_other_writes |= revision != self.revision + 1;
            self.revision = revision;
            return Ok(Vec::new());
        }
        self.has_seen_other_writes = true;
        let (found, _) = read_keys(self.client, steps, 0).await?;
        let mut rest = Vec::new();
        let mut changed = NamedKeys::default();
        for (step, current) in
            steps.iter().zip(found).filter(|(step, current)| !step.is_done(current.as_ref()))
        {
            if current.map_or(0, |kv| kv.mod_revision) == step.mod_revision {
                rest.push(step.clone());
            } else {
                changed.add(&step.record.key, 0);
            }
        }
        if changed.is_empty() { Ok(rest) } else { Err(ReconcileError::Contended(changed)) }
    }

    async fn grant_leases(&mut self, steps: &[Step]) -> Result<(), Error> {
        let records = steps.iter().map(|step| &step.record);
        let unknown = records.filter(|record| record.lease != 0 && !self.granted.contains(&record.lease));
        let leases: HashMap<_, _> =
            unknown.filter_map(|record| Some((record.lease, record.ttl_s?))).collect();
        try_join_all(leases.iter().map(|(id, ttl_s)| ensure_lease(self.client, *id, *ttl_s))).await?;
        if self.granted.len() >= MAX_CACHED_LEASES {
            self.granted.clear();
        }
        self.granted.extend(leases.keys());
        Ok(())
    }
}

/// Grants a lease with its old id, unless it exists. Keys that shared a lease thus still do, also after an
/// interruption.
async fn ensure_lease(client: &Client, id: LeaseId, ttl: i64) -> Result<(), Error> {
    match client.lease_grant(LeaseGrantRequest { id, ttl }).await {
        Err(error) if error.kind() != Some(ErrorKind::LeaseExists) => Err(error),
        _ => Ok(()),
    }
}

/// Whether a transaction may take effect despite `error`. Only a refusal of the request itself rules that out.
fn may_be_committed(error: &Error) -> bool {
    !matches!(error.code(), Code::InvalidArgument | Code::PermissionDenied | Code::NotFound)
}

/// Whether to retry a transaction after `error`. That includes `LeaseNotFound`, because a lease can expire
/// during the import.
fn is_transient(error: &Error) -> bool {
    matches!(error.kind(), Some(ErrorKind::LeaseNotFound | ErrorKind::TooManyRequests))
        || matches!(error.code(), Code::Unavailable | Code::DeadlineExceeded)
}
