//! Runs the listeners while autopilot waits to bootstrap or join a cluster.

use super::{MemberRuntime, net_limits, sockets::Sockets};
use crate::{
    Error,
    http::{Access, Role, WaitingHttp},
};
use oxetcd_node::{FatalError, PendingMember, PreparedNode, check_auth_tokens};
use oxetcd_transport::server::serve;
use std::sync::Arc;
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;

/// Resolves when the member can open its data, and its addresses are free again.
pub(super) async fn wait_for_cluster(
    node: &mut PreparedNode,
    runtime: &MemberRuntime,
    has_own_engine: bool,
) -> Result<(), Error> {
    while let Some(pending) = node.pending_member() {
        serve_while_waiting(node, pending, runtime, has_own_engine).await?;
    }
    Ok(())
}

async fn serve_while_waiting(
    node: &mut PreparedNode,
    pending: Arc<PendingMember>,
    runtime: &MemberRuntime,
    has_own_engine: bool,
) -> Result<(), Error> {
    // Wrong settings and an address in use fail before the cluster is changed.
    if !has_own_engine {
        oxetcd_datadir::validate_engine(&node.config().member.backend).map_err(FatalError::from)?;
    }
    check_auth_tokens(node.config())?;
    // The client sockets are closed at once, so that clients fail over.
    let Sockets { peer, metrics, .. } = Sockets::bind(node, &runtime.control).await?;
    let mut servers = JoinSet::new();
    let over = CancellationToken::new();
    for (listeners, role) in [(peer, Role::Peer), (metrics, Role::Metrics)] {
        let http =
            Arc::new(WaitingHttp { pending: pending.clone(), access: Access::of(node.config()), role });
        for listener in listeners {
            servers.spawn(serve(listener, http.clone(), net_limits(node.config()), over.clone()));
        }
    }
    let waited = tokio::select! {
        waited = node.wait_for_cluster() => waited,
        Some(Err(panic)) = servers.join_next() => Err(panic.into()),
    };
    over.cancel();
    servers.join_all().await;
    Ok(waited?)
}
