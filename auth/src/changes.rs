//! Changes of users and roles. A rejected change has no effect, not even on the revision.

use crate::{
    AuthChange, AuthError, AuthStorage, AuthStore,
    rights::{ROOT, allows, has_root_role},
    store::Result,
};
use base64::{Engine, engine::general_purpose::STANDARD};
use oxetcd_api::{
    authpb::{Permission, Role, User, UserAddOptions, permission::Type},
    etcdserverpb::AuthUserAddRequest,
    internal::limits,
};
use std::sync::atomic::Ordering;

/// Whether a permission's range is non-empty.
fn is_valid_range(key: &[u8], range_end: &[u8]) -> bool {
    !key.is_empty() && (range_end.is_empty() || key < range_end || range_end == [0])
}

/// Names are keys in bbolt files, whose key size is limited.
fn check_length(name: &str) -> Result {
    if name.len() > limits::AUTH_NAME_BYTES { Err(AuthError::InvalidManagement) } else { Ok(()) }
}

/// The largest number of permissions that every release of etcd sorts stably. Releases built with Go 1.19 or
/// later sort up to 12 stably.
const STABLY_SORTED: usize = 6;

/// Changes an [`AuthStore`], and passes each change to an [`AuthStorage`]; see [`AuthStore::edit`].
pub struct AuthEditor<'a> {
    auth: &'a AuthStore,
    storage: &'a mut dyn AuthStorage,
}

impl std::fmt::Debug for AuthEditor<'_> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("AuthEditor").finish_non_exhaustive()
    }
}

impl AuthStore {
    /// An editor whose changes go to `storage`. They take effect at once. Use one editor at a time.
    pub fn edit<'a>(&'a self, storage: &'a mut dyn AuthStorage) -> AuthEditor<'a> {
        AuthEditor { auth: self, storage }
    }

    /// Whether `role` would still have a right on exactly the range of `grant` that `grant` does not include.
    /// Such a grant looks as if it lowered the permission, but does not.
    ///
    /// [`AuthEditor::grant_permission`] can replace only the first of the permissions with the same key, so
    /// the others stay. etcd sorts a large role unstably, so a member that runs etcd may have another of them
    /// first, and any of them may stay.
    #[doc(hidden)]
    pub fn would_keep_right(&self, role: &str, grant: &Permission) -> bool {
        let state = self.state.read();
        let permissions = state.roles.get(role).into_iter().flat_map(|role| &role.key_permission);
        let same_key = permissions.clone().filter(|has| has.key == grant.key);
        let is_first_certain = permissions.count() <= STABLY_SORTED || same_key.clone().count() == 1;
        let staying = same_key.skip(usize::from(is_first_certain));
        staying.filter(|has| has.range_end == grant.range_end).any(|has| {
            [Type::Read, Type::Write].into_iter().any(|right| allows(has, right) && !allows(grant, right))
        })
    }
}

