//! Checks for lost commits when a member stops for another reason, and if there are any, marks the cluster as
//! halted in the database. Otherwise a supervisor would restart the member, which would then serve the older
//! state as if nothing were lost.

use crate::{DatastoreError, FatalError, log::Read};
use oxetcd_datastore::{Evidence, LogStore, Replica, Severity, Stop};
use oxetcd_storage_cached::Error as EngineError;
use std::time::Duration;
use tokio::time::{Instant, sleep, timeout};

/// How long a stopping member retries the rollback check, and the pause between attempts.
const PATIENCE: Duration = Duration::from_secs(10);
const RETRY_DELAY: Duration = Duration::from_millis(200);

/// Checks the log once more before the member stops, and halts the cluster after a rollback. Returns why the
/// member stops. This takes at most `limit`, unless the database is the cause of `failure`: then `limit`
/// counts from when `stopped` resolves.
pub(super) async fn if_rolled_back(
    store: &dyn LogStore,
    replica: &Replica<Read>,
    failure: Option<FatalError>,
    limit: Duration,
    stopped: impl Future<Output = ()>,
) -> Option<FatalError> {
    let (mut evidence, mut reason) = (replica.evidence(), replica.rollback().to_string());
    let mut has_gone_back = false;
    match &failure {
        // The database already records the halt.
        Some(FatalError::Datastore(
            DatastoreError::Halted(_) | DatastoreError::Protocol(Stop::RolledBack { .. }),
        )) => {
            return failure;
        }
        Some(FatalError::Datastore(DatastoreError::Records(error @ EngineError::WentBack { known, .. }))) => {
            (evidence.index, reason, has_gone_back) = (*known, error.to_string(), true);
        }
        _ => {}
    }
    let given_up = async {
        if matches!(failure, Some(FatalError::Datastore(_))) {
            stopped.await;
        }
        sleep(limit).await;
    };
    let checked = tokio::select! {
        checked = check(store, evidence, &reason, has_gone_back) => checked,
        () = given_up => None,
    };
    match checked {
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

/// Calls `halt_if_behind` until it succeeds; `None` if it gives up. Retries for [`PATIENCE`], or without
/// limit if a loss is likely. Missing tables make a loss likely: an older dump may replace them at any time,
/// and only a member that knew the old tables can detect that.
async fn check(
    store: &dyn LogStore,
    evidence: Evidence,
    reason: &str,
    is_likely: bool,
) -> Option<Option<String>> {
    let mut deadline = (!is_likely).then(|| Instant::now() + PATIENCE);
    while deadline.is_none_or(|deadline| Instant::now() < deadline) {
        match timeout(PATIENCE, store.halt_if_behind(evidence, reason.to_owned())).await {
            Ok(Ok(halted)) => return Some(halted),
            Ok(Err(error)) if error.is_missing_tables() => {
                if deadline.take().is_some() {
                    tracing::error!(%error, "this member has stopped serving, and exits when the tables are back");
                }
            }
            Ok(Err(error)) if error.severity == Severity::Fatal => return None,
            Ok(Err(_)) | Err(_) => {}
        }
        sleep(RETRY_DELAY).await;
    }
    None
}
