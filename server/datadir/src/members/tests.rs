//! Directories as each release leaves them, with the records that it does not read gone stale.

use super::*;
use crate::{encode_state, v2_membership};
use oxetcd_api::{
    etcdserverpb::{InternalRaftRequest, Request},
    membershippb::ClusterMemberAttrSetRequest,
};
use oxetcd_consensus::{
    OsDisk, RestoredLog, SnapStore, Wal, WalOptions,
    driver::snapshot_record,
    raftpb::{Entry, EntryType, HardState, Snapshot, SnapshotMetadata},
};
use oxetcd_machine::{
    Member,
    MemberChange::{self, Add, Promote, Remove, Update},
    MemberId, Members, V2Records,
    meta::{self, Applied},
};
use oxetcd_storage::{Buffer, Memory, Table};
use oxetcd_v2::{Expiry, Tree};
use prost::Message;
use std::{collections::BTreeSet, path::PathBuf, sync::Arc};

const TERM: u64 = 2;

fn voter(id: u64) -> Member {
    Member { id: MemberId::new(id), peer_urls: vec![format!("http://m{id}")], ..Member::default() }
}

fn learner(id: u64) -> Member {
    Member { is_learner: true, ..voter(id) }
}

fn voters(ids: &[u64]) -> Vec<Member> {
    ids.iter().copied().map(voter).collect()
}

fn ids(numbers: &[u64]) -> BTreeSet<MemberId> {
    numbers.iter().copied().map(MemberId::new).collect()
}

fn roles(voters: &[u64], learners: &[u64]) -> Roles {
    Roles { voters: ids(voters), learners: ids(learners) }
}

fn list_into(buffer: &Buffer, members: Vec<Member>, removed: &[u64]) -> Members {
    let stored = Members::open(buffer).unwrap();
    let members = members.into_iter().map(|member| (member.id, member)).collect();
    stored.replace(&buffer.begin(), members, ids(removed));
    stored
}

fn memory() -> Buffer {
    Buffer::new(Arc::new(Memory::new()))
}

/// A WAL and snapshot files, and a database that has applied all of them.
struct Dir {
    dir: tempfile::TempDir,
    wal: Wal,
    index: u64,
    database: Buffer,
}

impl Dir {
    /// A directory whose WAL begins with a snapshot of the voters `ids`, as after a restore.
    fn of(ids: &[u64]) -> Self {
        let dir = tempfile::tempdir().unwrap();
        let options = WalOptions { fsync: false, ..WalOptions::default() };
        let wal = Wal::create(Arc::new(OsDisk), &dir.path().join("wal"), b"", options).unwrap();
        let mut new = Dir { dir, wal, index: 9, database: memory() };
        new.snapshot(voters(ids), &roles(ids, &[]), &Tree::default());
        new.put("/0/version", "3.5.0");
        new
    }

