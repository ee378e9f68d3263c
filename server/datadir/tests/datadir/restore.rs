//! Restores a snapshot into a data directory on every engine, and reads its contents back.

use oxetcd_api::{Revision, mvccpb::KeyValue};
use oxetcd_consensus::{OsDisk, SnapStore, Wal, WalOptions};
use oxetcd_datadir::{
    DatadirError, Export, FileEngine, FileStatus, Marker, Member, Migrated, Offline, Restore, RestoreSource,
    member_id, migrate_schema, open_reader, replace_file,
};
use oxetcd_machine::meta::{Applied, CHECKPOINT_TERM, Notes};
use oxetcd_mvcc::Store;
use oxetcd_storage::{Batch, Buffer, Engine, Table};
use oxetcd_storage_bolt::{plan, write};
use prost::Message;
use sha2::{Digest, Sha256};
use std::{collections::BTreeMap, fs, ops::ControlFlow, path::Path, sync::Arc, time::Duration};

const WAIT: Duration = Duration::from_secs(60);
const KEYS: i64 = 500;

type Tables = BTreeMap<&'static str, BTreeMap<Vec<u8>, Vec<u8>>>;

/// A store with keys, a deleted one among them, users, and members of an old cluster.
fn old_cluster() -> Tables {
    let mut batch = Batch::new();
    let notes = Notes {
        applied: Applied { index: 999, term: 7 },
        conf_state: Some(br#"{"voters":[5],"auto_leave":false}"#.to_vec()),
        storage_version: Some("3.6.0".to_owned()),
    };
    notes.put_into(&mut batch);
    batch.put(Table::Members, &b"5"[..], &br#"{"id":5,"peerURLs":["http://old:1"]}"#[..]);
    batch.put(Table::MembersRemoved, &b"6"[..], &b"removed"[..]);
    batch.put(Table::Cluster, &b"clusterVersion"[..], &b"3.6.0"[..]);
    batch.put(Table::AuthUsers, &b"root"[..], &b"user"[..]);
    for number in 2..2 + KEYS {
        let record = KeyValue {
            key: format!("key{number}").into_bytes().into(),
            value: vec![b'v'; 50].into(),
            create_revision: number,
            mod_revision: number,
            version: 1,
            lease: 0,
        };
        batch.put(Table::Key, Revision::new(number, 0).to_bytes().to_vec(), record.encode_to_vec());
    }
    let deleted = KeyValue { key: b"key2".to_vec().into(), ..KeyValue::default() };
    batch.put(Table::Key, Revision::new(2 + KEYS, 0).to_tombstone_bytes().to_vec(), deleted.encode_to_vec());
    let mut tables: Tables = Table::ALL.iter().map(|table| (table.name(), BTreeMap::new())).collect();
    for op in batch.ops() {
        let records = tables.entry(op.table.name()).or_default();
        records.insert(op.key.to_vec(), op.value.as_deref().unwrap_or_default().to_vec());
    }
    tables
}

/// As `etcdctl snapshot save` leaves it: a database with its checksum behind it.
fn save(tables: &Tables, path: &Path) {
    let names: Vec<_> = tables.keys().collect();
    let scan = |at: usize, visit: &mut oxetcd_storage_bolt::Visit<'_>| {
        let _ = tables[*names[at]].iter().try_for_each(|(key, value)| visit(key, value));
        Ok::<(), std::convert::Infallible>(())
    };
    let layout = plan(&names, scan).expect("records in order");
    let mut file = write(&names, layout, Vec::new(), scan).expect("the same records");
    let checksum = Sha256::digest(&file);
    file.extend_from_slice(&checksum);
    fs::write(path, file).expect("written");
}

fn restore(dir: &Path, backend: Option<&str>) -> Restore {
    let urls = vec!["http://127.0.0.1:2380".to_owned()];
    let me = member_id(&urls, "token").get();
    Restore {
        snapshot: dir.join("snapshot.db"),
        data_dir: dir.join("data"),
        wal_dir: dir.join("data/member/wal"),
        members: vec![Member { id: me, name: "m".to_owned(), peer_urls: urls, ..Member::default() }],
        me,
        skip_hash_check: false,
        bump_revision: 0,
        backend: backend.map(str::to_owned),
    }
}

fn table(engine: &dyn Engine, table: Table) -> BTreeMap<Vec<u8>, Vec<u8>> {
    let mut found = BTreeMap::new();
    let checkpoint = engine.checkpoint().expect("readable");
    let mut visit = |key: &[u8], value: &[u8]| {
        found.insert(key.to_vec(), value.to_vec());
        ControlFlow::Continue(())
    };
    checkpoint.scan(table, b"", &mut visit).expect("readable");
    found
}

fn notes(engine: &dyn Engine) -> Notes {
    let mut notes = Notes::default();
    for (key, value) in &table(engine, Table::Meta) {
        notes.take(key, value);
    }
    notes
}

fn backends() -> Vec<Option<&'static str>> {
    let mut all = vec![None];
    #[cfg(feature = "lmdb")]
    all.push(Some("lmdb"));
    #[cfg(feature = "sled")]
    all.push(Some("sled"));
    all
}

