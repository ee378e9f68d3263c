//! Checks on every incoming call, whatever its service.
//!
//! A learner rejects most calls: it may be far behind, and clients should use another member. A client may also ask for
//! an error instead of a response from a member that has no leader (`hasleader: true`).

use http::HeaderMap;
use oxetcd_node::{state::Shared, status};
use std::future::Future;
use tonic::Status;

/// The header by which a client insists on a leader, and its value.
const REQUIRE_LEADER: (&str, &[u8]) = ("hasleader", b"true");
/// What a learner offers. Of ranges only the serializable ones: see [`serves_linearizable`].
const OF_LEARNERS: [&str; 3] =
    ["/etcdserverpb.Maintenance/Status", "/etcdserverpb.KV/Range", "/etcdserverpb.Maintenance/Snapshot"];

/// Lets a call of the method at `path` in.
///
/// # Errors
/// When this member does not offer it now.
pub(crate) fn admit(member: &Shared, path: &str, headers: &HeaderMap) -> Result<(), Status> {
    if member.is_learner() && !OF_LEARNERS.contains(&path) {
        return Err(status::not_supported_for_learner());
    }
    if requires_leader(headers) && member.progress().leader == 0 {
        return Err(status::no_leader());
    }
    Ok(())
}

/// Whether the client insists on a leader.
pub(crate) fn requires_leader(headers: &HeaderMap) -> bool {
    headers.get(REQUIRE_LEADER.0).is_some_and(|value| value.as_bytes() == REQUIRE_LEADER.1)
}

/// Lets a linearizable range in.
///
/// # Errors
/// When this member is a learner.
pub(crate) fn serves_linearizable(member: &Shared) -> Result<(), Status> {
    if member.is_learner() { Err(status::not_supported_for_learner()) } else { Ok(()) }
}

/// Resolves when a stream that the client has opened with `headers` has to end though neither side wants to.
/// `stopping` resolves when the member stops.
pub(crate) fn end_of_stream<S: Future<Output = ()> + Send>(
    member: &Shared,
    headers: &HeaderMap,
    stopping: S,
) -> impl Future<Output = Status> + Send + use<S> {
    let no_leader = requires_leader(headers).then(|| member.leadership().given_up());
    async move {
        let no_leader = async {
            match no_leader {
                Some(given_up) => given_up.await,
                None => std::future::pending().await,
            }
        };
        tokio::select! {
            () = no_leader => status::no_leader(),
            () = stopping => status::stopped(),
        }
    }
}
