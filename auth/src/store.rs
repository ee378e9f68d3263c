//! The replicated store of users and roles.
//!
//! Everything is held in memory, and an `AuthStorage` persists it. The enabled flag and the revision are
//! atomics, so a request costs one load while authentication is disabled.
//!
//! The *auth revision* counts the changes of users and roles. A [`Caller`] carries the revision at which it
//! was authenticated, and its key accesses are refused after any later change. All members must reach the
//! same verdict for a log entry, so the checks follow etcd's rules exactly.

use crate::{
    AuthChange, AuthError, AuthStorage, StoredAuth,
    rights::{ROOT, Rights, RightsIndex, has_root_role},
};
use oxetcd_api::authpb::{Permission, Role, User, permission::Type};
use parking_lot::RwLock;
use std::{
    collections::BTreeMap,
    sync::atomic::{AtomicBool, AtomicU64, Ordering},
};

/// Revision of a store that has never been changed.
const FIRST_REVISION: u64 = 1;

pub(crate) type Result<T = (), E = AuthError> = std::result::Result<T, E>;

#[derive(Default)]
pub(crate) struct State {
    pub(crate) users: BTreeMap<String, User>,
    pub(crate) roles: BTreeMap<String, Role>,
    pub(crate) rights: RightsIndex,
}

/// A user named by a token or certificate, and the auth revision at which it was authenticated.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Caller {
    /// Name of the user; empty for an anonymous caller.
    pub name: String,
    /// Revision of the auth store; 0 for an anonymous caller.
    pub revision: u64,
}

impl Caller {
    /// A named user.
    pub fn new(name: impl Into<String>, revision: u64) -> Self {
        Caller { name: name.into(), revision }
    }
}

/// Users, roles, and whether auth is enabled.
///
/// # Examples
/// ```
/// use oxetcd_api::etcdserverpb::AuthUserAddRequest;
/// use oxetcd_auth::{AuthStore, StoredAuth};
///
/// let mut storage = StoredAuth::default();
/// let auth = AuthStore::restore(storage.clone());
/// let mut edit = auth.edit(&mut storage);
/// edit.role_add("readers")?;
/// edit.user_add(&AuthUserAddRequest { name: "ada".into(), ..Default::default() })?;
/// edit.grant_role("ada", "readers")?;
///
/// let restarted = AuthStore::restore(storage);
/// assert!(restarted.has_role("ada", "readers"));
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
#[derive(Default)]
pub struct AuthStore {
    pub(crate) enabled: AtomicBool,
    revision: AtomicU64,
    pub(crate) state: RwLock<State>,
}

impl std::fmt::Debug for AuthStore {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("AuthStore").finish_non_exhaustive()
    }
}

impl State {
    fn rights_of(&self, name: &str) -> Option<&Rights> {
        self.rights.get(name, &self.users, &self.roles)
    }
}

impl AuthStore {
    /// A store with the state that an [`AuthStorage`] holds. The default has no users, and auth is disabled.
    pub fn restore(stored: StoredAuth) -> Self {
        let StoredAuth { enabled, revision, users, roles } = stored;
        let revision = revision.max(FIRST_REVISION);
        let state = State { rights: RightsIndex::new(&users, revision), users, roles };
        AuthStore {
            enabled: AtomicBool::new(enabled),
            revision: AtomicU64::new(revision),
            state: RwLock::new(state),
        }
    }

    /// Whether authentication is enabled.
    pub fn is_enabled(&self) -> bool {
        self.enabled.load(Ordering::Acquire)
    }

    /// Revision of the store: one more with each change.
    pub fn revision(&self) -> u64 {
        self.revision.load(Ordering::Acquire)
    }

    /// Increments the revision. Called with the state lock held, so that permissions and revision stay
    /// consistent.
    pub(crate) fn advance(&self, storage: &mut dyn AuthStorage) {
        let next = self.revision() + 1;
        storage.save(AuthChange::Revision(next));
        self.revision.store(next, Ordering::Release);
    }

    /// Runs `change` under the state lock, and increments the revision if it succeeds. There is no rollback,
    /// so `change` must fail before it modifies anything.
    pub(crate) fn change<T>(
        &self,
        storage: &mut dyn AuthStorage,
        change: impl FnOnce(&mut State, &mut dyn AuthStorage) -> Result<T>,
    ) -> Result<T> {
        let mut state = self.state.write();
        state.rights.begin_change(self.revision() + 1);
        let sizes = (state.users.len(), state.roles.len());
        let done = change(&mut state, storage);
        debug_assert!(
            done.is_ok() || sizes == (state.users.len(), state.roles.len()),
            "a rejected change adds and removes no user or role"
        );
        debug_assert_eq!(
            state.rights.user_count(),
            state.users.len(),
            "the rights index has exactly the existing users"
        );
        let done = done?;
        self.advance(storage);
        Ok(done)
    }
}

