//! The store against a small model of its rules, and what it leaves in its tables.

use oxetcd_api::{
    authpb::{Permission, UserAddOptions},
    etcdserverpb::AuthUserAddRequest,
};
use oxetcd_auth::{AuthError, AuthStore, Caller};
use oxetcd_storage::{Buffer, Memory, Table};
use proptest::prelude::*;
use std::{
    collections::{BTreeMap, BTreeSet},
    fmt::Debug,
    sync::Arc,
};

const NAMES: [&str; 3] = ["root", "a", "b"];
const KEYS: [&str; 4] = ["k", "l", "m", "n"];
const HASHES: [&str; 3] = ["", "YQ==", "Yg=="];

#[derive(Clone, Debug)]
enum Change {
    UserAdd(usize),
    PasswordlessAdd(usize),
    SetPassword(usize, usize),
    UserDelete(usize),
    RoleAdd(usize),
    RoleDelete(usize),
    Grant(usize, usize),
    Revoke(usize, usize),
    Permit(usize, usize, i32),
    Forbid(usize, usize),
    Enable,
    Disable,
}

fn change() -> impl Strategy<Value = Change> {
    let name = 0..NAMES.len();
    let key = 0..KEYS.len();
    prop_oneof![
        name.clone().prop_map(Change::UserAdd),
        name.clone().prop_map(Change::PasswordlessAdd),
        (name.clone(), 0..HASHES.len()).prop_map(|(user, hash)| Change::SetPassword(user, hash)),
        name.clone().prop_map(Change::UserDelete),
        name.clone().prop_map(Change::RoleAdd),
        name.clone().prop_map(Change::RoleDelete),
        (name.clone(), name.clone()).prop_map(|(user, role)| Change::Grant(user, role)),
        (name.clone(), name.clone()).prop_map(|(user, role)| Change::Revoke(user, role)),
        (name.clone(), key.clone(), 0..3).prop_map(|(role, key, kind)| Change::Permit(role, key, kind)),
        (name, key).prop_map(|(role, key)| Change::Forbid(role, key)),
        Just(Change::Enable),
        Just(Change::Disable),
    ]
}

#[derive(Default)]
struct Model {
    enabled: bool,
    users: BTreeMap<&'static str, BTreeSet<&'static str>>,
    roles: BTreeMap<&'static str, BTreeMap<&'static str, i32>>,
}

impl Model {
    /// Applies `change`, and returns whether the auth revision rises.
    fn make(&mut self, change: &Change) -> bool {
        match *change {
            Change::SetPassword(name, _) => self.users.contains_key(NAMES[name]),
            Change::UserAdd(name) | Change::PasswordlessAdd(name) => {
                let new = !self.users.contains_key(NAMES[name]);
                self.users.entry(NAMES[name]).or_default();
                new
            }
            Change::UserDelete(name) => {
                !(self.enabled && name == 0) && self.users.remove(NAMES[name]).is_some()
            }
            Change::RoleAdd(name) => {
                let new = !self.roles.contains_key(NAMES[name]);
                self.roles.entry(NAMES[name]).or_default();
                new
            }
            Change::RoleDelete(name) => {
                let gone = !(self.enabled && name == 0) && self.roles.remove(NAMES[name]).is_some();
                if gone {
                    for roles in self.users.values_mut() {
                        roles.remove(NAMES[name]);
                    }
                }
                gone
            }
            Change::Grant(user, role) => {
                let known = role == 0 || self.roles.contains_key(NAMES[role]);
                known && self.users.get_mut(NAMES[user]).is_some_and(|roles| roles.insert(NAMES[role]))
            }
            Change::Revoke(user, role) => {
                !(self.enabled && user == 0 && role == 0)
                    && self.users.get_mut(NAMES[user]).is_some_and(|roles| roles.remove(NAMES[role]))
            }
            Change::Permit(role, key, kind) => {
                self.roles.get_mut(NAMES[role]).map(|keys| keys.insert(KEYS[key], kind)).is_some()
            }
            Change::Forbid(role, key) => {
                self.roles.get_mut(NAMES[role]).is_some_and(|keys| keys.remove(KEYS[key]).is_some())
            }
            Change::Enable => {
                self.enabled |= self.users.get("root").is_some_and(|roles| roles.contains("root"));
                false
            }
            Change::Disable => std::mem::take(&mut self.enabled),
        }
    }

