//! The auth store's interface to storage.

use oxetcd_api::authpb::{Role, User};
use std::collections::BTreeMap;

/// One change of the state that must survive a restart.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum AuthChange<'a> {
    /// Auth was enabled or disabled.
    Enabled(bool),
    /// The store's new revision.
    Revision(u64),
    /// A user was added or changed.
    PutUser(&'a User),
    /// The user of this name was deleted.
    DeleteUser(&'a str),
    /// A role was added or changed.
    PutRole(&'a Role),
    /// The role of this name was deleted.
    DeleteRole(&'a str),
}

/// Receives the changes of an [`AuthStore`](crate::AuthStore).
///
/// # Examples
/// ```
/// use oxetcd_auth::{AuthChange, AuthStorage, AuthStore, StoredAuth};
///
/// struct RoleNames(Vec<Vec<u8>>);
///
/// impl AuthStorage for RoleNames {
///     fn save(&mut self, change: AuthChange<'_>) {
///         // A real storage saves every kind of change.
///         if let AuthChange::PutRole(role) = change {
///             self.0.push(role.name.to_vec());
///         }
///     }
/// }
///
/// let mut names = RoleNames(Vec::new());
/// AuthStore::restore(StoredAuth::default()).edit(&mut names).role_add("readers")?;
/// assert_eq!(names.0, [b"readers"]);
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
pub trait AuthStorage {
    /// Records a change. It is called with the store's lock held, and cannot fail: collect the changes of one
    /// call in a batch or transaction, and discard the store if its commit fails.
    fn save(&mut self, change: AuthChange<'_>);
}

/// The sum of all changes, for [`AuthStore::restore`](crate::AuthStore::restore). It is also the storage in
/// memory.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct StoredAuth {
    /// Whether auth is enabled.
    pub enabled: bool,
    /// The last revision; 0 before the first change.
    pub revision: u64,
    /// Users by name.
    pub users: BTreeMap<String, User>,
    /// Roles by name.
    pub roles: BTreeMap<String, Role>,
}

impl AuthStorage for StoredAuth {
    fn save(&mut self, change: AuthChange<'_>) {
        let text = |name| String::from_utf8_lossy(name).into_owned();
        match change {
            AuthChange::Enabled(enabled) => self.enabled = enabled,
            AuthChange::Revision(revision) => self.revision = revision,
            AuthChange::PutUser(user) => drop(self.users.insert(text(&user.name), user.clone())),
            AuthChange::DeleteUser(name) => drop(self.users.remove(name)),
            AuthChange::PutRole(role) => drop(self.roles.insert(text(&role.name), role.clone())),
            AuthChange::DeleteRole(name) => drop(self.roles.remove(name)),
        }
    }
}