/// Queries.
impl AuthStore {
    /// The roles of a user.
    ///
    /// # Errors
    /// When there is no such user.
    pub fn roles_of(&self, name: &str) -> Result<Vec<String>> {
        Ok(self.state.read().users.get(name).ok_or(AuthError::UserNotFound)?.roles.clone())
    }

    /// A revision since which the user's roles and their permissions have not changed; `None` if there is no
    /// such user. While it stays the same, so do the results of [`AuthStore::may_read`] and
    /// [`AuthStore::may_write`] with auth enabled.
    pub fn rights_revision(&self, name: &str) -> Option<u64> {
        self.state.read().rights.revision(name)
    }

    /// All users, in order.
    pub fn users(&self) -> Vec<String> {
        self.state.read().users.keys().cloned().collect()
    }

    /// All roles, in order.
    pub fn roles(&self) -> Vec<String> {
        self.state.read().roles.keys().cloned().collect()
    }

    /// The permissions of a role; those of root are not stored.
    ///
    /// # Errors
    /// When there is no such role.
    pub fn permissions_of(&self, name: &str) -> Result<Vec<Permission>> {
        let state = self.state.read();
        let role = state.roles.get(name).ok_or(AuthError::RoleNotFound)?;
        if name != ROOT {
            return Ok(role.key_permission.clone());
        }
        let everything = Permission {
            perm_type: Type::Readwrite as i32,
            key: Default::default(),
            range_end: vec![0].into(),
        };
        Ok(vec![everything])
    }

    /// Whether a user has a role.
    pub fn has_role(&self, name: &str, role: &str) -> bool {
        let state = self.state.read();
        state.users.get(name).is_some_and(|user| user.roles.iter().any(|has| has == role))
    }

    /// Whether this user exists, and was added with `--no-password`. Such a user can never get one.
    #[doc(hidden)]
    pub fn is_passwordless(&self, name: &str) -> bool {
        self.state.read().users.get(name).and_then(|user| user.options).is_some_and(|its| its.no_password)
    }

    /// The hash of a user's password, and the revision at which it was read.
    ///
    /// # Errors
    /// When authentication is disabled, or there is no such user, or it has no password.
    pub fn password_of(&self, name: &str) -> Result<(Vec<u8>, u64)> {
        if !self.is_enabled() {
            return Err(AuthError::NotEnabled);
        }
        let state = self.state.read();
        let user = state.users.get(name).ok_or(AuthError::Failed)?;
        if user.options.is_some_and(|options| options.no_password) {
            return Err(AuthError::NoPasswordUser);
        }
        Ok((user.password.to_vec(), self.revision()))
    }

    /// Checks that a user whose password was verified can still log in.
    ///
    /// # Errors
    /// When authentication is disabled, or the user is gone or has no password.
    pub fn may_log_in(&self, name: &str) -> Result {
        self.password_of(name).map(drop).map_err(|error| match error {
            AuthError::NoPasswordUser => AuthError::Failed,
            error => error,
        })
    }

    /// Checks that the caller may read the whole range. Always succeeds while auth is disabled.
    ///
    /// # Errors
    /// The reason why it is denied.
    pub fn may_read(&self, caller: &Caller, key: &[u8], range_end: &[u8]) -> Result {
        self.may(caller, |rights| rights.read.cover(key, range_end))
    }

    /// Checks that the caller may write the whole range. Always succeeds while auth is disabled.
    ///
    /// # Errors
    /// The reason why it is denied.
    pub fn may_write(&self, caller: &Caller, key: &[u8], range_end: &[u8]) -> Result {
        self.may(caller, |rights| rights.write.cover(key, range_end))
    }

    fn may(&self, caller: &Caller, granted: impl FnOnce(&Rights) -> bool) -> Result {
        if !self.is_enabled() {
            return Ok(());
        }
        if caller.revision == 0 {
            return Err(AuthError::UserEmpty);
        }
        let state = self.state.read();
        // Any change since the authentication may have replaced the user or its password. The revision is
        // read under the lock, so it matches the permissions that are checked below.
        if caller.revision < self.revision() {
            return Err(AuthError::OldRevision);
        }
        match state.rights_of(&caller.name) {
            Some(rights) if rights.is_root || granted(rights) => Ok(()),
            _ => Err(AuthError::PermissionDenied),
        }
    }

    /// Checks that the caller has the role root. Always succeeds while authentication is disabled. As in
    /// etcd, the caller's revision is not checked here.
    ///
    /// # Errors
    /// The reason why it is denied.
    pub fn may_administer(&self, caller: &Caller) -> Result {
        if !self.is_enabled() {
            return Ok(());
        }
        if caller.name.is_empty() {
            return Err(AuthError::UserEmpty);
        }
        match self.state.read().users.get(&caller.name) {
            None => Err(AuthError::UserNotFound),
            Some(user) if has_root_role(user) => Ok(()),
            Some(_) => Err(AuthError::PermissionDenied),
        }
    }
}
