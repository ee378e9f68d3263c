//! Waits for a database that is unreachable at startup.

use crate::DatastoreError;
use oxetcd_datastore::{Severity, StoreError};
use oxetcd_node::FatalError;
use std::time::Duration;

/// The pause between two attempts to call the database.
pub(crate) const RETRY_DELAY: Duration = Duration::from_millis(250);
const ATTEMPTS_PER_WARNING: u64 = 20;

/// Repeats `call` while it fails for a transient reason.
pub(crate) async fn retry<T, F: Future<Output = Result<T, StoreError>>>(
    call: impl Fn() -> F,
) -> Result<T, FatalError> {
    let mut attempts = 0;
    loop {
        match call().await {
            Err(error) if error.severity == Severity::Transient => {
                if attempts % ATTEMPTS_PER_WARNING == 0 {
                    tracing::warn!(%error, "waiting for the database");
                }
                attempts += 1;
                tokio::time::sleep(RETRY_DELAY).await;
            }
            result => return Ok(result.map_err(DatastoreError::Store)?),
        }
    }
}
