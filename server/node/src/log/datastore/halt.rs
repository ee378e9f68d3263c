//! Marks a database that has lost commits. Otherwise a supervisor would restart the member, which would then serve the
//! older state as if nothing were lost.

use crate::{DatastoreError, FatalError, log::Read};
use oxetcd_datastore::{LogStore, Replica, Stop};
use std::time::Duration;
use tokio::time::{sleep, timeout};

/// How long a member that the database has stopped keeps trying, and the pause between attempts.
const PATIENCE: Duration = Duration::from_secs(10);
const RETRY_DELAY: Duration = Duration::from_millis(200);

/// Checks the head once more before the member stops, and halts the cluster after a rollback. Returns why the member stops.
/// Unless the database is the cause of `failure`, this takes at most `limit`.
pub(super) async fn if_rolled_back(
    store: &dyn LogStore,
    replica: &Replica<Read>,
    mut failure: Option<FatalError>,
    limit: Duration,
) -> Option<FatalError> {
    if reason(failure.as_ref()).is_none() {
        // The engine may have noticed first, as a missing row or table.
        let limit = if matches!(failure, Some(FatalError::Datastore(_))) { PATIENCE } else { limit };
        if let Some(head) = retry(limit, || store.head()).await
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
