//! Each user's permissions, merged over its roles.
//!
//! A change only invalidates the users that it concerns. Their permissions are merged again at their next
//! request.

use crate::Intervals;
use oxetcd_api::authpb::{Permission, Role, User, permission::Type};
use std::{
    collections::{BTreeMap, BTreeSet, HashMap},
    sync::OnceLock,
};

pub(crate) const ROOT: &str = "root";

pub(crate) fn has_root_role(user: &User) -> bool {
    user.roles.iter().any(|role| role == ROOT)
}

/// Whether `permission` includes the right `wanted`.
pub(crate) fn allows(permission: &Permission, wanted: Type) -> bool {
    permission.perm_type == Type::Readwrite as i32 || permission.perm_type == wanted as i32
}

/// One user's permissions.
#[derive(Debug)]
pub(crate) struct Rights {
    pub(crate) is_root: bool,
    pub(crate) read: Intervals,
    pub(crate) write: Intervals,
}

struct Entry {
    /// The revision of the last invalidation.
    revision: u64,
    merged: OnceLock<Rights>,
}

/// The rights of all users. Every change of a user's roles, or of a role's permissions, must be reported to
/// it.
#[derive(Default)]
pub(crate) struct RightsIndex {
    by_user: HashMap<String, Entry>,
    /// The users that have each role.
    holders: HashMap<String, BTreeSet<String>>,
    /// The revision that the current change will get.
    revision: u64,
}

impl RightsIndex {
    pub(crate) fn new(users: &BTreeMap<String, User>, revision: u64) -> Self {
        let mut index = RightsIndex { revision, ..RightsIndex::default() };
        for (name, user) in users {
            index.add_user(name);
            for role in &user.roles {
                index.grant_role(name, role);
            }
        }
        index
    }

    /// Returns a user's rights, and merges them first if a change has invalidated them.
    pub(crate) fn get(
        &self,
        name: &str,
        users: &BTreeMap<String, User>,
        roles: &BTreeMap<String, Role>,
    ) -> Option<&Rights> {
        let merged = &self.by_user.get(name)?.merged;
        merged.get().or_else(|| users.get(name).map(|user| merged.get_or_init(|| merge(user, roles))))
    }

    /// The number of users.
    pub(crate) fn user_count(&self) -> usize {
        self.by_user.len()
    }

    pub(crate) fn revision(&self, name: &str) -> Option<u64> {
        self.by_user.get(name).map(|entry| entry.revision)
    }

    /// Sets the revision that the following invalidations record.
    pub(crate) fn begin_change(&mut self, revision: u64) {
        debug_assert!(revision >= self.revision, "the auth revision never falls");
        self.revision = revision;
    }

    pub(crate) fn add_user(&mut self, name: &str) {
        self.by_user.insert(name.to_owned(), Entry { revision: self.revision, merged: OnceLock::new() });
    }

    pub(crate) fn remove_user(&mut self, name: &str, roles: &[String]) {
        for role in roles {
            self.revoke_role(name, role);
        }
        self.by_user.remove(name);
    }

    pub(crate) fn grant_role(&mut self, name: &str, role: &str) {
        self.holders.entry(role.to_owned()).or_default().insert(name.to_owned());
        invalidate(&mut self.by_user, name, self.revision);
    }

    pub(crate) fn revoke_role(&mut self, name: &str, role: &str) {
        if let Some(holders) = self.holders.get_mut(role) {
            holders.remove(name);
        }
        invalidate(&mut self.by_user, name, self.revision);
    }

    pub(crate) fn role_changed(&mut self, role: &str) {
        for name in self.holders.get(role).into_iter().flatten() {
            invalidate(&mut self.by_user, name, self.revision);
        }
    }

    /// Returns the users that had the role.
    pub(crate) fn remove_role(&mut self, role: &str) -> BTreeSet<String> {
        self.role_changed(role);
        self.holders.remove(role).unwrap_or_default()
    }
}

fn invalidate(by_user: &mut HashMap<String, Entry>, name: &str, revision: u64) {
    debug_assert!(by_user.contains_key(name), "only existing users hold roles");
    if let Some(entry) = by_user.get_mut(name) {
        *entry = Entry { revision, merged: OnceLock::new() };
    }
}

fn merge(user: &User, roles: &BTreeMap<String, Role>) -> Rights {
    let granted = |wanted: Type| {
        let permissions = user.roles.iter().filter_map(|role| roles.get(role));
        let permissions = permissions.flat_map(|role| &role.key_permission);
        let granted = permissions.filter(|permission| allows(permission, wanted));
        Intervals::union(granted.map(|permission| (&permission.key[..], &permission.range_end[..])))
    };
    Rights { is_root: has_root_role(user), read: granted(Type::Read), write: granted(Type::Write) }
}
