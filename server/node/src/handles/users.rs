//! The handle for users and roles.
//!
//! Every request goes through the log, reads too, and is authorized when it is applied. Passwords are hashed
//! or verified here first, so that only hashes are proposed. Revoked tokens are rejected here too.

use super::{
    WritePath,
    write::{entry, response, write},
};
use crate::{
    Error,
    authz::{Authorizer, Context, Login},
    health::Retries,
};
use base64::{Engine, engine::general_purpose::STANDARD};
use oxetcd_api::{
    authpb::{Permission, permission::Type},
    etcdserverpb::{self as pb, InternalAuthenticateRequest, RangeRequest},
    internal::limits,
};
use oxetcd_auth::{AuthError, Caller};
use oxetcd_machine::Response;

/// Authenticates users, and manages users and roles. With auth enabled, management needs the root role; a
/// user may also read its own record and its own roles.
#[derive(Clone, Copy)]
pub struct Users<'a> {
    pub(crate) authorizer: &'a Authorizer,
    pub(crate) writes: &'a WritePath,
}

/// Methods that propose their request unchanged. Each row names the field of the log entry and, if the
/// response has more than a header, the state machine's response and the field that it fills.
macro_rules! proposed {
    ($(#[$doc:meta] $method:ident($request:ident) -> $response:ident, $field:ident $(, $kind:ident => $name:ident)?;)*) => {
        $(#[$doc]
        pub async fn $method(self, context: &Context, request: pb::$request) -> Result<pb::$response, Error> {
            let _applied = self.propose(context, entry!($field: request)).await?;
            $(let Response::$kind($name) = _applied else { return Err(Error::UnexpectedResponse) };)?
            Ok(pb::$response { header: self.writes.complete_header(None) $(, $name)? })
        })*
    };
}

impl Users<'_> {
    proposed! {
        /// Disables auth.
        auth_disable(AuthDisableRequest) -> AuthDisableResponse, auth_disable;
        /// Lists a user's roles.
        user_get(AuthUserGetRequest) -> AuthUserGetResponse, auth_user_get, Names => roles;
        /// Lists the users.
        user_list(AuthUserListRequest) -> AuthUserListResponse, auth_user_list, Names => users;
        /// Deletes a user and invalidates its tokens.
        user_delete(AuthUserDeleteRequest) -> AuthUserDeleteResponse, auth_user_delete;
        /// Revokes a role from a user.
        user_revoke_role(AuthUserRevokeRoleRequest) -> AuthUserRevokeRoleResponse, auth_user_revoke_role;
        /// Lists a role's permissions.
        role_get(AuthRoleGetRequest) -> AuthRoleGetResponse, auth_role_get, Permissions => perm;
        /// Lists the roles.
        role_list(AuthRoleListRequest) -> AuthRoleListResponse, auth_role_list, Names => roles;
        /// Deletes a role.
        role_delete(AuthRoleDeleteRequest) -> AuthRoleDeleteResponse, auth_role_delete;
        /// Revokes a permission from a role.
        role_revoke_permission(AuthRoleRevokePermissionRequest) -> AuthRoleRevokePermissionResponse,
            auth_role_revoke_permission;
    }

    /// Enables auth. A user `root` with the root role must exist.
    pub async fn auth_enable(
        self,
        context: &Context,
        request: pb::AuthEnableRequest,
    ) -> Result<pb::AuthEnableResponse, Error> {
        if !self.authorizer.is_ahead_of_setup_script(context).await? {
            self.propose(context, entry!(auth_enable: request)).await?;
        }
        Ok(pb::AuthEnableResponse { header: self.writes.complete_header(None) })
    }

    /// Grants a role to a user.
    pub async fn user_grant_role(
        self,
        context: &Context,
        request: pb::AuthUserGrantRoleRequest,
    ) -> Result<pb::AuthUserGrantRoleResponse, Error> {
        if !self.authorizer.repeats_root_role(context, &request).await? {
            self.propose(context, entry!(auth_user_grant_role: request)).await?;
        }
        Ok(pb::AuthUserGrantRoleResponse { header: self.writes.complete_header(None) })
    }

    /// Returns whether auth is enabled, and the auth revision.
    pub async fn auth_status(
        self,
        context: &Context,
        request: pb::AuthStatusRequest,
    ) -> Result<pb::AuthStatusResponse, Error> {
        response!(
            self.writes,
            AuthStatus,
            write(self.writes, context, 0, &mut None, entry!(auth_status: request)).await?
        )
    }

    /// Adds a role.
    pub async fn role_add(
        self,
        context: &Context,
        request: pb::AuthRoleAddRequest,
    ) -> Result<pb::AuthRoleAddResponse, Error> {
        check_length("role", &request.name)?;
        self.propose(context, entry!(auth_role_add: request)).await?;
        Ok(pb::AuthRoleAddResponse { header: self.writes.complete_header(None) })
    }

    /// Grants a permission to a role. Fails if the role would keep a right on the same range that the grant
    /// omits.
    pub async fn role_grant_permission(
        self,
        context: &Context,
        request: pb::AuthRoleGrantPermissionRequest,
    ) -> Result<pb::AuthRoleGrantPermissionResponse, Error> {
        // Refused before it is proposed, because members that run etcd would apply the entry.
        if let Some(grant) = request.perm.as_ref().filter(|grant| grant.perm_type != Type::Readwrite as i32) {
            context.read_barrier(self.authorizer).await?;
            if self.authorizer.machine().auth().would_keep_right(&request.name, grant) {
                context.require_admin(self.authorizer).await?;
                return Err(Error::PermissionKept(regrant_advice(&request.name, grant)));
            }
        }
        self.propose(context, entry!(auth_role_grant_permission: request)).await?;
        Ok(pb::AuthRoleGrantPermissionResponse { header: self.writes.complete_header(None) })
    }

    /// Adds a user.
    pub async fn user_add(
        self,
        context: &Context,
        mut request: pb::AuthUserAddRequest,
    ) -> Result<pb::AuthUserAddResponse, Error> {
        check_length("user", &request.name)?;
        if self.authorizer.repeats_root_user(context, &request).await? {
            return Ok(pb::AuthUserAddResponse { header: self.writes.complete_header(None) });
        }
        let password = std::mem::take(&mut request.password);
        if !request.options.is_some_and(|options| options.no_password) {
            request.hashed_password = self.hash(context, password).await?;
        }
        self.propose(context, entry!(auth_user_add: request)).await?;
        Ok(pb::AuthUserAddResponse { header: self.writes.complete_header(None) })
    }

    /// Changes a user's password and invalidates its tokens. Fails for a user that cannot have a password.
    pub async fn user_change_password(
        self,
        context: &Context,
        mut request: pb::AuthUserChangePasswordRequest,
    ) -> Result<pb::AuthUserChangePasswordResponse, Error> {
        // Refused before it is proposed, because members that run etcd would apply the entry.
        context.read_barrier(self.authorizer).await?;
        if self.is_passwordless(&request.name) {
            context.require_admin(self.authorizer).await?;
            return Err(Error::PasswordlessUser);
        }
        if !request.password.is_empty() {
            request.hashed_password = self.hash(context, std::mem::take(&mut request.password)).await?;
        }
        self.propose(context, entry!(auth_user_change_password: request)).await?;
        Ok(pb::AuthUserChangePasswordResponse { header: self.writes.complete_header(None) })
    }

    /// Checks a user's password, and returns a token. The credentials in `context` are ignored.
    pub async fn log_in(
        self,
        context: &Context,
        name: &str,
        password: &str,
    ) -> Result<pb::AuthenticateResponse, Error> {
        // clientv3 logs in before it reopens a stream of renewals. A degraded member therefore redirects a
        // login after the shortest wait, since a longer wait could let a lease expire.
        let anonymous = Context::default().with_retries(context.retries != Retries::Never);
        anonymous.read_barrier(self.authorizer).await?;
        let logins = self.authorizer.logins();
        loop {
            let (hash, verified_at) = self.authorizer.machine().auth().password_of(name)?;
            if !logins.passwords().verify(name, password, hash).await? {
                tracing::warn!("user-name" = name, "invalid authentication was requested");
                return Err(AuthError::Failed.into());
            }
            // Only a verified login counts for its user, or anybody could use up that user's rate.
            if let Some(usage) = &context.usage {
                self.writes.sharing.pace_login(usage, name).await?;
            }
            #[cfg(feature = "failpoints")]
            crate::overload::background::failpoint("afterPasswordCheck").await;
            // The password stays out of the log.
            let login = InternalAuthenticateRequest {
                name: name.to_owned(),
                simple_token: logins.letters(),
                ..Default::default()
            };
            let applied = write(self.writes, &anonymous, 0, &mut None, entry!(authenticate: login)).await?;
            let Response::Login { token, revision } = applied else { return Err(Error::UnexpectedResponse) };
            // If the auth revision has moved, the password may have changed, so it is verified again.
            if revision == verified_at {
                let token = logins.issue(name, token, revision)?;
                return Ok(pb::AuthenticateResponse { header: self.writes.complete_header(None), token });
            }
        }
    }

    /// Whether auth is enabled in this member's state.
    pub fn is_enabled(self) -> bool {
        self.authorizer.machine().auth().is_enabled()
    }

    /// Whether this user was added with `--no-password`, in this member's state.
    pub fn is_passwordless(self, name: &str) -> bool {
        self.authorizer.machine().auth().is_passwordless(name)
    }

    /// Fails unless the caller has the root role or auth is disabled. For operations outside the member.
    pub async fn require_admin(self, context: &Context) -> Result<(), Error> {
        context.require_admin(self.authorizer).await
    }

    /// The authenticated user; `None` for an anonymous caller, and while auth is disabled.
    pub async fn identify(self, context: &Context) -> Result<Option<Caller>, Error> {
        context.caller(self.authorizer).await
    }

    /// The user with this name and password. No token is issued.
    pub async fn identify_by_password(self, name: &str, password: &str) -> Option<Caller> {
        self.authorizer.identify_by_password(name, password).await
    }

    /// Whether `user` has the root role.
    pub fn is_admin(self, user: &Caller) -> bool {
        self.authorizer.machine().auth().may_administer(user).is_ok()
    }

    /// As [`Users::identify`], but rejects anonymous callers and revoked tokens while auth is enabled.
    pub async fn require_user(self, context: &Context) -> Result<Option<Caller>, Error> {
        context.require_user(self.authorizer).await
    }

    /// The login of the caller that `context` has identified as `user`: see [`Context::identified_as`].
    pub fn login(self, context: &Context, user: &Caller) -> Login {
        context.login(self.authorizer, &user.name)
    }

    /// Whether a user of this name exists and lacks the root role, while auth is enabled.
    pub fn is_restricted(self, name: &str) -> bool {
        self.authorizer.machine().auth().may_administer(&Caller::new(name, 0))
            == Err(AuthError::PermissionDenied)
    }

    /// Whether auth is disabled, or a user of this name has the root role.
    pub fn is_unrestricted(self, name: &str) -> bool {
        self.is_admin(&Caller::new(name, 0))
    }

    /// Whether `user` may write `key`.
    pub fn may_write(self, user: &Caller, key: &[u8]) -> bool {
        self.authorizer.machine().auth().may_write(user, key, &[]).is_ok()
    }

    /// Proposes a request on users or roles, unless the caller's token is revoked.
    async fn propose(
        self,
        context: &Context,
        entry: impl FnOnce() -> pb::InternalRaftRequest,
    ) -> Result<Response, Error> {
        context.confirm_token_with_quorum(self.authorizer).await?;
        write(self.writes, context, 0, &mut None, entry).await
    }

    /// Hashes a password, but only for a caller that may set one, because hashing is expensive.
    async fn hash(self, context: &Context, password: String) -> Result<String, Error> {
        context.require_admin(self.authorizer).await?;
        Ok(STANDARD.encode(self.authorizer.logins().passwords().hash_new(password).await?))
    }
}

