//! The listener for peers: raft's own paths go to the transport, the rest to plain HTTP.

use super::{Http, PeerCertificates, internal, peer_certificate::Verdict};
use hyper::{Request, Response, body::Incoming};
use oxetcd_node::{
    RestoreAgreement,
    extra::Audience,
    peer_routes::{LEASE_RENEW, RESTORE},
};
use oxetcd_transport::server::{Account, Drained, Handler, Policy, Remote, ResponseFuture, boxed};
use std::sync::Arc;
use tokio::{runtime::Handle, task::JoinSet};

/// Serves other members.
pub(crate) struct PeerHttp {
    pub(crate) http: Arc<Http>,
    pub(crate) certificates: PeerCertificates,
    /// Present if the member can tell a peer that is restored late what the others have agreed on.
    pub(crate) restore: Option<Arc<RestoreAgreement>>,
    /// The runtime for all requests except raft messages, lease renewals and the routes of extras, which must
    /// not queue behind the others.
    pub(crate) workers: Handle,
}

impl Handler for PeerHttp {
    fn handle(
        self: &Arc<Self>,
        request: Request<Incoming>,
        remote: Remote,
        _: Option<Account>,
    ) -> ResponseFuture {
        // Raft's routes need these checks too: one CA often signs the certificates of members and browsers.
        if let Some(response) = self.http.access.load().intercept(&request) {
            return respond(request, response);
        }
        match self.certificates.judge(&self.http.member, &request) {
            Verdict::Admitted => self.route(request, remote),
            Verdict::Refused(refusal) => respond(request, refusal.into_response()),
            Verdict::DependsOnAddress(claim) => {
                let this = self.clone();
                Box::pin(async move {
                    let response = match this.certificates.refusal_by_address(claim, remote).await {
                        Some(refusal) => respond(request, refusal.into_response()),
                        None => this.route(request, remote),
                    };
                    response.await
                })
            }
        }
    }

    fn policy(self: &Arc<Self>) -> Policy {
        Policy::unbudgeted("peer")
    }
}

impl PeerHttp {
    fn route(&self, request: Request<Incoming>, remote: Remote) -> ResponseFuture {
        let path = request.uri().path();
        if path == "/raft" || path.starts_with("/raft/") {
            let peers = self.http.member.cluster().transport().clone();
            return boxed(async move { peers.handle(request).await.map(tonic::body::Body::new) });
        }
        if path == RESTORE
            && let Some(agreement) = &self.restore
        {
            return super::restore::serve(agreement.clone(), request);
        }
        if path == LEASE_RENEW || self.http.route_of(Audience::Peers, path).is_some() {
            return self.http.handle(request, remote, None);
        }
        // Dropping the set cancels the request.
        let mut task = JoinSet::new();
        task.spawn_on(self.http.handle(request, remote, None), &self.workers);
        boxed(async move {
            match task.join_next().await {
                Some(Ok(Ok(response))) => response,
                _ => internal(oxetcd_node::Error::Stopped).into_response(),
            }
        })
    }
}

fn respond(request: Request<Incoming>, response: Response<tonic::body::Body>) -> ResponseFuture {
    Drained::serve(request, |_| boxed(async { response }))
}
