//! `--root-password-file`: enables auth before the member serves its first client.

use crate::Error;
use oxetcd_api::etcdserverpb::{
    AuthEnableRequest, AuthRoleAddRequest, AuthUserAddRequest, AuthUserChangePasswordRequest,
    AuthUserDeleteRequest, AuthUserGrantRoleRequest,
};
use oxetcd_config::Config;
use oxetcd_node::{Context, Node};
use std::{fs, io, time::Duration};

/// The name of the superuser and of its role.
const ROOT: &str = "root";
/// The longest password that bcrypt takes.
const MAX_PASSWORD_BYTES: usize = 72;
const RETRY_DELAY: Duration = Duration::from_secs(1);

/// The password in the file, without a final line break; `None` without the flag.
pub(crate) fn read_password(config: &Config) -> Result<Option<String>, Error> {
    let Some(path) = config.features.root_password_file() else { return Ok(None) };
    let check = |text: String| match text.trim_end_matches(['\r', '\n']) {
        "" => Err(io::Error::other("the file is empty")),
        long if long.len() > MAX_PASSWORD_BYTES => {
            Err(io::Error::other(format!("the password is longer than {MAX_PASSWORD_BYTES} bytes")))
        }
        password => Ok(Some(password.to_owned())),
    };
    fs::read_to_string(path)
        .and_then(check)
        .map_err(|source| Error::RootPassword { path: path.to_owned(), source })
}

/// Resolves when auth is enabled. All members may try at once: after one has succeeded, the others' requests
/// are refused.
pub(super) async fn enable_users(node: &Node, password: &str) {
    while !node.users().is_enabled() {
        match try_enable(node, password).await {
            Ok(()) => tracing::info!("enabled authentication with --root-password-file"),
            Err(_) if node.users().is_enabled() => {}
            Err(error) => {
                tracing::warn!(%error, "failed to enable authentication with --root-password-file");
                tokio::time::sleep(RETRY_DELAY).await;
            }
        }
    }
}

async fn try_enable(node: &Node, password: &str) -> Result<(), oxetcd_node::Error> {
    let (users, context) = (node.users(), &Context::default());
    if users.is_passwordless(ROOT) {
        // Recreates a passwordless root: changing its password would succeed without effect, and lock the
        // operator out.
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
