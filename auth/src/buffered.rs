//! The auth store over the write buffer of `oxetcd-storage`, with etcd's tables, keys and encodings.
//!
//! Table `auth` holds `authEnabled` (one byte) and `authRevision` (eight bytes, big-endian); `authUsers` and
//! `authRoles` hold protobuf messages by name.

#[cfg(doc)]
use crate::AuthEditor;
use crate::{AuthChange, AuthError, AuthStorage, AuthStore, StoredAuth};
use oxetcd_api::{authpb::Permission, etcdserverpb::AuthUserAddRequest};
use oxetcd_storage::{Buffer, Error, Result, Step, Table};
use prost::Message;
use std::{collections::BTreeMap, ops::ControlFlow};

const ENABLED: &[u8] = b"authEnabled";
const REVISION: &[u8] = b"authRevision";

impl AuthStorage for &Step<'_> {
    fn save(&mut self, change: AuthChange<'_>) {
        match change {
            AuthChange::Enabled(enabled) => self.put(Table::Auth, ENABLED, vec![u8::from(enabled)]),
            AuthChange::Revision(revision) => {
                self.put(Table::Auth, REVISION, revision.to_be_bytes().to_vec())
            }
            AuthChange::PutUser(user) => self.put(Table::AuthUsers, user.name.clone(), user.encode_to_vec()),
            AuthChange::DeleteUser(name) => self.delete(Table::AuthUsers, name.to_owned()),
            AuthChange::PutRole(role) => self.put(Table::AuthRoles, role.name.clone(), role.encode_to_vec()),
            AuthChange::DeleteRole(name) => self.delete(Table::AuthRoles, name.to_owned()),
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
            users: read(buffer, Table::AuthUsers)?,
            roles: read(buffer, Table::AuthRoles)?,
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

fn read<T: Message + Default>(buffer: &Buffer, table: Table) -> Result<BTreeMap<String, T>> {
    let mut found = BTreeMap::new();
    let mut damaged = None;
    buffer.scan(table, &[], None, &mut |key, value| match (std::str::from_utf8(key), T::decode(value)) {
        (Ok(name), Ok(record)) => {
            found.insert(name.to_owned(), record);
            ControlFlow::Continue(())
        }
        _ => {
            damaged = Some(format!("table {} holds a damaged record", table.name()));
            ControlFlow::Break(())
        }
    })?;
    damaged.map_or(Ok(found), |damaged| Err(Error::Corrupt(damaged)))
}