/// Rejects a name that a snapshot file could not hold as a key.
fn check_length(kind: &'static str, name: &str) -> Result<(), Error> {
    if name.len() > limits::AUTH_NAME_BYTES { Err(Error::NameTooLong(kind)) } else { Ok(()) }
}

// Builds the `etcdctl` commands that replace a role's permission. They are suggested when a grant is refused
// because the role would keep a right that the grant omits.

/// Longer words are not quoted in an error, whose text travels in a header of limited size.
const WORD_BYTES: usize = 256;

/// Tells how to give `role` only the rights of `grant` on its range.
fn regrant_advice(role: &str, grant: &Permission) -> String {
    let commands =
        commands(role, grant).map(|commands| format!(", with the same connection flags: {commands}"));
    format!("revoke it, and then grant again{}", commands.unwrap_or_default())
}

/// Returns the commands, or `None` if the permission cannot be written on a command line.
fn commands(role: &str, grant: &Permission) -> Option<String> {
    let kind = Type::try_from(grant.perm_type).ok()?.as_str_name().to_lowercase();
    let (flag, keys): (_, Vec<&[u8]>) = match (&grant.key[..], &grant.range_end[..]) {
        // etcdctl takes the empty key for the lowest one.
        ([0], []) => ("", vec![b""]),
        ([0], [0]) => (" --prefix", vec![b""]),
        (key, []) => ("", vec![key]),
        (key, [0]) => (" --from-key", vec![key]),
        (key, end) if RangeRequest::prefix(grant.key.clone()).range_end == end => (" --prefix", vec![key]),
        (key, end) => ("", vec![key, end]),
    };
    let looks_like_flag = role.starts_with('-') || keys.iter().any(|key| key.starts_with(b"-"));
    let (before, after) = if looks_like_flag { (format!("{flag} --"), "") } else { (String::new(), flag) };
    let role = shell_word(role.as_bytes())?;
    let keys = keys.into_iter().map(shell_word).collect::<Option<Vec<_>>>()?.join(" ");
    Some(format!(
        "etcdctl role revoke-permission{before} {role} {keys}{after} && \
         etcdctl role grant-permission{before} {role} {kind} {keys}{after}"
    ))
}

fn shell_word(word: &[u8]) -> Option<String> {
    if word.len() > WORD_BYTES || word.contains(&0) {
        return None;
    }
    let is_plain = |byte: &u8| byte.is_ascii_alphanumeric() || b"/._-:".contains(byte);
    Some(match str::from_utf8(word) {
        Ok(text) if !text.is_empty() && word.iter().all(is_plain) => text.to_owned(),
        Ok(text) if !text.contains(char::is_control) => format!("'{}'", text.replace('\'', r"'\''")),
        _ => format!("$'{}'", word.escape_ascii()),
    })
}
