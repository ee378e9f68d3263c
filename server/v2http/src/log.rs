//! Proposes v2 requests through the raft log.

use crate::guard;
use oxetcd_api::{etcdserverpb::Request, limits};
use oxetcd_machine::{ApplyError, Response};
use oxetcd_node::{quota, state::Shared, status};
use oxetcd_v2::{Code, Event, V2Error};
use std::sync::Arc;
use tonic::Status;

/// Waits for something as long as a request may take.
///
/// # Errors
/// In the words of this API.
pub(super) async fn in_time<T>(
    member: &Shared,
    what: impl Future<Output = Result<T, Status>>,
) -> Result<T, V2Error> {
    let done = tokio::time::timeout(member.limits().request_timeout, what).await;
    done.unwrap_or_else(|_| Err(status::timeout())).map_err(|error| internal(error.message()))
}

/// Something of the cluster's went wrong, not of the request's.
pub(super) fn internal(cause: &str) -> V2Error {
    V2Error::request(Code::RaftInternal, cause)
}

/// Has the log carry a request, and waits until it is applied here.
///
/// # Errors
/// When the tree refuses it, or it does not get that far.
pub(super) async fn write(member: &Shared, request: Request) -> Result<Arc<Event>, V2Error> {
    guard::all_can_read(member).await.map_err(|why| internal(&why))?;
    if ["PUT", "POST"].contains(&request.method()) {
        has_room(member, &request).await?;
    }
    let proposal = member.propose_v2(request, None).map_err(|error| internal(error.message()))?;
    let answered = async {
        match proposal.0.await {
            Ok(Ok(outcome)) => Ok(outcome),
            Ok(Err(lost)) => Err(status::of_lost(lost)),
            Err(_) => Err(status::stopped()),
        }
    };
    match in_time(member, answered).await? {
        Ok(Response::V2(Some(event))) => Ok(event),
        Ok(_) => Err(internal("received response with no Event/Watcher")),
        Err(ApplyError::V2(error)) => Err(error),
        Err(error) => Err(internal(status::of_apply(&error).message())),
    }
}

/// Whether there is room for what a request writes: in the tree, and on disk, where a change is kept with both values.
async fn has_room(member: &Shared, request: &Request) -> Result<(), V2Error> {
    let adds = (request.path().len() + request.val().len()) as u64;
    if member.machine().v2().lock().bytes() + adds > limits::V2_TREE_BYTES {
        let cause = format!("the keys take more than {} bytes: delete some", limits::V2_TREE_BYTES);
        return Err(internal(&cause));
    }
    quota::check(member, 2 * adds).await.map_err(|error| internal(error.message()))
}
