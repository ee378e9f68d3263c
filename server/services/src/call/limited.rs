//! How a call ends that a limit has refused.

use crate::status;
use bytes::Bytes;
use oxetcd_api::etcdserverpb::InternalRaftRequest;
use oxetcd_node::{Error, Node};
use prost::Message;
use std::time::Duration;
use tokio::{sync::Semaphore, time::Instant};
use tonic::Status;

/// A refusal is sent this late, because a client that retries at once would otherwise cause more load when it
/// is refused than when it is served.
const REFUSAL_DELAY: Duration = Duration::from_millis(500);
/// The most refusals that wait at once, which bounds their memory.
static DELAYED: Semaphore = Semaphore::const_new(4096);
/// A larger request is no change of limits, and is not decoded.
const EXEMPT_MAX_BYTES: usize = 16 << 10;

/// Whether the request `message` of the method at `path` is served although its user is over its rate.
pub(crate) fn is_exempt(node: &Node, path: &str, message: &Bytes) -> bool {
    if message.len() > EXEMPT_MAX_BYTES {
        return false;
    }
    let mut write = InternalRaftRequest::default();
    match path {
        // The login may be another user's, such as root's. Once verified, it counts for that user.
        "/etcdserverpb.Auth/Authenticate" => return true,
        "/etcdserverpb.KV/Put" => write.put = Message::decode(message.clone()).ok(),
        "/etcdserverpb.KV/DeleteRange" => write.delete_range = Message::decode(message.clone()).ok(),
        "/etcdserverpb.KV/Txn" => write.txn = Message::decode(message.clone()).ok(),
        _ => {}
    }
    node.clients().is_exempt(&write)
}

/// Waits before a refusal is sent, but not so long that the call's `deadline` hides the reason.
pub(crate) async fn delay_refusal(deadline: Option<Instant>) {
    let Ok(_permit) = DELAYED.try_acquire() else { return };
    let remaining = deadline.map_or(Duration::MAX, |at| at.saturating_duration_since(Instant::now()));
    tokio::time::sleep(REFUSAL_DELAY.min(remaining / 2)).await;
}

/// The status of a failed call of which a limit has refused a part. Locks and elections would otherwise report
/// it without a code, like their other errors.
pub(crate) fn status_of(usage: &oxetcd_node::CallUsage) -> Option<Status> {
    Some(status::of(Error::Limited(Box::new(usage.exceeded_limit()?.clone()))))
}
