//! The write path: quota, caller, proposal, response.

use crate::{
    Error,
    authz::{AsUser, Authorizer, Context},
    database::Database,
    health::{Redirection, Retries},
    log_client::LogClient,
    observe::spans::Traced,
    space::quota,
};
use oxetcd_api::etcdserverpb::{InternalRaftRequest, ResponseHeader};
use oxetcd_machine::Response;
use oxetcd_metrics::Metrics;
use std::sync::Arc;

/// What a request needs to be proposed on behalf of its caller.
pub(crate) struct WritePath {
    database: Arc<Database>,
    log: Arc<LogClient>,
    authorizer: Arc<Authorizer>,
    redirection: Arc<Redirection>,
    metrics: Arc<Metrics>,
}

impl WritePath {
    pub(crate) fn new(
        database: Arc<Database>,
        log: Arc<LogClient>,
        authorizer: Arc<Authorizer>,
        redirection: Arc<Redirection>,
        metrics: Arc<Metrics>,
    ) -> Self {
        WritePath { database, log, authorizer, redirection, metrics }
    }

    /// Completes a header from the state machine. If it has no revision, it gets the current one.
    pub(super) fn complete_header(&self, header: Option<ResponseHeader>) -> Option<ResponseHeader> {
        let revision = header.map_or(0, |header| header.revision);
        let revision = if revision == 0 { self.database.machine().store().revision() } else { revision };
        Some(ResponseHeader { revision, ..self.log.header() })
    }
}

/// Proposes `entry` on behalf of the caller, and resolves when this member has applied it. Permissions are
/// checked then, so that all members agree. `quota_bytes` is what it adds to the store, by etcd's estimate.
///
/// The entry is built late because it is large, and would otherwise be part of the future.
pub(super) async fn write(
    writes: &WritePath,
    context: &Context,
    quota_bytes: u64,
    span: &mut Traced,
    entry: impl FnOnce() -> InternalRaftRequest,
) -> Result<Response, Error> {
    let WritePath { database, log, authorizer, redirection, metrics } = writes;
    redirection.admit(context.retries).await?;
    quota::check(database, log, metrics, quota_bytes).await?;
    let caller = context.caller(authorizer).await?;
    let mut proposal = log.submit(entry().by(caller))?;
    // A cancelled call frees its memory, but its entry stays in the log. So on cancellation the entry is
    // charged to the account, until it is applied or times out.
    let cancelled = scopeguard::guard((proposal.id, proposal.entry_bytes), |(id, bytes)| {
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
    let (id, _) = scopeguard::ScopeGuard::into_inner(cancelled);
    event("Receive raft result");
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
