//! Runs the peer and metrics listeners while the process waits for its peers, before it can run as a member.

use crate::{
    Error,
    http::{Access, PeerCertificates, Role, Wait, WaitingHttp},
    runtime::MemberRuntime,
    sockets::{Sockets, net_limits},
};
use oxetcd_node::{FatalError, OpenedNode, PreparedNode, check_auth_tokens};
use oxetcd_transport::server::serve;
use std::sync::Arc;
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;

/// Serves `wait` until an extra has `found` this member's cluster. Its addresses are free again afterwards.
#[cfg_attr(not(feature = "extras"), allow(dead_code, reason = "only some extras wait"))]
pub(crate) async fn wait_for_cluster<T>(
    node: &PreparedNode,
    runtime: &MemberRuntime,
    has_own_engine: bool,
    wait: &Wait,
    found: impl Future<Output = Result<T, FatalError>>,
) -> Result<T, Error> {
    // Wrong settings and an address in use fail before the cluster is changed.
    if !has_own_engine {
        oxetcd_datadir::validate_engine(&node.config().member.backend).map_err(FatalError::from)?;
    }
    check_auth_tokens(node.config())?;
    let sockets = Sockets::bind(node, &runtime.control).await?;
    Ok(Listeners::start(node, sockets, wait).during(found).await?)
}

/// Lets a restored member agree with its peers on their revision, if it must. Returns it with fresh sockets.
pub(crate) async fn agree_on_revision(
    node: OpenedNode,
    sockets: Sockets,
    runtime: &MemberRuntime,
) -> Result<(OpenedNode, Sockets), Error> {
    let agreement = match node.restore_agreement() {
        Some(agreement) if node.must_agree_on_revision() => agreement,
        _ => return Ok((node, sockets)),
    };
    let listeners = Listeners::start(node.prepared(), sockets, &Wait::Restore(agreement));
    let node = listeners.during(node.agree_on_revision()).await?;
    let sockets = Sockets::bind(node.prepared(), &runtime.control).await?;
    Ok((node, sockets))
}

/// The listeners of a waiting process.
struct Listeners {
    servers: JoinSet<()>,
    closing: CancellationToken,
}

impl Listeners {
    /// Serves the peer and metrics sockets. The client sockets are closed at once, so that clients fail over.
    fn start(node: &PreparedNode, sockets: Sockets, wait: &Wait) -> Listeners {
        let mut servers = JoinSet::new();
        let closing = CancellationToken::new();
        for (listeners, role) in [(sockets.peer, Role::Peer), (sockets.metrics, Role::Metrics)] {
            let access = Access::of(node.config());
            let certificates = PeerCertificates::of(node.config());
            let http = Arc::new(WaitingHttp {
                wait: wait.clone(),
                metrics: node.metrics().clone(),
                access,
                certificates,
                role,
            });
            for listener in listeners {
                servers.spawn(serve(listener, http.clone(), net_limits(node.config()), closing.clone()));
            }
        }
        Listeners { servers, closing }
    }

    /// Serves until `wait` ends, and then closes the sockets.
    async fn during<T>(mut self, wait: impl Future<Output = Result<T, FatalError>>) -> Result<T, FatalError> {
        let waited = tokio::select! {
            waited = wait => waited,
            Some(Err(panic)) = self.servers.join_next() => Err(panic.into()),
        };
        self.closing.cancel();
        self.servers.join_all().await;
        waited
    }
}
