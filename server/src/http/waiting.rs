//! All routes of a process that waits for its peers before it can run as a member. It is alive, but not ready.

use super::{Access, EXPOSITION, PeerCertificates, Role, Text, peer_certificate::Verdict, restore};
use http::{HeaderMap, StatusCode};
use hyper::{Request, body::Incoming};
use oxetcd_metrics::Metrics;
use oxetcd_node::{RestoreAgreement, peer_routes::RESTORE};
use oxetcd_transport::server::{Account, Drained, Handler, Policy, Remote, ResponseFuture, boxed};
use std::sync::Arc;

/// Answers a peer's request by its path and headers.
type AnswerPeer = dyn Fn(&str, &HeaderMap) -> Text + Send + Sync;

/// What the process waits for.
#[derive(Clone)]
pub(crate) enum Wait {
    /// An extra has yet to bootstrap or join a cluster.
    #[cfg_attr(not(feature = "extras"), allow(dead_code, reason = "only some extras wait"))]
    Cluster { answer_peer: Arc<AnswerPeer>, reason: Arc<dyn Fn() -> String + Send + Sync> },
    /// The restored members have yet to agree on their revision.
    Restore(Arc<RestoreAgreement>),
}

/// Serves the peer or metrics listeners during a [`Wait`].
pub(crate) struct WaitingHttp {
    pub(crate) wait: Wait,
    pub(crate) metrics: Arc<Metrics>,
    pub(crate) access: Access,
    pub(crate) certificates: PeerCertificates,
    pub(crate) role: Role,
}

impl WaitingHttp {
    /// Takes a vote on the restored revision, unless the caller's certificate is a client's.
    fn vote(
        self: Arc<Self>,
        agreement: Arc<RestoreAgreement>,
        request: Request<Incoming>,
        remote: Remote,
    ) -> ResponseFuture {
        let verdict = self.certificates.judge(&*agreement, &request);
        Box::pin(async move {
            let refusal = match verdict {
                Verdict::Admitted => None,
                Verdict::Refused(refusal) => Some(refusal),
                Verdict::DependsOnAddress(claim) => self.certificates.refusal_by_address(claim, remote).await,
            };
            let response = match refusal {
                Some(refusal) => Drained::serve(request, |_| boxed(async { refusal.into_response() })),
                None => restore::serve(agreement, request),
            };
            response.await
        })
    }

    fn route<B>(&self, request: &Request<B>) -> Text {
        let unavailable = |reason: String| Text::error(StatusCode::SERVICE_UNAVAILABLE, reason);
        match (self.role, request.uri().path(), &self.wait) {
            (Role::Metrics, "/livez", _) => Text::ok("ok\n"),
            (Role::Metrics, "/metrics", _) => Text::ok(self.metrics.render()).with_type(EXPOSITION),
            (_, _, Wait::Restore(_)) => {
                unavailable("waiting for a majority of the restored members".to_owned())
            }
            (Role::Peer, path, Wait::Cluster { answer_peer, .. }) => answer_peer(path, request.headers()),
            (_, _, Wait::Cluster { reason, .. }) => unavailable(reason()),
        }
    }
}

impl Handler for WaitingHttp {
    fn handle(
        self: &Arc<Self>,
        request: Request<Incoming>,
        remote: Remote,
        _: Option<Account>,
    ) -> ResponseFuture {
        let response = match (self.access.intercept(&request), &self.wait) {
            (Some(intercepted), _) => intercepted,
            (None, Wait::Restore(agreement))
                if self.role == Role::Peer && request.uri().path() == RESTORE =>
            {
                return self.clone().vote(agreement.clone(), request, remote);
            }
            (None, _) => self.route(&request).into_response(),
        };
        Drained::serve(request, |_| boxed(async { response }))
    }

    fn policy(self: &Arc<Self>) -> Policy {
        Policy::unbudgeted(if self.role == Role::Peer { "peer" } else { "client" })
    }
}