    fn may(&self, user: &str, key: &str, wanted: i32) -> bool {
        let Some(roles) = self.users.get(user).filter(|_| self.enabled) else { return !self.enabled };
        let grants = |kind: &i32| *kind == 2 || *kind == wanted;
        let gives = |role: &&str| self.roles.get(role).is_some_and(|keys| keys.get(key).is_some_and(grants));
        roles.contains("root") || roles.iter().any(gives)
    }
}

fn make(store: &AuthStore, buffer: &Buffer, change: &Change) -> Result<(), AuthError> {
    let step = buffer.begin();
    match *change {
        Change::UserAdd(name) | Change::PasswordlessAdd(name) => {
            let name = NAMES[name].to_owned();
            let options =
                matches!(change, Change::PasswordlessAdd(_)).then_some(UserAddOptions { no_password: true });
            store.user_add(&step, &AuthUserAddRequest { name, options, ..Default::default() })
        }
        Change::SetPassword(name, hash) => store.change_password(&step, NAMES[name], HASHES[hash]),
        Change::UserDelete(name) => store.user_delete(&step, NAMES[name]),
        Change::RoleAdd(name) => store.role_add(&step, NAMES[name]),
        Change::RoleDelete(name) => store.role_delete(&step, NAMES[name]),
        Change::Grant(user, role) => store.grant_role(&step, NAMES[user], NAMES[role]),
        Change::Revoke(user, role) => store.revoke_role(&step, NAMES[user], NAMES[role]),
        Change::Permit(role, key, perm_type) => {
            let permission = Permission { perm_type, key: KEYS[key].into(), range_end: Default::default() };
            store.grant_permission(&step, NAMES[role], Some(&permission))
        }
        Change::Forbid(role, key) => store.revoke_permission(&step, NAMES[role], KEYS[key].as_bytes(), &[]),
        Change::Enable => store.enable(&step),
        Change::Disable => {
            store.disable(&step);
            Ok(())
        }
    }
}

fn agree(store: &AuthStore, model: &Model) {
    assert_eq!(store.is_enabled(), model.enabled);
    assert_eq!(store.users(), model.users.keys().copied().collect::<Vec<_>>());
    assert_eq!(store.roles(), model.roles.keys().copied().collect::<Vec<_>>());
    for user in NAMES {
        let caller = Caller::new(user, store.revision());
        for key in KEYS {
            assert_eq!(
                store.may_read(&caller, key.as_bytes(), &[]).is_ok(),
                model.may(user, key, 0),
                "{user} {key}"
            );
            assert_eq!(store.may_write(&caller, key.as_bytes(), &[]).is_ok(), model.may(user, key, 1));
        }
        let admin = !model.enabled || model.users.get(user).is_some_and(|roles| roles.contains("root"));
        assert_eq!(store.may_administer(&caller).is_ok(), admin);
    }
}

proptest! {
    #[test]
    fn store_matches_model_across_reopening(changes in prop::collection::vec(change(), 0..60)) {
        let buffer = Buffer::new(Arc::new(Memory::new()));
        let store = AuthStore::open(&buffer).expect("memory can be read");
        let mut model = Model::default();
        for change in changes {
            let before = store.revision();
            let made = make(&store, &buffer, &change);
            let counts = model.make(&change);
            prop_assert_eq!(store.revision(), before + u64::from(counts), "{:?} {:?}", change, made);
            agree(&store, &model);
        }
        let again = AuthStore::open(&buffer).expect("memory can be read");
        prop_assert_eq!(again.revision(), store.revision());
        agree(&again, &model);
    }

    #[test]
    fn every_change_of_users_and_roles_survives_a_reload(changes in prop::collection::vec(change(), 0..30)) {
        let (buffer, store) = with_alice();
        for change in changes {
            let made = make(&store, &buffer, &change);
            let reloaded = AuthStore::open(&buffer).expect("memory can be read");
            prop_assert_eq!(contents(&reloaded), contents(&store), "{:?} {:?}", change, made);
        }
    }
}

