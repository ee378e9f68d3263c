//! Marks a database that has lost commits. Otherwise a supervisor would restart the member, which would then serve the
//! older state as if nothing were lost.

use crate::{DatastoreError, FatalError, log::Read};
use oxetcd_datastore::{Head, LogStore, Replica, Severity, Stop};
use std::time::Duration;
use tokio::time::{Instant, sleep, timeout};

/// How long a member that the database has stopped keeps trying, and the pause between attempts.
const PATIENCE: Duration = Duration::from_secs(10);
const RETRY_DELAY: Duration = Duration::from_millis(200);

/// Checks the head once more before the member stops, and halts the cluster after a rollback. Returns why the member stops.
/// Unless the database is the cause of `failure`, this takes at most `limit`. `stopped` ends a wait for dropped tables.
pub(super) async fn if_rolled_back(
    store: &dyn LogStore,
    replica: &Replica<Read>,
    mut failure: Option<FatalError>,
    limit: Duration,
    stopped: impl Future<Output = ()>,
) -> Option<FatalError> {
    if reason(failure.as_ref()).is_none() {
        // The engine may have noticed first, as a missing row or table.
        let head = match failure {
            Some(FatalError::Datastore(_)) => tokio::select! {
                head = wait_for_head(store) => head,
                () = async { stopped.await; sleep(limit).await } => None,
            },
            _ => retry(limit, || store.head()).await,
        };
        if let Some(head) = head
            && let Some(stop @ Stop::RolledBack { .. }) = replica.verify(&head)
        {
            failure = Some(DatastoreError::from(stop).into());
        }
    }
    if let Some(reason) = reason(failure.as_ref())
        && retry(PATIENCE, || store.set_halted(Some(reason.clone()))).await.is_none()
    {
        tracing::error!(
            "failed to halt the cluster: do not restart its members before you have checked the data"
        );
    }
    failure
}

/// Tries for [`PATIENCE`]. Once the tables were found missing, it tries without limit: an older dump may replace them at
/// any time, and only a member that knew the old ones can tell.
async fn wait_for_head(store: &dyn LogStore) -> Option<Head> {
    let mut deadline = Some(Instant::now() + PATIENCE);
    while deadline.is_none_or(|deadline| Instant::now() < deadline) {
        match timeout(PATIENCE, store.head()).await {
            Ok(Ok(head)) => return Some(head),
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

fn reason(failure: Option<&FatalError>) -> Option<String> {
    match failure? {
        FatalError::Datastore(
            error @ (DatastoreError::Protocol(Stop::RolledBack { .. })
            | DatastoreError::Records(oxetcd_storage_cached::Error::WentBack { .. })),
        ) => Some(error.to_string()),
        _ => None,
    }
}

async fn retry<T, E, F: Future<Output = Result<T, E>>>(limit: Duration, call: impl Fn() -> F) -> Option<T> {
    let attempts = async {
        loop {
            if let Ok(result) = call().await {
                return result;
            }
            sleep(RETRY_DELAY).await;
        }
    };
    timeout(limit, attempts).await.ok()
}