impl AuthEditor<'_> {
    /// Enables auth.
    ///
    /// # Errors
    /// When there is no user root with the role root.
    pub fn enable(&mut self) -> Result {
        if self.auth.is_enabled() {
            return Ok(());
        }
        let state = self.auth.state.read();
        let root = state.users.get(ROOT).ok_or(AuthError::RootUserMissing)?;
        if !has_root_role(root) {
            return Err(AuthError::RootRoleMissing);
        }
        // As in etcd, enabling does not increment the revision, although disabling does.
        self.storage.save(AuthChange::Enabled(true));
        self.auth.enabled.store(true, Ordering::Release);
        Ok(())
    }

    /// Disables auth. `false` if it was already disabled.
    pub fn disable(&mut self) -> bool {
        if !self.auth.is_enabled() {
            return false;
        }
        let _state = self.auth.state.write();
        self.storage.save(AuthChange::Enabled(false));
        self.auth.advance(self.storage);
        self.auth.enabled.store(false, Ordering::Release);
        true
    }

    /// Adds a user.
    ///
    /// # Errors
    /// When the name is empty, taken or too long, or the hash is not Base64.
    pub fn user_add(&mut self, request: &AuthUserAddRequest) -> Result {
        if request.name.is_empty() {
            return Err(AuthError::UserEmpty);
        }
        check_length(&request.name)?;
        self.auth.change(self.storage, |state, storage| {
            if state.users.contains_key(&request.name) {
                return Err(AuthError::UserExists);
            }
            let options = request.options.unwrap_or(UserAddOptions { no_password: false });
            let password = if options.no_password { Vec::new() } else { decode(&request.hashed_password)? };
            let user = User {
                name: request.name.clone().into(),
                password: password.into(),
                roles: Vec::new(),
                options: Some(options),
            };
            storage.save(AuthChange::PutUser(&user));
            state.users.insert(request.name.clone(), user);
            state.rights.add_user(&request.name);
            Ok(())
        })
    }

    /// Removes a user.
    ///
    /// # Errors
    /// When there is no such user, or it is root and authentication is enabled.
    pub fn user_delete(&mut self, name: &str) -> Result {
        if self.auth.is_enabled() && name == ROOT {
            return Err(AuthError::InvalidManagement);
        }
        self.auth.change(self.storage, |state, storage| {
            let user = state.users.remove(name).ok_or(AuthError::UserNotFound)?;
            state.rights.remove_user(name, &user.roles);
            storage.save(AuthChange::DeleteUser(name));
            Ok(())
        })
    }

    /// Sets a user's password, given as a Base64-encoded hash.
    ///
    /// # Errors
    /// When there is no such user, or the hash is not Base64.
    pub fn change_password(&mut self, name: &str, hash: &str) -> Result {
        self.auth.change(self.storage, |state, storage| {
            let user = state.users.get_mut(name).ok_or(AuthError::UserNotFound)?;
            let has_none = user.options.is_some_and(|options| options.no_password);
            user.password = if has_none { Vec::new() } else { decode(hash)? }.into();
            storage.save(AuthChange::PutUser(user));
            Ok(())
        })
    }

    /// Grants a role to a user. Granting it again changes nothing.
    ///
    /// # Errors
    /// When there is no such user or role.
    pub fn grant_role(&mut self, name: &str, role: &str) -> Result {
        // A repeated grant returns before `change`, so that it does not increment the revision.
        if self.auth.has_role(name, role) {
            let known = role == ROOT || self.auth.state.read().roles.contains_key(role);
            return if known { Ok(()) } else { Err(AuthError::RoleNotFound) };
        }
        self.auth.change(self.storage, |state, storage| {
            let user = state.users.get_mut(name).ok_or(AuthError::UserNotFound)?;
            if role != ROOT && !state.roles.contains_key(role) {
                return Err(AuthError::RoleNotFound);
            }
            user.roles.push(role.to_owned());
            user.roles.sort();
            state.rights.grant_role(name, role);
            storage.save(AuthChange::PutUser(user));
            Ok(())
        })
    }

    /// Revokes a role from a user.
    ///
    /// # Errors
    /// When there is no such user, or it does not have the role, or root would lose its own while
    /// authentication is enabled.
    pub fn revoke_role(&mut self, name: &str, role: &str) -> Result {
        if self.auth.is_enabled() && name == ROOT && role == ROOT {
            return Err(AuthError::InvalidManagement);
        }
        self.auth.change(self.storage, |state, storage| {
            let user = state.users.get_mut(name).ok_or(AuthError::UserNotFound)?;
            let before = user.roles.len();
            user.roles.retain(|has| has != role);
            if user.roles.len() == before {
                return Err(AuthError::RoleNotGranted);
            }
            state.rights.revoke_role(name, role);
            storage.save(AuthChange::PutUser(user));
            Ok(())
        })
    }

    /// Adds a role without permissions.
    ///
    /// # Errors
    /// When the name is empty, taken or too long.
    pub fn role_add(&mut self, name: &str) -> Result {
        if name.is_empty() {
            return Err(AuthError::RoleEmpty);
        }
        check_length(name)?;
        self.auth.change(self.storage, |state, storage| {
            if state.roles.contains_key(name) {
                return Err(AuthError::RoleExists);
            }
            let role = Role { name: name.to_owned().into(), key_permission: Vec::new() };
            storage.save(AuthChange::PutRole(&role));
            state.roles.insert(name.to_owned(), role);
            Ok(())
        })
    }

    /// Removes a role, also from the users that have it.
    ///
    /// # Errors
    /// When there is no such role, or it is root and authentication is enabled.
    pub fn role_delete(&mut self, name: &str) -> Result {
        if self.auth.is_enabled() && name == ROOT {
            return Err(AuthError::InvalidManagement);
        }
        self.auth.change(self.storage, |state, storage| {
            state.roles.remove(name).ok_or(AuthError::RoleNotFound)?;
            storage.save(AuthChange::DeleteRole(name));
            for holder in state.rights.remove_role(name) {
                debug_assert!(
                    state.users.get(&holder).is_some_and(|user| user.roles.iter().any(|has| has == name)),
                    "the rights index lists only the users that have a role"
                );
                if let Some(user) = state.users.get_mut(&holder) {
                    user.roles.retain(|has| has != name);
                    storage.save(AuthChange::PutUser(user));
                }
            }
            Ok(())
        })
    }

    /// Grants a permission to a role. Granting the same range again only changes its type, unless the role
    /// has an earlier permission with the same key: then both types stay in force, as in etcd, until the
    /// range is revoked.
    ///
    /// # Errors
    /// When the permission is missing, its range is invalid, or there is no such role.
    pub fn grant_permission(&mut self, role: &str, permission: Option<&Permission>) -> Result {
        let permission = permission.ok_or(AuthError::PermissionNotGiven)?;
        if !is_valid_range(&permission.key, &permission.range_end) {
            return Err(AuthError::InvalidManagement);
        }
        self.auth.change(self.storage, |state, storage| {
            let name = role;
            let role = state.roles.get_mut(role).ok_or(AuthError::RoleNotFound)?;
            state.rights.role_changed(name);
            let has = &mut role.key_permission;
            let at = has.partition_point(|has| has.key < permission.key);
            // As in etcd, only the first of several permissions with the same key is compared.
            match has.get_mut(at) {
                Some(same) if same.key == permission.key && same.range_end == permission.range_end => {
                    same.perm_type = permission.perm_type;
                }
                _ => has.insert(has.partition_point(|has| has.key <= permission.key), permission.clone()),
            }
            storage.save(AuthChange::PutRole(role));
            Ok(())
        })
    }

    /// Revokes the permission with exactly this range from a role.
    ///
    /// # Errors
    /// When there is no such role, or it has no such permission.
    pub fn revoke_permission(&mut self, role: &str, key: &[u8], range_end: &[u8]) -> Result {
        self.auth.change(self.storage, |state, storage| {
            let name = role;
            let role = state.roles.get_mut(role).ok_or(AuthError::RoleNotFound)?;
            let before = role.key_permission.len();
            role.key_permission.retain(|has| has.key != key || has.range_end != range_end);
            if role.key_permission.len() == before {
                return Err(AuthError::PermissionNotGranted);
            }
            state.rights.role_changed(name);
            storage.save(AuthChange::PutRole(role));
            Ok(())
        })
    }
}

fn decode(hash: &str) -> Result<Vec<u8>> {
    STANDARD.decode(hash).map_err(|_| AuthError::NoPasswordUser)
}
