//! The lock service: [`oxetcd_concurrency::Mutex`] for plain gRPC clients.
//!
//! The lock is the key in the response, held for as long as its lease lives. Unlocking deletes that key,
//! which any client with permission to delete it may do.

use super::local::{LocalKv, failure};
use oxetcd_api::v3lockpb::{LockRequest, LockResponse, UnlockRequest, UnlockResponse};
use oxetcd_concurrency::Mutex;
use tonic::Status;

/// Waits for the lock. If the caller cancels, dropping the future deletes its key from the queue.
pub(super) async fn lock(kv: LocalKv, request: LockRequest) -> Result<LockResponse, Status> {
    let session = kv.session(request.lease).await?;
    let mut mutex = Mutex::new(&session, &request.name);
    mutex.lock().await.map_err(failure)?;
    Ok(LockResponse { header: mutex.header().cloned(), key: mutex.key().cloned().unwrap_or_default() })
}

pub(super) async fn unlock(kv: LocalKv, request: UnlockRequest) -> Result<UnlockResponse, Status> {
    Ok(UnlockResponse { header: kv.delete(request.key).await?.header })
}
