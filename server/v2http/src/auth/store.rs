//! Users and roles are stored in the v2 tree itself, under `/2`, which client keys cannot reach.

use super::model::{AuthRejection, List, ROOT, Role, User};
use crate::reply::to_v2;
use oxetcd_api::etcdserverpb::Request;
use oxetcd_node::{Node, unix_nanos};
use oxetcd_v2::{Code, Event, V2Error};
use serde::{Serialize, de::DeserializeOwned};

/// Why an operation on users or roles failed.
#[derive(Debug)]
pub(super) enum AuthError {
    /// The request is not allowed.
    Refused(AuthRejection),
    /// The v2 store or the log failed.
    Tree(V2Error),
    /// A stored value is malformed.
    Corrupt,
}

impl From<AuthRejection> for AuthError {
    fn from(refusal: AuthRejection) -> Self {
        AuthError::Refused(refusal)
    }
}

impl From<V2Error> for AuthError {
    fn from(error: V2Error) -> Self {
        AuthError::Tree(error)
    }
}

/// Users and roles of a member.
pub(super) struct Store<'a>(pub(super) &'a Node);

fn refused<T>(status: u16, message: impl std::fmt::Display) -> Result<T, AuthError> {
    Err(AuthRejection::new(status, message).into())
}

impl Store<'_> {
    fn get(&self, path: Path<'_>) -> Result<Event, V2Error> {
        self.0.v2().get(&path.to_string(), false)
    }

    fn read<T: DeserializeOwned>(&self, path: Path<'_>) -> Result<T, AuthError> {
        let value = self.get(path)?.node.and_then(|node| node.value).ok_or(AuthError::Corrupt)?;
        serde_json::from_str(&value).map_err(|_| AuthError::Corrupt)
    }

    /// Whether v2 auth is enabled.
    pub(super) fn is_enabled(&self) -> bool {
        self.read(Path::Enabled).unwrap_or(false)
    }

    /// Names below a directory.
    fn names(&self, path: Path<'_>) -> Result<Vec<String>, AuthError> {
        let nodes = match self.get(path) {
            Ok(event) => event.node.map(|node| node.nodes).unwrap_or_default(),
            Err(error) if error.code == Code::KeyNotFound => Vec::new(),
            Err(error) => return Err(error.into()),
        };
        let name = |key: &str| key.rsplit('/').next().unwrap_or_default().to_owned();
        Ok(nodes.iter().map(|node| name(&node.key)).collect())
    }

    /// Names of all users.
    pub(super) fn users(&self) -> Result<Vec<String>, AuthError> {
        let mut names = self.names(Path::Users)?;
        names.sort();
        Ok(names)
    }

    /// Names of all roles, always including root.
    pub(super) fn roles(&self) -> Result<Vec<String>, AuthError> {
        let mut names = self.names(Path::Roles)?;
        names.push(ROOT.to_owned());
        names.sort();
        Ok(names)
    }

    pub(super) fn user(&self, name: &str) -> Result<User, AuthError> {
        match self.read::<User>(Path::User(valid(name)?)) {
            Err(AuthError::Tree(error)) if error.code == Code::KeyNotFound => {
                refused(404, format_args!("User {name} does not exist."))
            }
            found => found.map(User::with_root_role),
        }
    }

    pub(super) fn role(&self, name: &str) -> Result<Role, AuthError> {
        if name == ROOT {
            return Ok(Role::root());
        }
        match self.read(Path::Role(valid(name)?)) {
            Err(AuthError::Tree(error)) if error.code == Code::KeyNotFound => {
                refused(404, format_args!("Role {name} does not exist."))
            }
            found => found,
        }
    }
}