/// All that `store` shows of its users and roles.
fn contents(store: &AuthStore) -> impl Debug + PartialEq {
    let users =
        NAMES.map(|name| (store.roles_of(name), store.password_of(name), store.is_passwordless(name)));
    (store.is_enabled(), store.revision(), users, NAMES.map(|name| store.permissions_of(name)))
}

fn with_alice() -> (Buffer, AuthStore) {
    let buffer = Buffer::new(Arc::new(Memory::new()));
    let store = AuthStore::open(&buffer).expect("memory can be read");
    for change in
        [Change::UserAdd(0), Change::Grant(0, 0), Change::UserAdd(1), Change::RoleAdd(1), Change::Grant(1, 1)]
    {
        make(&store, &buffer, &change).expect("made");
    }
    make(&store, &buffer, &Change::Permit(1, 0, 2)).expect("made");
    make(&store, &buffer, &Change::Enable).expect("made");
    (buffer, store)
}

#[test]
fn a_change_invalidates_only_the_users_that_it_concerns() {
    let (buffer, store) = with_alice();
    let concerns_alice = [
        (Change::UserAdd(2), false),
        (Change::RoleAdd(2), false),
        (Change::Grant(2, 2), false),
        (Change::Permit(2, 1, 2), false),
        (Change::Permit(1, 0, 1), true),
        (Change::Grant(1, 2), true),
        (Change::Forbid(2, 1), true),
        (Change::Revoke(1, 2), true),
        (Change::RoleDelete(2), false),
        (Change::RoleDelete(1), true),
        (Change::UserDelete(1), true),
    ];
    for (change, concerns) in concerns_alice {
        let before = store.rights_revision("a");
        make(&store, &buffer, &change).expect("made");
        assert_eq!(store.rights_revision("a") != before, concerns, "{change:?}");
    }
}

#[test]
fn old_revision_and_missing_user_are_refused() {
    let (buffer, store) = with_alice();
    let caller = Caller::new("a", store.revision());
    assert_eq!(store.may_read(&caller, b"k", &[]), Ok(()));
    assert_eq!(store.may_read(&Caller::default(), b"k", &[]), Err(AuthError::UserEmpty));
    make(&store, &buffer, &Change::UserAdd(2)).expect("made");
    assert_eq!(store.may_read(&caller, b"k", &[]), Err(AuthError::OldRevision));
    let gone = Caller::new("nobody", store.revision());
    assert_eq!(store.may_read(&gone, b"k", &[]), Err(AuthError::PermissionDenied));
    assert_eq!(store.may_administer(&gone), Err(AuthError::UserNotFound));
}

#[test]
fn the_tables_hold_what_etcd_writes() {
    let (buffer, store) = with_alice();
    let get = |table, key: &[u8]| buffer.get(table, key).expect("memory can be read");
    assert_eq!(get(Table::Auth, b"authEnabled").as_deref(), Some(&[1][..]));
    assert_eq!(get(Table::Auth, b"authRevision").as_deref(), Some(&store.revision().to_be_bytes()[..]));
    // name = 1, roles = 3, options = 4 (there, and empty)
    assert_eq!(get(Table::AuthUsers, b"a").as_deref(), Some(&b"\x0a\x01a\x1a\x01a\x22\x00"[..]));
    // name = 1, keyPermission = 2: permType = 1, key = 2
    assert_eq!(get(Table::AuthRoles, b"a").as_deref(), Some(&b"\x0a\x01a\x12\x05\x08\x02\x12\x01k"[..]));
}

#[test]
fn invalid_key_ranges_are_not_granted() {
    let (buffer, store) = with_alice();
    let step = buffer.begin();
    let grant = |key: &'static [u8], end: &'static [u8]| {
        let permission = Permission { perm_type: 0, key: key.into(), range_end: end.into() };
        store.grant_permission(&step, "a", Some(&permission))
    };
    assert_eq!(grant(b"", b""), Err(AuthError::InvalidManagement));
    assert_eq!(grant(b"k", b"k"), Err(AuthError::InvalidManagement));
    assert_eq!(grant(b"k", b"a"), Err(AuthError::InvalidManagement));
    assert_eq!(grant(b"k", b"\0"), Ok(()));
    assert_eq!(store.grant_permission(&step, "a", None), Err(AuthError::PermissionNotGiven));
}