#[test]
fn a_data_dir_has_the_old_keys_and_the_new_members() {
    for backend in backends() {
        let dir = tempfile::tempdir().expect("a folder");
        let old = old_cluster();
        save(&old, &dir.path().join("snapshot.db"));
        let restore = restore(dir.path(), backend);
        restore.execute(&mut |_| {}).expect("restored");
        let engine =
            Offline::locate(&restore.data_dir, WAIT).and_then(|data| data.open_engine(WAIT)).expect("found");
        assert_eq!(table(&*engine, Table::Key), old["key"], "{backend:?}");
        assert_eq!(table(&*engine, Table::AuthUsers), old["authUsers"]);
        assert_eq!(table(&*engine, Table::Cluster), old["cluster"]);
        assert!(table(&*engine, Table::MembersRemoved).is_empty());
        let members = table(&*engine, Table::Members);
        assert_eq!(members.keys().collect::<Vec<_>>(), [format!("{:x}", restore.me).as_bytes()]);
        let found = notes(&*engine);
        assert_eq!(found.applied, Applied { index: 1, term: 1 });
        assert_eq!(found.storage_version.as_deref(), Some("3.6.0"));
        let (_wal, replay) =
            Wal::open_newest(Arc::new(OsDisk), &restore.wal_dir, WalOptions::default()).expect("a log");
        assert_eq!((replay.start.index(), replay.hard_state.commit()), (1, 1));
        let snapshots = SnapStore::new(Arc::new(OsDisk), &restore.data_dir.join("member/snap"));
        let snapshot = snapshots.load_newest(Some(&replay.snapshots)).expect("listed").expect("a snapshot");
        assert_eq!(snapshot.metadata.and_then(|metadata| metadata.index), Some(1));
        drop(engine);
        assert!(
            restore.execute(&mut |_| {}).unwrap_err().to_string().contains("not empty"),
            "nothing is overwritten"
        );
    }
}

#[test]
fn a_restore_drops_the_vote_on_an_earlier_one() {
    for is_provisional in [false, true] {
        let dir = tempfile::tempdir().expect("a folder");
        let restore = restore(dir.path(), None);
        save(&old_cluster(), &restore.snapshot);
        fs::create_dir_all(restore.data_dir.join("member")).expect("created");
        let snap_dir = restore.data_dir.join("member/snap");
        Marker::Restored.store(&snap_dir, "an earlier vote").expect("stored");
        match is_provisional {
            true => restore.execute_provisionally(&mut |_| {}).expect("restored"),
            false => restore.execute(&mut |_| {}).expect("restored"),
        }
        assert_eq!(Marker::Restored.note(&snap_dir), is_provisional.then(String::new));
    }
}

#[test]
fn every_restore_invalidates_lease_checkpoints() {
    let mut old = old_cluster();
    old.entry("meta").or_default().insert(CHECKPOINT_TERM.to_vec(), 1_u64.to_be_bytes().to_vec());
    for backend in backends() {
        let dir = tempfile::tempdir().expect("a folder");
        let restore = restore(dir.path(), backend);
        save(&old, &restore.snapshot);
        restore.execute(&mut |_| {}).expect("restored");
        let engine =
            Offline::locate(&restore.data_dir, WAIT).and_then(|data| data.open_engine(WAIT)).expect("found");
        let mut in_dir = table(&*engine, Table::Meta);
        assert!(!in_dir.contains_key(CHECKPOINT_TERM));
        // A database gets the same metadata, apart from raft's configuration.
        in_dir.remove(&b"confState"[..]);
        let source = RestoreSource::open(&restore.snapshot, false, &mut |_| {}).expect("opened");
        let mut contents = source.contents(0).expect("readable");
        let in_database = contents.table(Table::Meta).expect("readable");
        assert_eq!(Vec::from_iter(in_database.keys()), Vec::from_iter(in_dir.keys()));
    }
}

