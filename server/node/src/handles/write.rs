//! The write path: limits, permissions, quota, proposal, response.

use crate::{
    Error, ErrorKind,
    authz::{AsUser, Authorizer, Context},
    database::Database,
    health::{Redirection, Retries},
    log_client::LogClient,
    observe::spans::Traced,
    overload::Admission,
    sharing::Sharing,
    space::quota,
};
use oxetcd_api::etcdserverpb::{InternalRaftRequest, ResponseHeader};
use oxetcd_machine::Response;
use oxetcd_metrics::{Metrics, Refused};
use prost::Message;
use std::sync::Arc;

/// What a request needs to be proposed on behalf of its caller.
pub(crate) struct WritePath {
    database: Arc<Database>,
    log: Arc<LogClient>,
    authorizer: Arc<Authorizer>,
    redirection: Arc<Redirection>,
    admission: Arc<Admission>,
    pub(super) sharing: Arc<Sharing>,
    metrics: Arc<Metrics>,
}

impl WritePath {
    pub(crate) fn new(
        database: Arc<Database>,
        log: Arc<LogClient>,
        authorizer: Arc<Authorizer>,
        redirection: Arc<Redirection>,
        admission: Arc<Admission>,
        sharing: Arc<Sharing>,
        metrics: Arc<Metrics>,
    ) -> Self {
        WritePath { database, log, authorizer, redirection, admission, sharing, metrics }
    }

    /// Completes a header from the state machine. If it has no revision, it gets the current one.
    pub(super) fn complete_header(&self, header: Option<ResponseHeader>) -> Option<ResponseHeader> {
        let revision = header.map_or(0, |header| header.revision);
        let revision = if revision == 0 { self.database.machine().store().revision() } else { revision };
        Some(ResponseHeader { revision, ..self.log.header() })
    }
}

/// Proposes `entry` on behalf of the caller, and resolves when this member has applied it. `quota_bytes` is what
/// it adds to the store, by etcd's estimate.
///
/// The order of the checks matters. A write that will be denied still counts against its user's rate. A write
/// that is denied or limited raises no alarm.
///
/// The entry is built late and boxed because it is large, and would otherwise be part of the future.
pub(super) async fn write(
    writes: &WritePath,
    context: &Context,
    quota_bytes: u64,
    span: &mut Traced,
    entry: impl FnOnce() -> InternalRaftRequest,
) -> Result<Response, Error> {
    let WritePath { database, log, authorizer, redirection, admission, sharing, metrics } = writes;
    redirection.admit(context.retries).await?;
    let usage = context.usage.as_deref();
    let (mut proposal, claim) = {
        let entry = Box::new(entry());
        // An oversized entry is refused below. Charging it would starve a client that then splits its batch.
        let is_oversized = || entry.encoded_len() > log.limits().max_request_bytes;
        if let Some(usage) = usage.filter(|_| sharing.has_limits() && !is_oversized()) {
            sharing.pace_write(usage, &entry).await?;
        }
        admission.wait_for_watchers(&entry, context.client).await;
        let caller = context.authorize_write(authorizer, &entry).await?;
        let is_root =
            || caller.as_ref().is_some_and(|it| database.machine().auth().may_administer(it).is_ok());
        // No room in a limit would help an oversized entry, so its client must learn of the size first.
        if sharing.has_limits() && is_oversized() {
            metrics.queues.refuse(Refused::Size);
            return Err(Error::RequestTooLarge);
        }
        let claim = sharing.claim(usage, &entry, is_root)?;
        quota::check(database, log, metrics, quota_bytes).await?;
        (log.submit((*entry).by(caller))?, claim)
    };
    if let Some(usage) = usage {
        usage.proposed(quota_bytes);
    }
    // A cancelled call frees its memory, but its entry stays in the log. So on cancellation the entry is
    // charged to the account, until it is applied or times out.
    let cancelled = std::mem::DropGuard::new((proposal.id, proposal.entry_bytes), |(id, bytes)| {
        if let Some(account) = &context.account {
            log.waiters().keep(id, account.charge(bytes));
        }
    });
    let mut event = |name| {
        if let Some(span) = span {
            span.event(name);
        }
    };
    event("Send raft proposal");
    let response = loop {
        match redirection.interrupt(context.retries, &mut proposal).await {
            Ok(response) => break response,
            Err(error) if log.waiters().withdraw(proposal.id) => break Err(error),
            // The proposal has been sent, so the client's retry could apply it twice. The call keeps waiting,
            // and tries again to withdraw the proposal, which may return to the queue.
            Err(_) => {}
        }
    };
    let (id, _) = std::mem::DropGuard::dismiss(cancelled);
    event("Receive raft result");
    if let Some(claim) =
        claim.filter(|_| !response.as_ref().is_err_and(|error| error.kind() == ErrorKind::Unavailable))
    {
        claim.settle();
    }
    if let (Some(usage), Ok(Response::LeaseGrant(granted))) = (usage, &response) {
        sharing.granted(usage, granted.id);
    }
    if let (Some(seen), Ok(response)) = (context.seen(), &response) {
        seen.note_response(response);
    }
    match response {
        Err(_) if context.retries != Retries::Never && log.waiters().was_withdrawn(id) => {
            Err(Error::Withdrawn)
        }
        response => response,
    }
}

/// A closure that builds the log entry with `$request` in `$field`.
macro_rules! entry {
    ($field:ident: $request:expr) => {
        move || oxetcd_api::etcdserverpb::InternalRaftRequest { $field: Some($request), ..Default::default() }
    };
}

/// The message in the variant `$kind` of the state machine's response, with a complete header.
macro_rules! response {
    ($writes:expr, $kind:ident, $response:expr) => {
        match $response {
            oxetcd_machine::Response::$kind(mut response) => {
                response.header = $writes.complete_header(response.header);
                Ok(response)
            }
            _ => Err($crate::Error::UnexpectedResponse),
        }
    };
}

pub(super) use {entry, response};