impl Store<'_> {
    async fn write(&self, path: Path<'_>, request: Request) -> Result<(), V2Error> {
        let request = Request { path: Some(path.to_string()), time: Some(unix_nanos()), ..request };
        self.0.v2().write(request).await.map(drop).map_err(to_v2)
    }

    /// Creates the directories if they are missing.
    async fn prepare(&self) -> Result<(), V2Error> {
        if self.get(Path::Enabled).is_ok() {
            return Ok(());
        }
        for path in [Path::Root, Path::Users, Path::Roles, Path::Enabled] {
            let file = matches!(path, Path::Enabled);
            let request = Request {
                method: Some("PUT".to_owned()),
                dir: Some(!file),
                val: file.then(|| "false".to_owned()),
                prev_exist: Some(false),
                ..Request::default()
            };
            match self.write(path, request).await {
                Err(error) if error.code != Code::NodeExist => return Err(error),
                _ => {}
            }
        }
        Ok(())
    }

    async fn put(&self, path: Path<'_>, value: &impl Serialize, exists: bool) -> Result<(), V2Error> {
        self.prepare().await?;
        let method = Some("PUT".to_owned());
        let val = Some(oxetcd_v2::to_json(value));
        self.write(path, Request { method, val, prev_exist: Some(exists), ..Request::default() }).await
    }

    /// Unlike etcd, this creates no directories: a request that fails must not become the cluster's first v2
    /// write.
    async fn delete(&self, path: Path<'_>) -> Result<(), V2Error> {
        let method = Some("DELETE".to_owned());
        self.write(path, Request { method, prev_exist: Some(true), ..Request::default() }).await
    }

    /// Waits until local reads reflect every acknowledged write.
    async fn current(&self) -> Result<(), V2Error> {
        self.0.v2().sync().await.map_err(to_v2)
    }

    async fn hashed(&self, password: &str) -> Result<String, AuthError> {
        let hashed = self.0.v2().hash_password(password.to_owned()).await;
        hashed.map_err(|error| AuthError::Tree(to_v2(error)))
    }

    pub(super) async fn create_user(&self, user: User) -> Result<User, AuthError> {
        let mut user = user.with_root_role();
        if user.password.is_empty() {
            return refused(400, format_args!("Cannot create user {} with an empty password", user.user));
        }
        user.password = self.hashed(&user.password).await?;
        match self.put(Path::User(valid(&user.user)?), &user, false).await {
            Err(error) if error.code == Code::NodeExist => {
                refused(409, format_args!("User {} already exists.", user.user))
            }
            Err(error) => Err(error.into()),
            Ok(()) => Ok(user),
        }
    }

    /// Creates a user, or updates an existing one. Also returns whether it was created.
    pub(super) async fn create_or_update_user(&self, user: User) -> Result<(User, bool), AuthError> {
        self.current().await?;
        match self.user(&user.user) {
            Ok(_) => self.update_user(user).await.map(|user| (user, false)),
            Err(_) => self.create_user(user).await.map(|user| (user, true)),
        }
    }

    pub(super) async fn update_user(&self, mut wanted: User) -> Result<User, AuthError> {
        self.current().await?;
        let old = self.user(&wanted.user)?;
        if !wanted.password.is_empty() {
            wanted.password = self.hashed(&wanted.password).await?;
        }
        let new = old.merged(&wanted)?;
        if new == old {
            return refused(400, "User not updated. Use grant/revoke/password to update the user.");
        }
        self.put(Path::User(valid(&wanted.user)?), &new, true).await?;
        Ok(new)
    }

    pub(super) async fn delete_user(&self, name: &str) -> Result<(), AuthError> {
        if name == ROOT && self.is_enabled() {
            return refused(403, "Cannot delete root user while auth is enabled.");
        }
        match self.delete(Path::User(valid(name)?)).await {
            Err(error) if error.code == Code::KeyNotFound => {
                refused(404, format_args!("User {name} does not exist"))
            }
            done => Ok(done?),
        }
    }

    pub(super) async fn create_role(&self, role: &Role) -> Result<(), AuthError> {
        not_root(&role.role)?;
        match self.put(Path::Role(valid(&role.role)?), role, false).await {
            Err(error) if error.code == Code::NodeExist => {
                refused(409, format_args!("Role {} already exists.", role.role))
            }
            done => Ok(done?),
        }
    }

    pub(super) async fn update_role(&self, wanted: &Role) -> Result<Role, AuthError> {
        not_root(&wanted.role)?;
        self.current().await?;
        let old = self.role(&wanted.role)?;
        let new = old.merged(wanted)?;
        if new == old {
            return refused(400, "Role not updated. Use grant/revoke to update the role.");
        }
        self.put(Path::Role(valid(&wanted.role)?), &new, true).await?;
        Ok(new)
    }

    pub(super) async fn delete_role(&self, name: &str) -> Result<(), AuthError> {
        not_root(name)?;
        match self.delete(Path::Role(valid(name)?)).await {
            Err(error) if error.code == Code::KeyNotFound => {
                refused(404, format_args!("Role {name} doesn't exist."))
            }
            done => Ok(done?),
        }
    }

    /// Enables v2 auth.
    pub(super) async fn enable(&self) -> Result<(), AuthError> {
        if self.is_enabled() {
            return refused(409, "already enabled");
        }
        self.current().await?;
        if self.user(ROOT).is_err() {
            return refused(409, "No root user available, please create one");
        }
        if self.role(super::model::GUEST).is_err() {
            // etcd lets this role, which anonymous callers have, read and write all keys.
            self.create_role(&Role { role: super::model::GUEST.to_owned(), ..Role::default() }).await?;
        }
        Ok(self.put(Path::Enabled, &true, true).await?)
    }

    /// Disables v2 auth: every client may do everything again.
    pub(super) async fn disable(&self) -> Result<(), AuthError> {
        if !self.is_enabled() {
            return refused(409, "already disabled");
        }
        Ok(self.put(Path::Enabled, &false, true).await?)
    }
}

