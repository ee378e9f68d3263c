//! Checks on every incoming call, whatever its service.
//!
//! A learner that is not a replica rejects most calls: it may be far behind, and clients should use another
//! member. A client may also ask for an error instead of a response from a member that has no leader
//! (`hasleader: true`).

use crate::status;
use http::HeaderMap;
use oxetcd_node::{Context, Error, Node};
use tokio_util::sync::CancellationToken;
use tonic::Status;

/// The header by which a client requires a leader, and its value.
const REQUIRE_LEADER: (&str, &[u8]) = ("hasleader", b"true");
/// The methods that a learner serves. The member itself rejects linearizable ranges.
const LEARNER_METHODS: [&str; 3] =
    ["/etcdserverpb.Maintenance/Status", "/etcdserverpb.KV/Range", "/etcdserverpb.Maintenance/Snapshot"];

/// Rejects a call of the method at `path` if this member cannot serve it now.
pub(crate) fn admit(node: &Node, path: &str, headers: &HeaderMap) -> Result<(), Status> {
    if node.is_plain_learner() && !LEARNER_METHODS.contains(&path) {
        return Err(status::of(Error::NotSupportedForLearner));
    }
    if node.is_leaderless() && requires_leader(headers) {
        return Err(status::of(Error::NoLeader));
    }
    Ok(())
}

pub(super) fn requires_leader(headers: &HeaderMap) -> bool {
    headers.get(REQUIRE_LEADER.0).is_some_and(|value| value.as_bytes() == REQUIRE_LEADER.1)
}

/// Resolves when a long-lived stream must end: at shutdown, when its user is suspended, or after the loss of a
/// leader that `headers` require.
pub(crate) fn end_of_stream(
    node: &Node,
    context: &Context,
    headers: &HeaderMap,
    closing: CancellationToken,
) -> impl Future<Output = Status> + Send + use<> {
    let leader_lost = requires_leader(headers).then(|| node.leader_lost());
    let suspension = node.clients().suspension(context);
    async move {
        let leader_lost = async {
            match leader_lost {
                Some(leader_lost) => leader_lost.await,
                None => std::future::pending().await,
            }
        };
        status::of(tokio::select! {
            () = leader_lost => Error::NoLeader,
            error = suspension => error,
            () = closing.cancelled() => Error::Stopped,
        })
    }
}
