//! `--root-password-file` and `ETCD_ROOT_PASSWORD`: enable auth before the member serves its first client.

use crate::Error;
use oxetcd_api::etcdserverpb::{
    AuthEnableRequest, AuthRoleAddRequest, AuthUserAddRequest, AuthUserChangePasswordRequest,
    AuthUserDeleteRequest, AuthUserGrantRoleRequest,
};
use oxetcd_config::{Config, RootPasswordVariable};
use oxetcd_gotext::text::{decode, only_line};
use oxetcd_node::{Context, Node};
use std::{io, time::Duration};

/// The name of the superuser and of its role.
const ROOT: &str = "root";
/// The longest password that bcrypt takes.
const MAX_PASSWORD_BYTES: usize = 72;
const RETRY_DELAY: Duration = Duration::from_secs(1);

/// The content of the password file or variable.
pub(crate) enum RootPassword {
    Usable(String),
    /// Earlier releases started with this setting, so the error is fatal only if authentication is disabled.
    Malformed(Error),
}

/// The password in the file, or else in the variable, if there is one. `warn` is told of characters that are probably not
/// meant to be in it.
pub(crate) fn read_password(config: &Config, warn: impl FnOnce(&str)) -> Result<Option<RootPassword>, Error> {
    let Some(path) = &config.auth.root_password_file else {
        return Ok(config.auth.root_password.as_ref().map(password_in_variable));
    };
    let error = |source| Error::RootPassword { path: path.to_owned(), source };
    let bytes = oxetcd_gotext::input::Limit::Settings.read_file(path).map_err(error)?;
    let password = match password_in(&bytes) {
        Ok(password) => password,
        Err(source) if was_accepted(&bytes) => return Ok(Some(RootPassword::Malformed(error(source)))),
        Err(source) => return Err(error(source)),
    };
    let is_invisible =
        |c: char| c.is_whitespace() || c.is_control() || matches!(c, '\u{200b}'..='\u{200f}' | '\u{feff}');
    if password.starts_with(is_invisible) || password.ends_with(is_invisible) {
        warn(
            "--root-password-file: the password begins or ends with a space or an invisible character, which is part of it",
        );
    }
    Ok(Some(RootPassword::Usable(password)))
}

fn password_in_variable(variable: &RootPasswordVariable) -> RootPassword {
    match password_in(variable.expose().as_bytes()) {
        // Bytes that are not UTF-8 were replaced when the environment was read. What is left is easy to guess.
        Ok(password) if !password.contains(char::REPLACEMENT_CHARACTER) => RootPassword::Usable(password),
        _ => RootPassword::Malformed(Error::RootPasswordVariable),
    }
}

/// Whether earlier releases, which took all but the final line breaks as the password, started with this
/// file.
fn was_accepted(bytes: &[u8]) -> bool {
    str::from_utf8(bytes)
        .is_ok_and(|text| (1..=MAX_PASSWORD_BYTES).contains(&text.trim_end_matches(['\r', '\n']).len()))
}

fn password_in(bytes: &[u8]) -> io::Result<String> {
    let text = decode(bytes).map_err(io::Error::other)?;
    match only_line(&text) {
        None if text.trim().is_empty() => Err(io::Error::other("the file is empty")),
        None => Err(io::Error::other("the file must hold the password as one line of text")),
        Some(long) if long.len() > MAX_PASSWORD_BYTES => {
            Err(io::Error::other(format!("the password is longer than {MAX_PASSWORD_BYTES} bytes")))
        }
        Some(password) => Ok(password.to_owned()),
    }
}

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
