//! Checks whether the external database has lost commits, while a member is stopping for any reason.
//!
//! A failover or a restore can roll the database back. Only a running member can notice, because only its
//! memory knows how far the log had come. So before it exits, it compares that *evidence* with the database,
//! and after a loss it *halts* the cluster: it stores a mark there that keeps every member from serving.
//! Otherwise a supervisor would restart the member, which would then serve the older state as if nothing were
//! lost.

use crate::DatastoreError;
use oxetcd_datastore::{Evidence, LogStore, Replica, Severity, Stop};
use oxetcd_node::{FatalError, log::Read};
use oxetcd_storage_cached::Error as EngineError;
use std::time::Duration;
use tokio::time::{Instant, sleep, timeout};

/// How long a stopping member retries the rollback check, and the pause between attempts.
const PATIENCE: Duration = Duration::from_secs(10);
const RETRY_DELAY: Duration = Duration::from_millis(200);

/// Checks the log once more before the member stops, and halts the cluster after a rollback. Returns the
/// error with which the member exits, if any.
///
/// This takes at most `limit`. If the database itself has caused `failure`, a loss is more likely, so `limit`
/// only counts from when `stopped` resolves.
pub(super) async fn if_rolled_back(
    store: &dyn LogStore,
    replica: &Replica<Read>,
    failure: Option<FatalError>,
    limit: Duration,
    stopped: impl Future<Output = ()>,
) -> Option<FatalError> {
    let mut evidence = replica.evidence();
    let mut reason = replica.rollback().to_string();
    let mut has_gone_back = false;
    let cause = failure.as_ref().and_then(FatalError::of_extra::<DatastoreError>);
    match cause {
        // The database already records the halt.
        Some(DatastoreError::Halted(_) | DatastoreError::Protocol(Stop::RolledBack { .. })) => {
            return failure;
        }
        // The engine has already seen the records go back. Its knowledge is the evidence then.
        Some(DatastoreError::Records(error @ EngineError::WentBack { known, .. })) => {
            (evidence.index, reason, has_gone_back) = (*known, error.to_string(), true);
        }
        _ => {}
    }
    let given_up = async {
        if cause.is_some() {
            stopped.await;
        }
        sleep(limit).await;
    };
    let checked = tokio::select! {
        checked = check(store, evidence, &reason, has_gone_back) => checked,
        () = given_up => None,
    };
    match checked {
        // This check has found the rollback, which explains the shutdown better than `failure` does.
        Some(Some(mark)) if mark == reason && !has_gone_back => {
            return Some(DatastoreError::from(replica.rollback()).into());
        }
        None if has_gone_back => {
            tracing::error!(
                "failed to halt the cluster: do not restart its members before you have checked the data"
            );
        }
        _ => {}
    }
    failure
}

/// Calls `halt_if_behind` until it succeeds, and returns its result: the reason of the halt, if the cluster
/// is halted. The outer `None` means that the check gave up.
///
/// Retries for [`PATIENCE`], or without limit if a loss is likely. Missing tables make a loss likely: an
/// older dump may replace them at any time, and only a member that knew the old tables can detect that.
async fn check(
    store: &dyn LogStore,
    evidence: Evidence,
    reason: &str,
    is_loss_likely: bool,
) -> Option<Option<String>> {
    let mut deadline = (!is_loss_likely).then(|| Instant::now() + PATIENCE);
    while deadline.is_none_or(|deadline| Instant::now() < deadline) {
        match timeout(PATIENCE, store.halt_if_behind(evidence, reason.to_owned())).await {
            Ok(Ok(halted)) => return Some(halted),
            Ok(Err(error)) if error.is_missing_tables() => {
                if deadline.take().is_some() {
                    tracing::error!(%error, "the cluster's tables are missing; this member has stopped serving, and will exit once they are restored");
                }
            }
            Ok(Err(error)) if error.severity == Severity::Fatal => return None,
            Ok(Err(_)) | Err(_) => {}
        }
        sleep(RETRY_DELAY).await;
    }
    None
}
