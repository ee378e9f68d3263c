//! Authentication and authorization of v2 requests.
//!
//! Until v3 auth is enabled, any client can create a v2 root. So while v3 auth is on, v2 permissions
//! suffice only for reading v2 keys and users. Membership and disk space are shared with v3 and need v3
//! permissions as well. A v3 administrator may do everything; otherwise a v2 root created by someone else
//! could lock them out of data that fills their quota.

use super::{
    model::{GUEST, ROOT, User},
    store::Store,
};
use base64::{Engine, engine::general_purpose::STANDARD};
use http::{HeaderMap, Method, header};
use oxetcd_node::{Context, Credentials, Node};
use oxetcd_tls::Identity;
use std::sync::Arc;

/// The method and credentials of a request.
#[derive(Clone, Debug)]
pub(crate) struct Caller {
    method: Method,
    authorization: Option<String>,
    common_name: Option<String>,
    /// Its v3 token or certificate.
    v3: Credentials,
}

/// The v3 permission that a request needs while v3 auth is on.
#[derive(Clone, Copy, PartialEq, Eq)]
enum V3Need<'a> {
    Nothing,
    User,
    /// Write permission on the v3 key of this name.
    Write(&'a str),
    Admin,
}

impl Caller {
    /// The sender of `request`.
    pub(crate) fn of<B>(request: &http::Request<B>) -> Caller {
        let identity = request.extensions().get::<Arc<Identity>>();
        Caller {
            method: request.method().clone(),
            authorization: authorization(request.headers()),
            common_name: identity.and_then(|identity| identity.common_name.clone()),
            v3: Credentials::from_request(request),
        }
    }

    /// Records an authenticated user for the audit log.
    fn note(&self, user: &str) {
        if let Some(slot) = &self.v3.seen {
            slot.note(user);
        }
    }

    fn writes(&self) -> bool {
        self.method != Method::GET && self.method != Method::HEAD
    }

    /// Whether the request is allowed on `key`; with `recursive`, on its whole subtree.
    pub(crate) async fn may_use_key(&self, member: &Node, key: &str, recursive: bool) -> bool {
        let need = if self.writes() { V3Need::Write(key) } else { V3Need::Nothing };
        self.is_admitted(member, self.has_v2_permission(member, key, recursive).await, need).await
    }

    /// Whether the request is allowed on the members.
    pub(crate) async fn may_use_members(&self, member: &Node) -> bool {
        match self.writes() {
            true => self.is_admitted(member, self.is_v2_root(member).await, V3Need::Admin).await,
            false => self.is_admitted(member, true, V3Need::User).await,
        }
    }

    /// Whether the request is allowed on v2's users and roles, or with `is_public` on what any v2 client may
    /// read.
    pub(crate) async fn may_use_auth(&self, member: &Node, is_public: bool) -> bool {
        let by_v2 = is_public && !self.writes() || self.is_v2_root(member).await;
        self.is_admitted(member, by_v2, if self.writes() { V3Need::Admin } else { V3Need::Nothing }).await
    }

    /// Combines the verdict of v2's rules with v3's.
    async fn is_admitted(&self, member: &Node, by_v2: bool, need: V3Need<'_>) -> bool {
        if !member.users().is_enabled() {
            return by_v2;
        }
        // While v2 auth is disabled its rules admit every caller, so they do not count.
        let by_v2 = by_v2 && Store(member).is_enabled();
        if by_v2 && need == V3Need::Nothing {
            return true;
        }
        let users = member.users();
        let (user, is_admin) = match self.authorization.as_deref().and_then(basic) {
            Some((name, password)) => {
                let user = users.identify_by_password(&name, &password).await;
                let is_admin = user.as_ref().is_some_and(|user| users.is_admin(user));
                (user, is_admin)
            }
            None => {
                let context = Context::new(self.v3.clone());
                let user = users.require_user(&context).await.ok().flatten();
                // Unlike `is_admin`, this rejects a revoked JWT.
                let is_admin = user.is_some() && users.require_admin(&context).await.is_ok();
                (user, is_admin)
            }
        };
        let Some(user) = user else { return false };
        self.note(&user.name);
        is_admin
            || by_v2
                && match need {
                    V3Need::Nothing | V3Need::User => true,
                    V3Need::Write(key) => users.may_write(&user, key.as_bytes()),
                    V3Need::Admin => false,
                }
    }

    async fn has_v2_permission(&self, member: &Node, key: &str, recursive: bool) -> bool {
        let store = Store(member);
        if !store.is_enabled() {
            return true;
        }
        let user = match (&self.authorization, &self.common_name) {
            (Some(_), _) => match self.user(&store).await {
                Some(user) => Some(user),
                None => return false,
            },
            (None, Some(name)) => store.user(name).ok().inspect(|_| self.note(name)),
            (None, None) => None,
        };
        match user {
            Some(user) => {
                let mut roles = user.roles.iter().flatten().filter_map(|role| store.role(role).ok());
                roles.any(|role| role.may(key, recursive, self.writes()))
            }
            // As in etcd, `recursive` is ignored for guests.
            None => store.role(GUEST).is_ok_and(|role| role.may(key, false, self.writes())),
        }
    }

    async fn is_v2_root(&self, member: &Node) -> bool {
        let store = Store(member);
        if !store.is_enabled() {
            return true;
        }
        let user = match (&self.authorization, &self.common_name) {
            (None, Some(name)) => store.user(name).ok().inspect(|_| self.note(name)),
            _ => self.user(&store).await,
        };
        user.is_some_and(|user| user.roles.iter().flatten().any(|role| role == ROOT))
    }

    /// The user whose name and password the request has.
    async fn user(&self, store: &Store<'_>) -> Option<User> {
        let (name, password) = basic(self.authorization.as_deref()?)?;
        let user = store.user(&name).ok()?;
        let hash = user.password.clone().into_bytes();
        let right = store.0.v2().verify_password(&name, &password, hash).await;
        right.unwrap_or(false).then_some(user).inspect(|_| self.note(&name))
    }
}

fn authorization(headers: &HeaderMap) -> Option<String> {
    let given = headers.get(header::AUTHORIZATION)?;
    // A header that is not text counts as an invalid password, not as a missing one.
    Some(given.to_str().unwrap_or("?").to_owned()).filter(|given| !given.is_empty())
}

/// Name and password of HTTP's basic authentication.
fn basic(authorization: &str) -> Option<(String, String)> {
    let (scheme, encoded) = authorization.split_once(' ')?;
    if !scheme.eq_ignore_ascii_case("basic") {
        return None;
    }
    let decoded = String::from_utf8(STANDARD.decode(encoded).ok()?).ok()?;
    let (name, password) = decoded.split_once(':')?;
    Some((name.to_owned(), password.to_owned()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_and_passwords_are_read() {
        assert_eq!(basic("Basic cm9vdDphOmI="), Some(("root".into(), "a:b".into())));
        for bad in ["", "Basic", "Basic x", "Bearer cm9vdDph", "basic cm9vdA=="] {
            assert_eq!(basic(bad), None, "{bad}");
        }
    }
}
