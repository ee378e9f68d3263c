//! `--root-password-file` and `ETCD_ROOT_PASSWORD`: enable auth before the member serves its first client.

use oxetcd_api::etcdserverpb::{
    AuthEnableRequest, AuthRoleAddRequest, AuthUserAddRequest, AuthUserChangePasswordRequest,
    AuthUserDeleteRequest, AuthUserGrantRoleRequest,
};
use oxetcd_node::{Context, Node};
use std::time::Duration;

/// The name of the superuser and of its role.
const ROOT: &str = "root";
const RETRY_DELAY: Duration = Duration::from_secs(1);

/// Resolves when auth is enabled. All members may try at once: after one has succeeded, the others' requests
/// are refused.
pub(super) async fn enable_users(node: &Node, password: &str) {
    while !node.users().is_enabled() {
        match try_enable(node, password).await {
            Ok(()) => tracing::info!("enabled authentication with the given root password"),
            Err(_) if node.users().is_enabled() => {}
            Err(error) => {
                tracing::warn!(%error, "failed to enable authentication with the given root password");
                tokio::time::sleep(RETRY_DELAY).await;
            }
        }
    }
}

async fn try_enable(node: &Node, password: &str) -> Result<(), oxetcd_node::Error> {
    let users = node.users();
    let context = &Context::default();
    if users.is_passwordless(ROOT) {
        // Recreates a passwordless root: it cannot get a password.
        users.user_delete(context, AuthUserDeleteRequest { name: ROOT.into() }).await?;
    }
    let add = AuthUserAddRequest { name: ROOT.into(), password: password.into(), ..Default::default() };
    if users.user_add(context, add).await.is_err() {
        // Overwrites the password: while auth was disabled, anybody could have added root.
        let change = AuthUserChangePasswordRequest {
            name: ROOT.into(),
            password: password.into(),
            ..Default::default()
        };
        users.user_change_password(context, change).await?;
    }
    // An error is ignored: the role may exist already, and the grant works without it.
    let _ = users.role_add(context, AuthRoleAddRequest { name: ROOT.into() }).await;
    users.user_grant_role(context, AuthUserGrantRoleRequest { user: ROOT.into(), role: ROOT.into() }).await?;
    users.auth_enable(context, AuthEnableRequest {}).await.map(drop)
}
