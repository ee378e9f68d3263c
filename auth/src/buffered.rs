//! The auth store over the write buffer of `oxetcd-storage`, with etcd's tables, keys and encodings.
//!
//! Table `auth` holds `authEnabled` (one byte) and `authRevision` (eight bytes, big-endian); `authUsers` and
//! `authRoles` hold protobuf messages by name.

#[cfg(doc)]
use crate::AuthEditor;
use crate::{AuthChange, AuthError, AuthStorage, AuthStore, StoredAuth, name};
use oxetcd_api::{
    authpb::{Permission, Role, User, UserAddOptions},
    etcdserverpb::AuthUserAddRequest,
};
use oxetcd_storage::{Buffer, Error, Result, Step, Table};
use prost::Message;
use std::{collections::BTreeMap, ops::ControlFlow};

const ENABLED: &[u8] = b"authEnabled";
const REVISION: &[u8] = b"authRevision";

/// A [`User`] as stored: the names of its roles need not be UTF-8 (see [`name`]).
#[derive(Message)]
struct UserRecord {
    #[prost(bytes = "vec", tag = "1")]
    name: Vec<u8>,
    #[prost(bytes = "vec", tag = "2")]
    password: Vec<u8>,
    #[prost(bytes = "vec", repeated, tag = "3")]
    roles: Vec<Vec<u8>>,
    #[prost(message, optional, tag = "4")]
    options: Option<UserAddOptions>,
}

impl UserRecord {
    fn of(user: &User) -> Self {
        let roles = user.roles.iter().map(|role| name::to_bytes(role)).collect();
        UserRecord {
            name: stored_name(&user.name),
            password: user.password.to_vec(),
            roles,
            options: user.options,
        }
    }

    fn into_user(self) -> User {
        let roles = self.roles.iter().map(|role| name::from_bytes(role).into_owned()).collect();
        User { name: self.name.into(), password: self.password.into(), roles, options: self.options }
    }
}

/// Converts the name in a user or role message to the bytes to store. A name that came from a request is
/// unescaped.
fn stored_name(name: &[u8]) -> Vec<u8> {
    name::to_bytes(&name::from_bytes(name))
}

impl AuthStorage for &Step<'_> {
    fn save(&mut self, change: AuthChange<'_>) {
        match change {
            AuthChange::Enabled(enabled) => self.put(Table::Auth, ENABLED, vec![u8::from(enabled)]),
            AuthChange::Revision(revision) => {
                self.put(Table::Auth, REVISION, revision.to_be_bytes().to_vec())
            }
            AuthChange::PutUser(user) => {
                let record = UserRecord::of(user);
                self.put(Table::AuthUsers, record.name.clone(), record.encode_to_vec());
            }
            AuthChange::DeleteUser(user) => self.delete(Table::AuthUsers, name::to_bytes(user)),
            AuthChange::PutRole(role) => {
                let record = Role { name: stored_name(&role.name).into(), ..role.clone() };
                self.put(Table::AuthRoles, record.name.clone(), record.encode_to_vec());
            }
            AuthChange::DeleteRole(role) => self.delete(Table::AuthRoles, name::to_bytes(role)),
        }
    }
}

/// Shorthands for a write buffer as the storage.
impl AuthStore {
    /// Loads the store. A new one gets its first revision, which official members expect to find.
    ///
    /// # Errors
    /// When the tables cannot be read or are damaged.
    pub fn open(buffer: &Buffer) -> Result<Self> {
        let revision = revision(buffer)?;
        let auth = AuthStore::restore(StoredAuth {
            enabled: buffer.get(Table::Auth, ENABLED)?.is_some_and(|value| value[..] == [1]),
            revision,
            users: read(buffer, Table::AuthUsers, UserRecord::into_user)?,
            roles: read(buffer, Table::AuthRoles, |role: Role| role)?,
        });
        if revision == 0 {
            (&buffer.begin()).save(AuthChange::Revision(auth.revision()));
        }
        Ok(auth)
    }