#[test]
fn skipped_revisions_are_compacted_and_never_seen_again() {
    for backend in backends() {
        let dir = tempfile::tempdir().expect("a folder");
        save(&old_cluster(), &dir.path().join("snapshot.db"));
        let restore = Restore { bump_revision: 1_000_000, ..restore(dir.path(), backend) };
        restore.execute(&mut |_| {}).expect("restored");
        let buffer =
            Offline::locate(&restore.data_dir, WAIT).and_then(|data| data.open_buffer(WAIT)).expect("found");
        let (store, compaction) = Store::open(buffer, &mut |_, _| {}).expect("a store");
        let bumped = 2 + KEYS + 1_000_000;
        assert_eq!((store.revision(), store.compacted()), (bumped, bumped), "{backend:?}");
        assert!(compaction.is_some());
    }
}

#[test]
fn a_bump_raises_the_revision_even_if_no_record_has_it() {
    for (mark, expected) in
        [(None, 2), (Some("finishedCompactRev"), 9001), (Some("scheduledCompactRev"), 9001)]
    {
        let dir = tempfile::tempdir().expect("a folder");
        let mut tables = old_cluster();
        tables.insert("key", BTreeMap::new());
        let compacted = mark.map(|key| (key.into(), Revision::new(9000, 0).to_bytes().to_vec()));
        tables.entry("meta").or_default().extend(compacted);
        save(&tables, &dir.path().join("snapshot.db"));
        let restore = Restore { bump_revision: 1, ..restore(dir.path(), None) };
        restore.execute(&mut |_| {}).expect("restored");
        let buffer =
            Offline::locate(&restore.data_dir, WAIT).and_then(|data| data.open_buffer(WAIT)).expect("found");
        let (store, _) = Store::open(buffer, &mut |_, _| {}).expect("a store");
        assert_eq!(store.revision(), expected, "{mark:?}");
    }
}

#[test]
fn bad_snapshot_or_options_fail_and_leave_no_data_dir() {
    let dir = tempfile::tempdir().expect("a folder");
    let path = dir.path().join("snapshot.db");
    save(&old_cluster(), &path);
    let whole = fs::read(&path).expect("read");
    let refused = |bytes: &[u8], change: &dyn Fn(&mut Restore)| {
        fs::write(&path, bytes).expect("written");
        let mut restore = restore(dir.path(), None);
        change(&mut restore);
        let error = restore.execute(&mut |_| {}).expect_err("refused").to_string();
        assert!(!restore.data_dir.exists(), "{error}");
        error
    };
    let mut flipped = whole.clone();
    flipped[5000] ^= 1;
    assert!(refused(&flipped, &|_| {}).starts_with("expected sha256 ["));
    assert!(
        refused(&whole[..whole.len() - 32], &|_| {}).contains("missing hash but --skip-hash-check=false")
    );
    let skip = |restore: &mut Restore| restore.skip_hash_check = true;
    let tar = [&[0; 257][..], b"ustar", &[0; 250], &whole].concat();
    for (bytes, cause) in [
        (&b""[..], "it is empty"),
        (b"\x1f\x8b\x08\0", "compressed with gzip"),
        (&tar, "a tar archive"),
        (b"<Error>AccessDenied</Error>\n", "it is text"),
        (&[1; 4096], "not a bbolt file"),
        (&whole[..4096 * 3], "truncated"),
    ] {
        for error in [refused(bytes, &|_| {}), refused(bytes, &skip)] {
            assert!(error.contains(cause), "{cause}: {error}");
        }
    }
    assert!(refused(b"nothing", &skip).contains("snapshot.db"));
    assert!(refused(&whole, &|restore| restore.bump_revision = u64::MAX).contains("overflow"));
    assert!(
        refused(&whole, &|restore| restore.backend = Some("memory".to_owned())).contains("not persistent")
    );
    assert!(
        refused(&whole, &|restore| restore.backend = Some("btree".to_owned()))
            .contains("unknown storage backend")
    );
    fs::remove_file(&path).expect("removed");
    assert!(restore(dir.path(), None).execute(&mut |_| {}).unwrap_err().to_string().contains("no such file"));
}

