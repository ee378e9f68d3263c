//! Applies a plan.

use super::{
    super::paging::is_too_large,
    batches::Batches,
    check::lacks_room,
    decide::{Action, Step, read_keys},
    error::{NamedKeys, ReconcileError},
    guard::Guard,
    plan::Plan,
};
use crate::progress;
use futures::future::try_join_all;
use indicatif::ProgressBar;
use oxetcd_api::{
    LeaseId,
    etcdserverpb::{
        Compare, DeleteRangeRequest, LeaseGrantRequest, LeaseTimeToLiveRequest, PutRequest, TxnRequest,
    },
};
use oxetcd_client::{Client, Code, Error, ErrorKind};
use std::{
    collections::{HashMap, HashSet},
    time::Duration,
};

/// Attempts per transaction, when a member fails.
const ATTEMPTS: u32 = 6;
/// Multiplied by the number of failed attempts: time to elect a leader.
const BACKOFF: Duration = Duration::from_millis(200);
/// The cache of leases is cleared at this size.
const MAX_CACHED_LEASES: usize = 100_000;

/// The transaction that applies `steps`, provided that none of their keys has changed since the plan.
pub(super) fn transaction(steps: &[Step]) -> TxnRequest {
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

/// Applies a plan, and keeps what is known of its progress after a failure.
pub(super) struct Writer<'a> {
    client: &'a Client,
    /// Set until the first transaction has succeeded.
    guard: Option<Guard<'a>>,
    /// What to print once the guard has passed. It names a command that would undo the winner's changes.
    notice: Option<String>,
    bar: ProgressBar,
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
    pub(super) fn new(client: &'a Client, revision: i64, guard: Option<Guard<'a>>) -> Self {
        Writer {
            client,
            guard,
            notice: None,
            bar: ProgressBar::hidden(),
            granted: HashSet::new(),
            revision,
            written: 0,
            may_have_written: false,
            has_seen_other_writes: false,
        }
    }

    /// Applies `plan` in one transaction. Returns `false` if it is too large for that.
    pub(super) async fn apply_at_once(&mut self, plan: &mut Plan) -> Result<bool, ReconcileError> {
        let bar = progress::phase("Writing", plan.summary.writes());
        let result = self.write(&plan.writes()?.collect::<Result<Vec<_>, _>>()?).await;
        bar.set_position(self.written);
        match result {
            Err(ReconcileError::Cluster(error)) if is_too_large(&error) => Ok(false),
            result => result.map(|()| true),
        }
    }

    /// Applies `plan` in several transactions, and prints `notice` when it begins.
    ///
    /// Deletions come last, so that an interrupted run leaves too many keys rather than too few. They come earlier
    /// only if a limit on keys needs their room.
    pub(super) async fn apply_in_parts(
        &mut self,
        plan: &mut Plan,
        notice: String,
    ) -> Result<(), ReconcileError> {
        match self.guard {
            Some(_) => self.notice = Some(notice),
            None => errln!("{notice}"),
        }
        let bar = progress::phase("Writing", plan.summary.writes());
        self.bar = ProgressBar::clone(&bar);
        let result = self.apply_in_order(plan).await;
        self.bar = ProgressBar::hidden();
        result
    }

    async fn apply_in_order(&mut self, plan: &mut Plan) -> Result<(), ReconcileError> {
        self.apply_all(plan, Action::Replace, 0).await?;
        let replaced = self.written;
        match self.apply_all(plan, Action::Create, 0).await {
            Ok(()) => self.apply_all(plan, Action::Delete, 0).await,
            Err(ReconcileError::Cluster(error)) if error.exceeded_limit() == Some("keys") => {
                let created = (self.written - replaced) as usize;
                let swapped = usize::from(self.guard.is_some() && self.swap_first_keys(plan).await?);
                self.apply_all(plan, Action::Delete, swapped).await?;
                self.apply_all(plan, Action::Create, created + swapped).await
            }
            Err(error) => Err(error),
        }
    }

    /// Applies the first deletion and the first creation together, and returns whether that was possible. A guarded
    /// plan that began with deletions alone would need a witness, which uses up bytes that the creations need.
    async fn swap_first_keys(&mut self, plan: &mut Plan) -> Result<bool, ReconcileError> {
        let mut steps = Vec::new();
        for action in [Action::Delete, Action::Create] {
            let first =
                plan.writes()?.find(|step| step.as_ref().map_or(true, |step| step.action() == action));
            let Some(step) = first else { return Ok(false) };
            steps.push(step?);
        }
        match self.write(&steps).await {
            Err(ReconcileError::Cluster(error)) if lacks_room(&error) || is_too_large(&error) => Ok(false),
            result => result.map(|()| true),
        }
    }

    /// Applies the steps with `action`, except the first `done`.
    async fn apply_all(
        &mut self,
        plan: &mut Plan,
        action: Action,
        done: usize,
    ) -> Result<(), ReconcileError> {
        let steps = plan.writes()?.filter(|step| step.as_ref().map_or(true, |step| step.action() == action));
        let mut batches = Batches::new(steps.skip(done));
        while batches.next(async |batch: &[Step]| self.write(batch).await).await?.is_some() {
            self.bar.set_position(self.written);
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

    /// Sends the transaction, and returns the steps that must be sent again.
    async fn attempt(&mut self, steps: &[Step]) -> Result<Vec<Step>, ReconcileError> {
        self.grant_leases(steps).await?;
        let witness = self.guard.as_ref().and_then(|guard| guard.witness_for(steps)).cloned();
        let mut txn = transaction(&[steps, witness.as_slice()].concat());
        if let Some(guard) = &self.guard {
            guard.add_to(&mut txn.compare);
        }
        let response = match self.client.txn(txn).await {
            Ok(response) => response,
            Err(error) => return self.handle_error(steps, witness.is_some(), error).await,
        };
        if !response.succeeded {
            return self.remaining_steps(steps).await;
        }
        let revision = response.header.unwrap_or_default().revision;
        self.has_seen_other_writes |= revision != self.revision + 1;
        self.revision = revision;
        self.note_success();
        Ok(Vec::new())
    }

    fn note_success(&mut self) {
        self.may_have_written = true;
        self.guard = None;
        if let Some(notice) = self.notice.take() {
            self.bar.suspend(|| errln!("{notice}"));
        }
    }

    /// Returns the steps that must be sent again after `error`, unless that ends the attempt.
    async fn handle_error(
        &mut self,
        steps: &[Step],
        has_witness: bool,
        error: Error,
    ) -> Result<Vec<Step>, ReconcileError> {
        self.may_have_written |= may_be_committed(&error);
        // etcd applies the transaction that fills its quota, and yet reports this error for it.
        if error.kind() == Some(ErrorKind::NoSpace) && self.are_done(steps).await? {
            self.has_seen_other_writes = true;
            self.note_success();
            return Ok(Vec::new());
        }
        let may_be_due_to_witness = lacks_room(&error)
            || error.kind() == Some(ErrorKind::PermissionDenied)
            || is_too_large(&error) && steps.len() == 1;
        let Some(guard) = &mut self.guard else { return Err(error.into()) };
        if has_witness && may_be_due_to_witness {
            guard.give_up_witness();
            return Ok(steps.to_vec());
        }
        if is_too_large(&error) && guard.give_up_anchors() { Ok(steps.to_vec()) } else { Err(error.into()) }
    }

    async fn are_done(&self, steps: &[Step]) -> Result<bool, Error> {
        let (found, _) = read_keys(self.client, steps, 0).await?;
        Ok(steps.iter().zip(found).all(|(step, current)| step.is_done(current.as_ref())))
    }

    /// After a failed condition, returns the steps that are not done yet. Fails if another client has interfered.
    async fn remaining_steps(&mut self, steps: &[Step]) -> Result<Vec<Step>, ReconcileError> {
        self.has_seen_other_writes = true;
        // Only an earlier attempt without a response excuses a changed scope. Otherwise steps that are done are
        // the work of another command with the same plan, which has won.
        if self.guard.is_some() && self.may_have_written && self.are_done(steps).await? {
            self.note_success();
            return Ok(Vec::new());
        }
        if let Some(guard) = &mut self.guard {
            guard.rescan().await?;
        }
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
        // A user at its limit is refused even a lease that exists.
        Err(error) if error.exceeded_limit().is_some() => {
            let lease = client.lease_time_to_live(LeaseTimeToLiveRequest { id, keys: false }).await?;
            if lease.ttl >= 0 { Ok(()) } else { Err(error) }
        }
        Err(error) if error.kind() != Some(ErrorKind::LeaseExists) => Err(error),
        _ => Ok(()),
    }
}

/// Whether a transaction may take effect despite `error`. Only a refusal of the request itself rules that out.
fn may_be_committed(error: &Error) -> bool {
    !matches!(
        error.code(),
        Code::InvalidArgument | Code::PermissionDenied | Code::NotFound | Code::ResourceExhausted
    )
}

/// Whether to retry a transaction after `error`. That includes `LeaseNotFound`, because a lease can expire
/// during the import.
fn is_transient(error: &Error) -> bool {
    error.kind() == Some(ErrorKind::LeaseNotFound) || error.is_transient()
}