    /// [`AuthEditor::enable`] in a step.
    pub fn enable(&self, step: &Step<'_>) -> Result<(), AuthError> {
        self.edit(&mut &*step).enable()
    }

    /// [`AuthEditor::disable`] in a step.
    pub fn disable(&self, step: &Step<'_>) -> bool {
        self.edit(&mut &*step).disable()
    }

    /// [`AuthEditor::user_add`] in a step.
    pub fn user_add(&self, step: &Step<'_>, request: &AuthUserAddRequest) -> Result<(), AuthError> {
        self.edit(&mut &*step).user_add(request)
    }

    /// [`AuthEditor::user_delete`] in a step.
    pub fn user_delete(&self, step: &Step<'_>, name: &str) -> Result<(), AuthError> {
        self.edit(&mut &*step).user_delete(name)
    }

    /// [`AuthEditor::change_password`] in a step.
    pub fn change_password(&self, step: &Step<'_>, name: &str, hash: &str) -> Result<(), AuthError> {
        self.edit(&mut &*step).change_password(name, hash)
    }

    /// [`AuthEditor::grant_role`] in a step.
    pub fn grant_role(&self, step: &Step<'_>, name: &str, role: &str) -> Result<(), AuthError> {
        self.edit(&mut &*step).grant_role(name, role)
    }

    /// [`AuthEditor::revoke_role`] in a step.
    pub fn revoke_role(&self, step: &Step<'_>, name: &str, role: &str) -> Result<(), AuthError> {
        self.edit(&mut &*step).revoke_role(name, role)
    }

    /// [`AuthEditor::role_add`] in a step.
    pub fn role_add(&self, step: &Step<'_>, name: &str) -> Result<(), AuthError> {
        self.edit(&mut &*step).role_add(name)
    }

    /// [`AuthEditor::role_delete`] in a step.
    pub fn role_delete(&self, step: &Step<'_>, name: &str) -> Result<(), AuthError> {
        self.edit(&mut &*step).role_delete(name)
    }

    /// [`AuthEditor::grant_permission`] in a step.
    pub fn grant_permission(
        &self,
        step: &Step<'_>,
        role: &str,
        permission: Option<&Permission>,
    ) -> Result<(), AuthError> {
        self.edit(&mut &*step).grant_permission(role, permission)
    }

    /// [`AuthEditor::revoke_permission`] in a step.
    pub fn revoke_permission(
        &self,
        step: &Step<'_>,
        role: &str,
        key: &[u8],
        range_end: &[u8],
    ) -> Result<(), AuthError> {
        self.edit(&mut &*step).revoke_permission(role, key, range_end)
    }
}

/// The stored revision; 0 when none was ever stored.
fn revision(buffer: &Buffer) -> Result<u64> {
    match buffer.get(Table::Auth, REVISION)? {
        None => Ok(0),
        Some(value) => <[u8; 8]>::try_from(&value[..])
            .map(u64::from_be_bytes)
            .map_err(|_| Error::Corrupt("the auth revision is not eight bytes long".to_owned())),
    }
}

fn read<R: Message + Default, T>(
    buffer: &Buffer,
    table: Table,
    convert: fn(R) -> T,
) -> Result<BTreeMap<String, T>> {
    let mut found = BTreeMap::new();
    let mut damaged = None;
    buffer.scan(table, &[], None, &mut |key, value| match R::decode(value) {
        Ok(record) => {
            found.insert(name::from_bytes(key).into_owned(), convert(record));
            ControlFlow::Continue(())
        }
        Err(_) => {
            damaged = Some(format!("table {} holds a damaged record", table.name()));
            ControlFlow::Break(())
        }
    })?;
    damaged.map_or(Ok(found), |damaged| Err(Error::Corrupt(damaged)))
}
