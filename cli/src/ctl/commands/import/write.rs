//! The third pass: writes the keys.

use super::{
    batches::Batches,
    error::ImportError,
    plan::{Action, Planner, Step, Summary},
};
use crate::{args::Failure, progress, transfer::Record};
use futures::future::try_join_all;
use oxetcd_api::{
    LeaseId,
    etcdserverpb::{Compare, LeaseGrantRequest, PutRequest, TxnRequest},
};
use oxetcd_client::{Client, Code, Error, ErrorKind};
use std::{
    collections::{HashMap, HashSet},
    time::Duration,
};

/// Attempts per batch, when its keys change or a member fails.
const ATTEMPTS: u32 = 6;
/// Multiplied by the number of failed attempts: time to elect a leader.
const BACKOFF: Duration = Duration::from_millis(200);
/// The cache of leases is cleared at this size.
const MAX_CACHED_LEASES: usize = 100_000;

/// Writes all batches. `checked` is the result of the second pass.
pub(super) async fn write(
    planner: &Planner<'_>,
    mut batches: Batches<'_>,
    checked: &Summary,
) -> Result<Summary, Failure> {
    let mut writer = Writer { planner, all_new: checked.created == batches.total, granted: HashSet::new() };
    let mut summary = Summary::new(false);
    let bar = progress::phase("Writing", batches.total);
    loop {
        let written = batches.next(async |batch| writer.write(batch).await).await;
        let Some((batch, steps)) = written.map_err(|error| error.after(Some(summary.writes())))? else {
            return Ok(summary);
        };
        for (record, step) in batch.iter().zip(&steps) {
            summary.add(record, step);
        }
        bar.inc(batch.len() as u64);
    }
}

struct Writer<'a> {
    planner: &'a Planner<'a>,
    /// No key existed in the second pass, so a first attempt need not read them again.
    all_new: bool,
    /// Leases that are known to exist.
    granted: HashSet<LeaseId>,
}

impl Writer<'_> {
    /// Repeating is safe even if a failed attempt was committed: its keys are then unchanged.
    async fn write(&mut self, batch: &[Record]) -> Result<Vec<Step>, ImportError> {
        for attempt in 1..=ATTEMPTS {
            match self.attempt(batch, self.all_new && attempt == 1).await {
                Ok(Some(steps)) => return Ok(steps),
                Ok(None) => {}
                Err(ImportError::Cluster(error)) if attempt < ATTEMPTS && is_transient(&error) => {
                    self.granted.clear();
                    tokio::time::sleep(BACKOFF * attempt).await;
                }
                Err(error) => return Err(error),
            }
        }
        Err(ImportError::Contended(batch[0].clone()))
    }

    /// `None` if a key changed between reading and writing.
    async fn attempt(
        &mut self,
        batch: &[Record],
        assume_absent: bool,
    ) -> Result<Option<Vec<Step>>, ImportError> {
        let client = self.planner.client;
        let steps = self.planner.plan(batch, assume_absent).await?;
        let mut txn = TxnRequest::default();
        let mut leases = HashMap::new();
        for (record, step) in batch.iter().zip(&steps) {
            if step.action == Action::Conflict {
                return Err(ImportError::Conflicts { count: 1, first: vec![record.clone()] });
            }
            if !step.writes() {
                continue;
            }
            let revision = step.current.as_ref().map_or(0, |kv| kv.mod_revision);
            txn.compare.push(Compare::mod_revision_eq(record.key.clone(), revision));
            txn.success.push(
                PutRequest::new(record.key.clone(), record.value.clone()).with_lease(step.lease).into(),
            );
            if step.lease != 0 && !self.granted.contains(&step.lease) {
                leases.extend(step.ttl_s.map(|ttl_s| (step.lease, ttl_s)));
            }
        }
        try_join_all(leases.iter().map(|(id, ttl_s)| ensure_lease(client, *id, *ttl_s))).await?;
        if self.granted.len() >= MAX_CACHED_LEASES {
            self.granted.clear();
        }
        self.granted.extend(leases.keys());
        Ok((txn.success.is_empty() || client.txn(txn).await?.succeeded).then_some(steps))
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

/// Whether to retry a batch after `error`. That includes `LeaseNotFound`, because a lease can expire during
/// the import.
fn is_transient(error: &Error) -> bool {
    matches!(error.kind(), Some(ErrorKind::LeaseNotFound | ErrorKind::TooManyRequests))
        || matches!(error.code(), Code::Unavailable | Code::DeadlineExceeded)
}