    fn append(&mut self, kind: EntryType, data: Vec<u8>) {
        self.index += 1;
        let term = Some(TERM);
        let index = Some(self.index);
        let entry = Entry { r#type: Some(kind.into()), term, index, data: Some(data.into()) };
        self.wal.append(&[entry], Some(&HardState { term, vote: None, commit: index }), true).unwrap();
        meta::set_applied(&self.database.begin(), Applied { index: self.index, term: TERM });
    }

    fn log(&mut self, changes: impl IntoIterator<Item = MemberChange>) {
        for change in changes {
            self.append(EntryType::EntryConfChange, encode_change(1, change).encode_to_vec());
        }
    }

    fn put(&mut self, path: &str, value: &str) {
        let method = Some("PUT".into());
        let path = Some(path.into());
        let val = Some(value.into());
        self.append(
            EntryType::EntryNormal,
            Request { id: Some(1), method, path, val, ..Request::default() }.encode_to_vec(),
        );
    }

    /// Returns the file's path.
    fn snapshot(&mut self, members: Vec<Member>, raft: &Roles, tree: &Tree) -> PathBuf {
        let (cluster, _) = v2_membership::cluster(&list_into(&memory(), members, &[]));
        let conf_state = Some(raft.to_conf_state());
        let index = Some(self.index);
        let snapshot = Snapshot {
            data: Some(v2_membership::save(tree, &cluster).unwrap().into()),
            metadata: Some(SnapshotMetadata { conf_state, index, term: Some(TERM) }),
        };
        SnapStore::new(Arc::new(OsDisk), self.dir.path()).save(&snapshot).unwrap();
        self.wal.save_snapshot(&snapshot_record(&snapshot)).unwrap();
        self.dir.path().join(format!("{TERM:016x}-{:016x}.snap", self.index))
    }

    /// Fills the database's member tables and `confState`.
    fn tables(&self, members: Vec<Member>, removed: &[u64], raft: &Roles) -> &Self {
        list_into(&self.database, members, removed);
        meta::set_conf_state(&self.database.begin(), encode_state(&raft.to_conf_state()));
        self
    }

    fn written_by_etcd(&self, version: &str) -> &Self {
        let members = Members::open(&self.database).unwrap();
        let step = self.database.begin();
        members.set_cluster_version(&step, version.to_owned());
        meta::follow_cluster_version(&step, version);
        step.put(Table::Meta, meta::V2_STALE, "");
        self
    }

    fn establish(&mut self, occasion: Occasion) -> Result<Established, EstablishError> {
        let wal_dir = self.dir.path().join("wal");
        // Reading needs the WAL's lock.
        let other = Wal::create(
            Arc::new(OsDisk),
            tempfile::tempdir_in(&self.dir).unwrap().keep().as_path(),
            b"",
            WalOptions::default(),
        );
        std::mem::replace(&mut self.wal, other.unwrap()).close().unwrap();
        let (replay, entries) =
            oxetcd_consensus::internal::WalEntries::open(Arc::new(OsDisk), &wal_dir).unwrap();
        let log = RestoredLog::from(replay);
        let files = RaftFiles {
            log: &log,
            entries: Some(&entries),
            snap_dir: self.dir.path(),
            wal_dir: Some(&wal_dir),
        };
        let found = establish(&self.database, &files, occasion)?;
        assert_eq!(found.membership, Membership::stored(&self.database).unwrap());
        assert_eq!(self.database.get(Table::Meta, meta::V2_STALE).unwrap(), None);
        Ok(found)
    }

    fn start(&mut self) -> Membership {
        self.establish(Occasion::Start(MemberId::new(1))).unwrap().membership
    }

    fn refusal(&mut self) -> String {
        match self.establish(Occasion::Start(MemberId::new(1))) {
            Err(EstablishError::Refused(refusal)) => refusal.to_string(),
            other => panic!("not refused: {other:?}"),
        }
    }

    fn v2_paths(&self) -> Vec<String> {
        let tree = V2Records::in_buffer(&self.database).unwrap().to_tree().unwrap();
        tree.files("/").into_iter().filter(|file| file.path.len() > 2).map(|file| file.path).collect()
    }
}

fn assert_members(found: &Membership, members: &[Member], removed: &[u64]) {
    assert_eq!(found.members.values().cloned().collect::<Vec<_>>(), members);
    assert_eq!(found.removed, ids(removed));
    assert_eq!(found.mismatch(), None);
}

#[test]
fn conf_state_key_is_ignored_for_all_etcd_releases() {
    for version in ["3.5.0", "3.6.0", "3.7.0"] {
        let mut dir = Dir::of(&[1, 2, 3]);
        dir.tables(voters(&[1, 2, 3]), &[], &roles(&[1], &[])).written_by_etcd(version);
        assert_members(&dir.start(), &voters(&[1, 2, 3]), &[]);
    }
}

#[test]
fn under_3_5_the_v2_store_and_the_log_replace_the_member_tables() {
    let mut dir = Dir::of(&[1, 2, 5]);
    let moved = vec!["http://new".to_owned()];
    dir.log([
        Add(learner(3)),
        Promote(MemberId::new(3)),
        Update { id: MemberId::new(2), peer_urls: moved.clone() },
        Remove(MemberId::new(5)),
    ]);
    dir.put("/0/members/1/attributes", r#"{"name":"one","clientURLs":["http://client"]}"#);
    dir.tables(vec![voter(1), voter(2), learner(3), voter(9)], &[2, 5], &roles(&[9], &[]))
        .written_by_etcd("3.5.0");
    let first = Member { name: "one".into(), client_urls: vec!["http://client".into()], ..voter(1) };
    assert_members(&dir.start(), &[first, Member { peer_urls: moved, ..voter(2) }, voter(3)], &[5]);
}

#[test]
fn a_storage_version_from_a_newer_backup_does_not_hide_3_5() {
    let mut dir = Dir::of(&[1]);
    dir.tables(voters(&[1, 9]), &[], &Roles::default()).written_by_etcd("3.5.0");
    meta::set_storage_version(&dir.database.begin(), "3.7.0");
    assert_members(&dir.start(), &voters(&[1]), &[]);
    assert_eq!(meta::storage_version(&dir.database).unwrap().as_deref(), Some("3.5.0"));
}

#[test]
fn replay_rejects_previously_rejected_conf_changes() {
    for version in ["3.5.0", "3.6.0"] {
        let mut dir = Dir::of(&[1, 2]);
        dir.log([
            Add(Member { id: MemberId::new(7), ..voter(2) }),
            Promote(MemberId::new(8)),
            Remove(MemberId::new(2)),
            Add(voter(2)),
        ]);
        // The limit was two learners, as only the database shows.
        dir.log([Add(learner(3)), Add(learner(4)), Add(learner(5))]);
        let members = vec![voter(1), learner(3), learner(4)];
        dir.tables(members.clone(), &[2], &Roles::default()).written_by_etcd(version);
        assert_members(&dir.start(), &members, &[2]);
    }
}

#[test]
fn under_3_6_lost_promotions_are_repaired_and_extra_members_refused() {
    let mut dir = Dir::of(&[1, 2]);
    dir.tables(vec![voter(1), learner(2)], &[1], &Roles::default()).written_by_etcd("3.6.0");
    assert_members(&dir.start(), &voters(&[1, 2]), &[]);

    let surplus = || {
        let dir = Dir::of(&[1, 2]);
        dir.tables(voters(&[1, 2, 0xab]), &[], &Roles::default()).written_by_etcd("3.6.0");
        dir
    };
    let refusal = surplus().refusal();
    assert!(
        refusal.contains("has the voters [1, 2, ab], but raft's configuration has the voters [1, 2]"),
        "{refusal}"
    );
    assert!(refusal.contains("`etcdctl member remove` at this member for ab:"), "{refusal}");
    // A leader's snapshot cannot be refused, and a forced start removes all others anyway.
    assert_eq!(surplus().establish(Occasion::Snapshot).unwrap().membership.raft, roles(&[1, 2], &[]));
    assert_eq!(
        surplus().establish(Occasion::ForcedStart(MemberId::new(1))).unwrap().membership.raft,
        roles(&[1, 2, 0xab], &[])
    );
}

#[test]
fn etcd_3_6_is_recognized_in_a_cluster_that_stays_at_3_5() {
    let published_by = |member_id| {
        let mut dir = Dir::of(&[1, 2]);
        let cluster_member_attr_set =
            Some(ClusterMemberAttrSetRequest { member_id, member_attributes: None });
        let request = InternalRaftRequest { cluster_member_attr_set, ..Default::default() };
        dir.append(EntryType::EntryNormal, request.encode_to_vec());
        dir.tables(voters(&[1, 2, 9]), &[], &Roles::default()).written_by_etcd("3.5.0");
        dir
    };
    assert!(published_by(1).refusal().contains("at this member for 9:"));
    assert_members(&published_by(2).start(), &voters(&[1, 2]), &[]);
}

#[test]
fn a_learner_with_new_urls_is_taken_over_only_if_its_role_is_certain() {
    let moved = Member { peer_urls: vec!["http://new".to_owned()], ..learner(2) };
    let with_stored = |stored: Member| {
        let mut dir = Dir::of(&[1]);
        dir.log([Add(learner(2)), Update { id: MemberId::new(2), peer_urls: moved.peer_urls.clone() }]);
        dir.tables(vec![voter(1), stored], &[], &Roles::default()).written_by_etcd("3.5.0");
        dir
    };
    assert_members(&with_stored(moved.clone()).start(), &[voter(1), moved.clone()], &[]);
    assert!(with_stored(learner(2)).refusal().contains("--snapshot-count=1"));
    // The snapshot of an early release.
    let mut dir = with_stored(learner(2));
    dir.snapshot(voters(&[1, 2]), &roles(&[1], &[2]), &Tree::default());
    assert!(dir.refusal().contains("at this member for 2:"));
}

#[test]
fn under_3_7_the_member_tables_decide() {
    let mut dir = Dir::of(&[1, 2]);
    dir.tables(vec![voter(1), voter(2), learner(3)], &[], &Roles::default()).written_by_etcd("3.7.0");
    assert_members(&dir.start(), &[voter(1), voter(2), learner(3)], &[]);
}

#[test]
fn an_unreadable_snapshot_file_is_replaced_by_an_older_one_or_refused() {
    let broken = |version| {
        let mut dir = Dir::of(&[1]);
        dir.put("/1/key", "value");
        std::fs::write(dir.snapshot(voters(&[1]), &roles(&[1], &[]), &Tree::default()), "").unwrap();
        dir.tables(voters(&[1]), &[], &Roles::default()).written_by_etcd(version);
        dir
    };
    let mut dir = broken("3.5.0");
    assert_members(&dir.start(), &voters(&[1]), &[]);
    assert_eq!(dir.v2_paths(), ["/1/key"]);

    let without_older = |version| {
        let dir = broken(version);
        std::fs::remove_file(dir.dir.path().join(format!("{TERM:016x}-{:016x}.snap", 9))).unwrap();
        dir
    };
    let refusal = without_older("3.5.0").refusal();
    assert!(
        refusal.contains("000000000000000b.snap") && refusal.contains("without the v2 keys"),
        "{refusal}"
    );
    assert_members(&without_older("3.7.0").start(), &voters(&[1]), &[]);
}

#[test]
fn v2_data_ignored_by_3_6_is_dropped_only_if_3_6_ran() {
    let mut tree = Tree::default();
    tree.set("/1/_hidden", Some("value"), Expiry::default(), 0).unwrap();
    tree.set("/2/users", None, Expiry::default(), 0).unwrap();
    assert!(!tree.needs_v2_support());
    let kept = |version, tree: &Tree, is_stored| {
        let mut dir = Dir::of(&[1]);
        dir.snapshot(voters(&[1]), &roles(&[1], &[]), tree);
        if is_stored {
            let mut copy = Tree::from_snapshot(tree.to_snapshot(None).unwrap().as_bytes()).unwrap();
            V2Records::replace(&dir.database, &mut copy).unwrap();
        }
        dir.tables(voters(&[1]), &[], &Roles::default()).written_by_etcd(version);
        dir.start();
        dir.v2_paths().len()
    };
    assert_eq!(
        [kept("3.5.0", &tree, false), kept("3.6.0", &tree, false), kept("3.6.0", &tree, true)],
        [2, 0, 2]
    );
    tree.set("/2/users/app", Some("{}"), Expiry::default(), 0).unwrap();
    assert!(tree.needs_v2_support());
    assert_eq!(kept("3.6.0", &tree, false), 2);
}

#[test]
fn v2_keys_that_only_the_database_has_are_dropped_with_a_warning() {
    for (version, is_in_snapshot) in [("3.5.0", false), ("3.7.0", false), ("3.7.0", true)] {
        let mut tree = Tree::default();
        for path in ["/1/a", "/1/dir/b"] {
            tree.set(path, Some("value"), Expiry::default(), 0).unwrap();
        }
        let mut dir = Dir::of(&[1]);
        if is_in_snapshot {
            dir.snapshot(voters(&[1]), &roles(&[1], &[]), &tree);
        }
        V2Records::replace(&dir.database, &mut tree).unwrap();
        dir.tables(voters(&[1]), &[], &roles(&[1], &[])).written_by_etcd(version);
        let warnings = dir.establish(Occasion::Start(MemberId::new(1))).unwrap().warnings.concat();
        let has_warned = warnings.contains("v2 keys (2)") && warnings.contains("oxetcd's etcdutl");
        assert_eq!(has_warned, !is_in_snapshot, "{warnings}");
    }
}

#[test]
fn non_utf8_role_name_is_refused() {
    let mut dir = Dir::of(&[1]);
    dir.tables(voters(&[1]), &[], &Roles::default()).written_by_etcd("3.5.0");
    dir.database.begin().put(Table::AuthRoles, &b"caf\xe9"[..], "");
    let refusal = dir.refusal();
    assert!(refusal.contains(r#"role "caf\xe9" is not UTF-8"#), "{refusal}");
}

/// Returns raft's voters after a start. The true voters are 1 to 3, but an earlier release has written
/// `stored` to the database and to a snapshot.
fn after_repair(stored: &[u64], changes: &[MemberChange]) -> Vec<u64> {
    let mut dir = Dir::of(&[1, 2, 3]);
    dir.log(changes.iter().cloned());
    dir.snapshot(voters(&[1, 2, 3]), &roles(stored, &[]), &Tree::default());
    dir.tables(voters(&[1, 2, 3]), &[], &roles(stored, &[]));
    dir.start().raft.voters.into_iter().map(MemberId::get).collect()
}

#[test]
fn conf_state_is_repaired_only_if_no_minority_could_have_committed() {
    for safe in [&[7, 8, 9][..], &[1, 2, 3, 9], &[1, 2, 9], &[1, 8, 9]] {
        assert_eq!(after_repair(safe, &[]), [1, 2, 3], "{safe:?}");
    }
    assert_eq!(after_repair(&[1], &[]), [1]);
    // Earlier quorums are unknown after a change.
    assert_eq!(after_repair(&[1, 2, 9], &[Add(voter(4)), Remove(MemberId::new(4))]), [1, 2, 9]);
}

#[test]
fn member_list_is_repaired_only_if_wal_confirms_conf_state() {
    let stale = || vec![voter(1), learner(2), voter(9)];
    let mut dir = Dir::of(&[1, 2]);
    dir.tables(stale(), &[], &roles(&[1, 2], &[]));
    assert_members(&dir.start(), &voters(&[1, 2]), &[]);

    let mut dir = Dir::of(&[1, 2]);
    dir.tables(stale(), &[], &roles(&[1, 2, 8], &[]));
    let found = dir.start();
    assert_eq!(
        (found.members.into_values().collect::<Vec<_>>(), found.raft),
        (stale(), roles(&[1, 2, 8], &[]))
    );
}

#[test]
fn repair_requests_snapshot_on_each_start_until_saved() {
    let mut dir = Dir::of(&[1]);
    dir.snapshot(voters(&[1]), &roles(&[9], &[]), &Tree::default());
    dir.tables(voters(&[1]), &[], &roles(&[9], &[]));
    for warnings in [1, 0] {
        let found = dir.establish(Occasion::Start(MemberId::new(1))).unwrap();
        assert_eq!((found.is_snapshot_outdated, found.warnings.len()), (true, warnings));
    }
    let mut other = Dir::of(&[1]);
    other.tables(voters(&[1]), &[], &roles(&[1], &[]));
    assert!(!other.establish(Occasion::Start(MemberId::new(1))).unwrap().is_snapshot_outdated);
}
