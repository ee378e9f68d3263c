//! `/v2/auth`: users, roles, and whether auth is enabled. It is separate from the users of the v3 API, as the
//! keys are.
//!
//! Permissions are checked when a request arrives, as in etcd, not when it is applied: a request in flight
//! may still succeed after its permission was revoked.

mod access;
mod model;
mod store;

use crate::{DENIED, JSON, body, reply::V2Response};
use http::Method;
use hyper::Request;
use model::{Role, User, is_empty};
use oxetcd_node::Node;
use serde::{Serialize, de::DeserializeOwned};
use store::{AuthError, Store, roles_of};

pub(super) use access::Caller;

const ONE: [Method; 3] = [Method::GET, Method::PUT, Method::DELETE];

/// A user with its roles expanded.
#[derive(Serialize)]
struct ExpandedUser {
    user: String,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    roles: Vec<Role>,
}

#[derive(Serialize)]
struct Users {
    users: Option<Vec<ExpandedUser>>,
}

#[derive(Serialize)]
struct Roles {
    roles: Vec<Role>,
}

#[derive(Serialize)]
struct Enabled {
    enabled: bool,
}

/// Handles a request for the path `rest` below `/v2/auth`.
pub(super) async fn answer(member: &Node, request: Request<body::Received>, rest: &str) -> V2Response {
    // Below users and roles a slash at the end does not matter.
    if rest.ends_with('/') && rest.starts_with("/enable") {
        return V2Response::text(404, "404 page not found\n");
    }
    let rest = oxetcd_v2::clean(rest);
    let mut pieces = rest.split('/').skip(1);
    let kind = pieces.next().unwrap_or_default();
    let name = pieces.next();
    let more = pieces.next();
    let caller = Caller::of(&request);
    let allowed: &[Method] = if kind == "enable" || name.is_some() { &ONE } else { &ONE[..1] };
    match (kind, more) {
        ("users" | "roles", Some(_)) => return V2Response::message(400, "Invalid path"),
        ("users" | "roles", None) | ("enable", None) => {}
        _ => return V2Response::text(404, "404 page not found\n"),
    }
    if !allowed.contains(request.method()) {
        return V2Response::method_not_allowed(allowed);
    }
    if !caller.may_use_auth(member, kind == "enable").await {
        return V2Response::message(401, DENIED);
    }
    let store = Store(member);
    let answered = match (kind, name) {
        ("users", None) => all_users(&store),
        ("roles", None) => all_roles(&store),
        ("users", Some(name)) => one_user(&store, request, name).await,
        ("roles", Some(name)) => one_role(&store, request, name).await,
        _ => enable(&store, request.method()).await,
    };
    let reply = answered.unwrap_or_else(|failed| match failed {
        AuthError::Refused(refusal) => V2Response::message(refusal.status, &refusal.message),
        AuthError::Tree(error) => V2Response::refusal(&error),
        AuthError::Corrupt => V2Response::message(500, "Internal Server Error"),
    });
    reply.of_cluster(member.cluster_id())
}

type Answered = Result<V2Response, AuthError>;

fn json(status: u16, what: &impl Serialize) -> Answered {
    Ok(V2Response::json(status, oxetcd_v2::to_json(what) + "\n"))
}

fn done() -> Answered {
    Ok(V2Response::bare(200).with("content-type", JSON))
}

fn bad_request(text: &str) -> Answered {
    Ok(V2Response::message(400, text))
}

/// Parses the first JSON value of the body, ignoring what follows.
fn read<T: DeserializeOwned>(request: Request<body::Received>) -> Option<T> {
    let body = request.into_body().ok()?;
    T::deserialize(&mut serde_json::Deserializer::from_slice(&body)).ok()
}

fn all_users(store: &Store<'_>) -> Answered {
    let mut users = Vec::new();
    for name in store.users()? {
        let user = store.user(&name)?;
        // Deleted roles are skipped.
        let roles = user.roles.iter().flatten().filter_map(|role| store.role(role).ok()).collect();
        users.push(ExpandedUser { user: user.user, roles });
    }
    json(200, &Users { users: Some(users).filter(|users| !users.is_empty()) })
}

fn all_roles(store: &Store<'_>) -> Answered {
    let roles: Result<Vec<Role>, AuthError> = store.roles()?.iter().map(|name| store.role(name)).collect();
    json(200, &Roles { roles: roles? })
}

async fn one_user(store: &Store<'_>, request: Request<body::Received>, name: &str) -> Answered {
    match *request.method() {
        Method::GET => {
            let user = store.user(name)?;
            let roles = roles_of(store, &user.roles)?;
            json(200, &ExpandedUser { user: user.user, roles })
        }
        Method::DELETE => {
            store.delete_user(name).await?;
            done()
        }
        _ => {
            let Some(user) = read::<User>(request) else {
                return bad_request("Invalid JSON in request body.");
            };
            if user.user != name {
                return bad_request("User JSON name does not match the name in the URL");
            }
            let (out, created) = if user.changes_roles() {
                if !is_empty(&user.roles) {
                    return bad_request("User JSON contains both roles and grant/revoke");
                }
                (store.update_user(user).await?, false)
            } else if is_empty(&user.roles) {
                store.create_or_update_user(user).await?
            } else {
                (store.create_user(user).await?, false)
            };
            json(if created { 201 } else { 200 }, &User { password: String::new(), ..out })
        }
    }
}

async fn one_role(store: &Store<'_>, request: Request<body::Received>, name: &str) -> Answered {
    match *request.method() {
        Method::GET => json(200, &store.role(name)?),
        Method::DELETE => {
            store.delete_role(name).await?;
            done()
        }
        _ => {
            let Some(role) = read::<Role>(request) else {
                return bad_request("Invalid JSON in request body.");
            };
            if role.role != name {
                return bad_request("Role JSON name does not match the name in the URL");
            }
            if !role.changes_permissions() {
                store.create_role(&role).await?;
                return json(201, &role);
            }
            if role.has_permissions() {
                return bad_request("Role JSON contains both permissions and grant/revoke");
            }
            json(200, &store.update_role(&role).await?)
        }
    }
}

async fn enable(store: &Store<'_>, method: &Method) -> Answered {
    match *method {
        Method::GET => json(200, &Enabled { enabled: store.is_enabled() }),
        Method::PUT => {
            store.enable().await?;
            done()
        }
        _ => {
            store.disable().await?;
            done()
        }
    }
}
