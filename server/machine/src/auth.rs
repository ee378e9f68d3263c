//! Applies auth requests: users, roles and logins.

use crate::{AuthChange, Response, kind::Request, permissions::Permissions};
use oxetcd_api::etcdserverpb::{AuthStatusResponse, AuthUserAddRequest};
use oxetcd_auth::{AuthError, AuthStore, SimpleTokens, internal::name};
use oxetcd_storage::Step;

/// Checks that the caller may make an auth request.
pub(crate) fn authorize(
    store: &AuthStore,
    request: Request<'_>,
    permissions: &Permissions<'_>,
) -> Result<(), AuthError> {
    let is_allowed_without_root = match request {
        Request::AuthStatus(_) | Request::Authenticate(_) => true,
        // Users may read their own record and their roles.
        Request::AuthUserGet(get) => get.name == permissions.name(),
        Request::AuthRoleGet(get) => store.has_role(permissions.name(), &get.role),
        _ => false,
    };
    if is_allowed_without_root { Ok(()) } else { permissions.admin() }
}

/// Applies an auth request at log index `index`. Its effect on tokens is written to `change`.
pub(crate) fn apply(
    store: &AuthStore,
    step: &Step<'_>,
    request: Request<'_>,
    permissions: &Permissions<'_>,
    index: u64,
    change: &mut Option<AuthChange>,
) -> Result<Response, AuthError> {
    authorize(store, request, permissions)?;
    Ok(match request {
        Request::AuthStatus(_) => {
            let enabled = store.is_enabled();
            let auth_revision = store.revision();
            Response::AuthStatus(AuthStatusResponse { header: None, enabled, auth_revision })
        }
        Request::AuthUserList(_) => Response::Names(store.users()),
        Request::AuthRoleList(_) => Response::Names(store.roles()),
        Request::AuthUserGet(get) => Response::Names(store.roles_of(&get.name)?),
        Request::AuthRoleGet(get) => Response::Permissions(store.permissions_of(&get.role)?),
        Request::Authenticate(login) => {
            store.may_log_in(&login.name)?;
            // As in etcd, the token ends in the index of the previous entry. Every member must derive the
            // same token.
            let token = SimpleTokens::token(&login.simple_token, index.saturating_sub(1));
            *change = Some(AuthChange::Login { user: login.name.clone(), token: token.clone() });
            Response::Login { token, revision: store.revision() }
        }
        _ => {
            *change = alter(store, step, request, index)?;
            Response::Done
        }
    })
}

/// Returns the hash of a user's new password. etcd 3.4 and older log the password instead of its hash, and a
/// new member may replay their entries.
fn password_hash(user: &str, password: &str, hash: &str, index: u64) -> String {
    match hash.is_empty() && !password.is_empty() {
        true => oxetcd_auth::internal::hash_logged(user, &name::to_bytes(password), index),
        false => hash.to_owned(),
    }
}

/// Applies a request that changes users, roles or the enabled flag, and returns its effect on existing
/// logins.
fn alter(
    store: &AuthStore,
    step: &Step<'_>,
    request: Request<'_>,
    index: u64,
) -> Result<Option<AuthChange>, AuthError> {
    match request {
        Request::AuthEnable(_) => store.enable(step)?,
        Request::AuthDisable(_) => return Ok(store.disable(step).then_some(AuthChange::Disabled)),
        Request::AuthUserAdd(add) => {
            let hashed_password = password_hash(&add.name, &add.password, &add.hashed_password, index);
            store.user_add(step, &AuthUserAddRequest { hashed_password, ..add.clone() })?;
        }
        Request::AuthUserDelete(delete) => {
            store.user_delete(step, &delete.name)?;
            return Ok(Some(AuthChange::User(delete.name.clone())));
        }
        Request::AuthUserChangePassword(change) => {
            let hash = password_hash(&change.name, &change.password, &change.hashed_password, index);
            store.change_password(step, &change.name, &hash)?;
            return Ok(Some(AuthChange::User(change.name.clone())));
        }
        Request::AuthUserGrantRole(grant) => store.grant_role(step, &grant.user, &grant.role)?,
        Request::AuthUserRevokeRole(revoke) => store.revoke_role(step, &revoke.name, &revoke.role)?,
        Request::AuthRoleAdd(add) => store.role_add(step, &add.name)?,
        Request::AuthRoleDelete(delete) => store.role_delete(step, &delete.role)?,
        Request::AuthRoleGrantPermission(grant) => {
            store.grant_permission(step, &grant.name, grant.perm.as_ref())?
        }
        Request::AuthRoleRevokePermission(revoke) => {
            store.revoke_permission(step, &revoke.role, &revoke.key, &revoke.range_end)?;
        }
        _ => return Ok(None),
    }
    Ok(Some(AuthChange::Rights))
}
