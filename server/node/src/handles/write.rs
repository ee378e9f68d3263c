//! The write path: quota, caller, turn, proposal, response.

use super::cost::Cost;
use crate::{
    Error,
    authz::{AsUser, Context},
    observe::spans::Traced,
    overload::{Client, is_vital},
    shared::Shared,
    space::quota,
};
use oxetcd_api::etcdserverpb::InternalRaftRequest;
use oxetcd_machine::Response;
use std::time::Duration;

/// The longest that a [vital](is_vital) request waits for its turn, unless it is large. It goes ahead then.
const VITAL_PATIENCE: Duration = Duration::from_millis(100);

/// Proposes `entry` on behalf of the caller, and resolves when this member has applied it. Permissions are checked
/// then, so that all members agree.
///
/// The entry is built late because it is large, and would otherwise be part of the future.
pub(super) async fn write(
    shared: &Shared,
    context: &Context,
    cost: Cost,
    span: &mut Traced,
    entry: impl FnOnce() -> InternalRaftRequest,
) -> Result<Response, Error> {
    let bytes = cost.quota_bytes + cost.work_bytes as u64;
    quota::check(shared, cost.quota_bytes).await?;
    let caller = context.caller(shared).await?;
    let client = Client::new(caller.as_ref(), context.client);
    let id = client.id();
    let ticket = shared.admission().begin_write(id, bytes);
    let proposal = if ticket.is_queued() {
        let entry = Box::new(entry());
        let patience = if is_vital(&entry) && !cost.is_large() {
            VITAL_PATIENCE
        } else {
            shared.limits().request_timeout
        };
        if Box::pin(tokio::time::timeout(patience, ticket.admitted(client))).await.is_err()
            && !is_vital(&entry)
        {
            return Err(if shared.progress().leader != 0 { Error::TooManyRequests } else { Error::Timeout });
        }
        // Again, because users may have changed during the wait.
        let caller = Box::pin(context.caller(shared)).await?;
        shared.submit_for(&mut (*entry).by(caller), Some(id))?
    } else {
        shared.submit_for(&mut entry().by(caller), Some(id))?
    };
    let mut event = |name| span.iter_mut().for_each(|span| span.event(name));
    event("Send raft proposal");
    let response = proposal.await;
    if response.is_ok() {
        ticket.applied();
    }
    event("Receive raft result");
    response
}

/// A closure that builds the log entry with `$request` in `$field`.
macro_rules! entry {
    ($field:ident: $request:expr) => {
        move || oxetcd_api::etcdserverpb::InternalRaftRequest { $field: Some($request), ..Default::default() }
    };
}

/// The message in the variant `$kind` of the state machine's response, with a complete header.
macro_rules! response {
    ($shared:expr, $kind:ident, $response:expr) => {
        match $response {
            oxetcd_machine::Response::$kind(mut response) => {
                response.header = $shared.complete_header(response.header);
                Ok(response)
            }
            _ => Err($crate::Error::UnexpectedResponse),
        }
    };
}

pub(super) use {entry, response};