/// Validates the name of a user or a role. Nothing is stored under an invalid name, so the status is 404.
fn valid(name: &str) -> Result<Name<'_>, AuthRejection> {
    Name::parse(name)
        .ok_or_else(|| AuthRejection::new(404, format_args!("No user or role can be named {name:?}.")))
}

fn not_root(role: &str) -> Result<(), AuthError> {
    match role {
        ROOT => refused(403, format_args!("Cannot modify role {role}: is root role.")),
        _ => Ok(()),
    }
}

/// Loads the named roles; fails at the first that cannot be read.
pub(super) fn roles_of(store: &Store<'_>, names: &List) -> Result<Vec<Role>, AuthError> {
    names.iter().flatten().map(|name| store.role(name)).collect()
}

// The paths of users and roles in the v2 tree.
//
// They are below `/2`, and clients' keys are below `/1`. The tree resolves `..` in a path, so a login name
// such as `../../1/key` would make a client's key count as the record of a user. The only way to put a name
// into a [`Path`] is therefore through [`Name`].

/// The name of a user or a role: exactly one segment of a path.
#[derive(Clone, Copy, Debug)]
pub(super) struct Name<'a>(&'a str);

impl<'a> Name<'a> {
    /// Returns `None` for text that no user or role can have as its name.
    pub(super) fn parse(text: &'a str) -> Option<Self> {
        let is_segment = !matches!(text, "" | "." | "..") && !text.contains('/');
        is_segment.then_some(Name(text))
    }
}

/// A directory or a record of v2 authentication.
#[derive(Clone, Copy, Debug)]
pub(super) enum Path<'a> {
    /// The directory that holds all the others.
    Root,
    /// The record that says whether authentication is enabled.
    Enabled,
    Users,
    Roles,
    User(Name<'a>),
    Role(Name<'a>),
}

impl std::fmt::Display for Path<'_> {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Path::Root => formatter.write_str("/2"),
            Path::Enabled => formatter.write_str("/2/enabled"),
            Path::Users => formatter.write_str("/2/users"),
            Path::Roles => formatter.write_str("/2/roles"),
            Path::User(Name(name)) => write!(formatter, "/2/users/{name}"),
            Path::Role(Name(name)) => write!(formatter, "/2/roles/{name}"),
        }
    }
}