#[test]
fn snapshot_status_is_unchanged_by_defrag() {
    let dir = tempfile::tempdir().expect("a folder");
    let path = dir.path().join("snapshot.db");
    save(&old_cluster(), &path);
    let status =
        |path: &Path| FileStatus::inspect(&open_reader(path, WAIT).expect("a database")).expect("whole");
    let found = status(&path);
    assert_eq!((found.revision, found.total_keys, &found.version[..]), (2 + KEYS, KEYS as u64 - 1, "3.6.0"));
    let snap = dir.path().join("member/snap");
    fs::create_dir_all(&snap).expect("made");
    fs::copy(&path, snap.join("db")).expect("copied");
    let offline = Offline::locate(dir.path(), WAIT).expect("found");
    offline.defrag(WAIT, &mut |_| {}).expect("defragmented");
    assert_eq!(status(&snap.join("db")), found);
    let engine = FileEngine::new(open_reader(&path, WAIT).expect("a database"));
    let (store, _) = Store::open(Arc::new(Buffer::new(Arc::new(engine))), &mut |_, _| {}).expect("a store");
    assert_eq!(store.hash_kv(0).expect("a hash").0.revision, 2 + KEYS);
}

#[test]
fn a_layout_is_migrated_up_and_down() {
    for backend in backends() {
        let dir = tempfile::tempdir().expect("a folder");
        save(&old_cluster(), &dir.path().join("snapshot.db"));
        let restore = restore(dir.path(), backend);
        restore.execute(&mut |_| {}).expect("restored");
        let go = |target, force| migrate_schema(&restore.data_dir, target, force, WAIT);
        assert_eq!(go((3, 6), false).expect("migrated"), Migrated::UpToDate);
        assert_eq!(go((3, 7), false).expect("migrated"), Migrated::Done, "{backend:?}");
        assert_eq!(go((3, 5), false).expect("migrated"), Migrated::Done);
        assert_eq!(go((3, 5), false).expect("migrated"), Migrated::UpToDate);
        assert!(go((4, 0), false).unwrap_err().to_string().contains("major"));
        assert!(go((3, 8), false).unwrap_err().to_string().contains("not supported"));
        assert_eq!(go((3, 8), true).expect("migrated"), Migrated::Forced);
    }
}

#[test]
#[cfg(feature = "lmdb")]
fn schema_migration_updates_engine_and_exported_db() {
    let dir = tempfile::tempdir().expect("a folder");
    save(&old_cluster(), &dir.path().join("snapshot.db"));
    let restore = restore(dir.path(), Some("lmdb"));
    restore.execute(&mut |_| {}).expect("restored");
    let path = restore.data_dir.join("member/snap/db");
    let find =
        || Offline::locate(&restore.data_dir, WAIT).expect("found").open_engine(WAIT).expect("readable");
    // As a clean stop leaves it.
    replace_file(&path, |file| {
        let export = Export::new(find().checkpoint().expect("readable")).expect("readable");
        export.write(export.plan().expect("planned"), file).map(drop).map_err(DatadirError::from)
    })
    .expect("written");
    let in_file = || notes(&FileEngine::new(open_reader(&path, WAIT).expect("a database"))).storage_version;
    for (target, named) in [((3, 5), None), ((3, 6), Some("3.6.0".to_owned()))] {
        assert_eq!(migrate_schema(&restore.data_dir, target, false, WAIT).expect("migrated"), Migrated::Done);
        assert_eq!(in_file(), named);
        assert_eq!(
            migrate_schema(&restore.data_dir, target, false, WAIT).expect("migrated"),
            Migrated::UpToDate
        );
    }
}

/// Timeout for attempts that must fail while the lock is held.
const SHORT: Duration = Duration::from_millis(1);

/// Runs a restore, and calls `meanwhile` once, as soon as `when` holds.
fn restore_while(
    restore: &Restore,
    when: impl Fn() -> bool,
    meanwhile: impl FnOnce(),
) -> Result<(), DatadirError> {
    let mut meanwhile = Some(meanwhile);
    let done = restore.execute(&mut |_| {
        if when()
            && let Some(meanwhile) = meanwhile.take()
        {
            meanwhile();
        }
    });
    assert!(meanwhile.is_none(), "it came to that");
    done
}

#[test]
fn a_database_is_rewritten_by_one_command_at_a_time() {
    let dir = tempfile::tempdir().expect("a folder");
    save(&old_cluster(), &dir.path().join("snapshot.db"));
    let restore = restore(dir.path(), None);
    restore.execute(&mut |_| {}).expect("restored");
    let path = restore.data_dir.join("member/snap/db");
    let status = || FileStatus::inspect(&open_reader(&path, WAIT).expect("a database")).expect("whole");
    let before = status();
    let find = || Offline::locate(&restore.data_dir, WAIT).expect("found");
    let mut others = Vec::new();
    find()
        .defrag(WAIT, &mut |_| {
            if others.is_empty() {
                others.push(find().defrag(SHORT, &mut |_| {}));
                others.push(migrate_schema(&restore.data_dir, (3, 5), false, SHORT).map(drop));
            }
        })
        .expect("defragmented");
    for other in others {
        assert!(other.expect_err("refused").to_string().contains("in use"));
    }
    assert_eq!(status(), before);
    assert_eq!(migrate_schema(&restore.data_dir, (3, 5), false, WAIT).expect("migrated"), Migrated::Done);
}

#[test]
fn failed_concurrent_restore_deletes_no_data() {
    for backend in backends() {
        let dir = tempfile::tempdir().expect("a folder");
        save(&old_cluster(), &dir.path().join("snapshot.db"));
        let restore = restore(dir.path(), backend);
        let keys = || {
            let data = Offline::locate(&restore.data_dir, WAIT).expect("whole");
            table(&*data.open_engine(WAIT).expect("readable"), Table::Key).len()
        };
        // A competing restore finishes first.
        let late = restore_while(&restore, || true, || restore.execute(&mut |_| {}).expect("restored"));
        assert!(late.is_err(), "{backend:?}");
        assert_eq!(keys(), old_cluster()["key"].len());
        fs::remove_dir_all(&restore.data_dir).expect("removed");
        // A competing restore starts while this restore is running.
        let begun = || restore.data_dir.exists();
        let other =
            || assert!(restore.execute(&mut |_| {}).unwrap_err().to_string().contains("another process"));
        restore_while(&restore, begun, other).expect("restored");
        assert_eq!(keys(), old_cluster()["key"].len());
        let log = fs::read_dir(&restore.wal_dir).expect("a log").flatten();
        assert_eq!(log.map(|file| file.file_name()).collect::<Vec<_>>().len(), 1, "no room is kept for more");
    }
}

/// Copies a directory in this process. A child process would briefly inherit the file locks of concurrent
/// tests.
fn copy_all(from: &Path, to: &Path) -> std::io::Result<()> {
    fs::create_dir(to)?;
    for entry in fs::read_dir(from)? {
        let entry = entry?;
        let to = to.join(entry.file_name());
        if entry.file_type()?.is_dir() {
            copy_all(&entry.path(), &to)?;
        } else {
            fs::copy(entry.path(), to)?;
        }
    }
    Ok(())
}

#[test]
fn killed_restore_is_reported_as_incomplete() {
    for backend in backends() {
        let dir = tempfile::tempdir().expect("a folder");
        save(&old_cluster(), &dir.path().join("snapshot.db"));
        let first = restore(dir.path(), backend);
        // A copy taken during the restore equals what a kill would leave.
        let killed = dir.path().join("killed");
        let copy = || copy_all(&first.data_dir, &killed).expect("copied");
        restore_while(&first, || first.data_dir.exists(), copy).expect("restored");
        let advice = "is incomplete: the command that created it was interrupted. Remove the directory";
        let found = Offline::locate(&killed, WAIT).err().expect("refused").to_string();
        assert!(found.contains(advice), "{found}");
        let again = Restore { data_dir: killed.clone(), wal_dir: killed.join("member/wal"), ..first };
        assert!(again.execute(&mut |_| {}).unwrap_err().to_string().contains(advice));
        assert!(killed.exists());
    }
}

#[test]
#[cfg(target_os = "linux")]
fn root_restores_without_the_right_to_change_owners() {
    use rustix::thread::{CapabilitySet, capabilities, set_capabilities};
    let dir = tempfile::tempdir().expect("a directory");
    let restore = restore(dir.path(), None);
    save(&old_cluster(), &restore.snapshot);
    fs::create_dir(&restore.data_dir).expect("created");
    if std::os::unix::fs::chown(&restore.data_dir, Some(1234), Some(5678)).is_err() {
        return oxetcd_testkit::skip("files of other users need root");
    }
    // Capabilities belong to a thread.
    let restoring = std::thread::spawn(move || {
        let mut sets = capabilities(None).expect("readable");
        sets.effective.remove(CapabilitySet::CHOWN);
        set_capabilities(None, sets).expect("dropping one is permitted");
        restore.execute(&mut |_| {}).map_err(|error| error.to_string())
    });
    assert_eq!(restoring.join().expect("no panic"), Ok(()));
    assert!(dir.path().join("data/member/snap/db").exists());
}
