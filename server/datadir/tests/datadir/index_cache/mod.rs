//! A start from the index cache gives the same store as a full scan, whatever has happened to the directory.

mod member;

use member::{Change, Member};
use oxetcd_datadir::{Offline, Restore};
use oxetcd_storage_bolt::Reader;
use proptest::{collection::vec, prelude::*, sample::Index, test_runner::RngSeed};
use std::{fs, path::Path, time::Duration};

const DB: &str = "member/snap/db";
const CACHE: &str = "member/index-cache";
const WAIT: Duration = Duration::from_secs(60);

/// An operation of a running member.
#[derive(Clone, Debug)]
enum Op {
    Write(Vec<Change>),
    Commit,
    Schedule { kept: i64, skips_hash: bool },
    Compact(usize),
    Defragment,
    Update,
    Rewrite,
    Check,
    SaveSnapshot,
}

/// A change to the directory between two runs.
#[derive(Clone, Debug)]
enum Event {
    Nothing,
    OlderDatabase(Index),
    OlderCache(Index),
    FlipBit(Index),
    Truncate(Index),
    DeleteCache,
    /// As after a kill, which saves no list of free pages.
    LoseFreePages,
    Defragment,
    Convert,
    InstallSnapshot(Index),
    Restore {
        snapshot: Index,
        bump_revision: u64,
    },
    OtherProgram(Vec<Op>),
}

fn store_op() -> impl Strategy<Value = Op> {
    let put = (0..12u8, prop_oneof![0..20usize, 0..6000usize], -1..3i64)
        .prop_map(|(key, bytes, lease)| Change::Put { key, bytes, lease });
    let delete = (0..12u8, 1..4u8).prop_map(|(key, count)| Change::Delete { key, count });
    prop_oneof![
        16 => vec(prop_oneof![3 => put, 1 => delete], 1..4).prop_map(Op::Write),
        4 => Just(Op::Commit),
        2 => (0..4i64, any::<bool>()).prop_map(|(kept, skips_hash)| Op::Schedule { kept, skips_hash }),
        4 => prop_oneof![1..6usize, Just(usize::MAX)].prop_map(Op::Compact),
        1 => Just(Op::Defragment),
    ]
}

fn op() -> impl Strategy<Value = Op> {
    prop_oneof![20 => store_op(), 4 => Just(Op::Update), 1 => Just(Op::Rewrite), 1 => Just(Op::Check), 1 => Just(Op::SaveSnapshot)]
}

fn event() -> impl Strategy<Value = Event> {
    prop_oneof![
        5 => Just(Event::Nothing),
        5 => Just(Event::LoseFreePages),
        2 => any::<Index>().prop_map(Event::OlderDatabase),
        2 => any::<Index>().prop_map(Event::OlderCache),
        1 => any::<Index>().prop_map(Event::FlipBit),
        1 => any::<Index>().prop_map(Event::Truncate),
        3 => prop::sample::select(vec![Event::DeleteCache, Event::Defragment, Event::Convert]),
        1 => any::<Index>().prop_map(Event::InstallSnapshot),
        1 => (any::<Index>(), 0..3u64).prop_map(|(snapshot, bump_revision)| Event::Restore { snapshot, bump_revision }),
        2 => vec(store_op(), 0..15).prop_map(Event::OtherProgram),
    ]
}

/// Files from earlier in a test.
#[derive(Default)]
struct Past {
    databases: Vec<Vec<u8>>,
    caches: Vec<Vec<u8>>,
    snapshots: Vec<Vec<u8>>,
}

fn run(mut member: Member, ops: &[Op], past: &mut Past) {
    past.snapshots.push(member.snapshot());
    for op in ops {
        match *op {
            Op::Write(ref changes) => member.write(changes),
            Op::Commit => member.commit(),
            Op::Schedule { kept, skips_hash } => member.schedule(kept, skips_hash),
            Op::Compact(batches) => member.compact(batches),
            Op::Defragment => member.store.buffer().defragment().unwrap(),
            Op::Update => _ = member.update_cache(),
            Op::Rewrite => _ = member.cache.rewrite(&member.store, &|_| None).unwrap(),
            Op::Check => member.check().unwrap(),
            Op::SaveSnapshot => past.snapshots.push(member.snapshot()),
        }
    }
}

fn happen(event: &Event, dir: &Path, past: &mut Past) {
    let mut cache = fs::read(dir.join(CACHE)).unwrap_or_else(|_| vec![0]);
    past.caches.push(cache.clone());
    past.databases.push(fs::read(dir.join(DB)).unwrap());
    match event {
        Event::Nothing => {}
        Event::OlderDatabase(which) => fs::write(dir.join(DB), which.get(&past.databases)).unwrap(),
        Event::OlderCache(which) => fs::write(dir.join(CACHE), which.get(&past.caches)).unwrap(),
        Event::FlipBit(which) => {
            let bit = which.index(cache.len() * 8);
            cache[bit / 8] ^= 1 << (bit % 8);
            fs::write(dir.join(CACHE), cache).unwrap();
        }
        Event::Truncate(at) => fs::write(dir.join(CACHE), &cache[..at.index(cache.len())]).unwrap(),
        Event::DeleteCache => _ = fs::remove_file(dir.join(CACHE)),
        Event::LoseFreePages => {
            let pages_bytes = Reader::open(dir.join(DB)).unwrap().bytes();
            fs::File::options().write(true).open(dir.join(DB)).unwrap().set_len(pages_bytes).unwrap();
        }
        Event::Defragment => Offline::locate(dir, WAIT).unwrap().defrag(WAIT, &mut |_| {}).unwrap(),
        Event::Convert => {
            for engine in ["lmdb", "bolt"].into_iter().filter(|_| cfg!(feature = "lmdb")) {
                oxetcd_datadir::convert_engine(dir, engine, WAIT, &mut |_, _| {}).unwrap();
            }
        }
        Event::InstallSnapshot(which) => {
            fs::write(dir.join("received"), which.get(&past.snapshots)).unwrap();
            oxetcd_storage_bolt::Bolt::adopt(&dir.join("received"), dir.join(DB)).unwrap();
        }
        Event::Restore { snapshot, bump_revision } => {
            restore_database(dir, &past.snapshots[snapshot.index(past.snapshots.len())], *bump_revision)
        }
        Event::OtherProgram(ops) => run(Member::start(dir, false), ops, past),
    }
}

/// Puts a restored database beside the old cache.
fn restore_database(dir: &Path, snapshot: &[u8], bump_revision: u64) {
    let scratch = tempfile::tempdir().unwrap();
    let restore = Restore {
        snapshot: scratch.path().join("saved"),
        data_dir: scratch.path().join("data"),
        wal_dir: scratch.path().join("wal"),
        members: vec![oxetcd_datadir::Member {
            id: 1,
            peer_urls: vec!["http://a:1".into()],
            ..Default::default()
        }],
        me: 1,
        skip_hash_check: true,
        bump_revision,
        backend: None,
    };
    fs::write(&restore.snapshot, snapshot).unwrap();
    restore.execute(&mut |_| {}).unwrap();
    fs::copy(restore.data_dir.join(DB), dir.join(DB)).unwrap();
}

/// Starts two copies of the directory, with the cache and without. Returns whether the cache was used.
fn assert_equals_full_scan(dir: &Path) -> bool {
    Reader::open(dir.join(DB)).unwrap().check().unwrap();
    let copies = tempfile::tempdir().unwrap();
    let [mut cached, mut scanned] = [true, false].map(|uses_cache| {
        let copy = copies.path().join(uses_cache.to_string());
        fs::create_dir_all(copy.join("member/snap")).unwrap();
        for file in [DB, CACHE].into_iter().filter(|file| dir.join(file).exists()) {
            fs::copy(dir.join(file), copy.join(file)).unwrap();
        }
        Member::start(&copy, uses_cache)
    });
    let size = scanned.store.buffer().size().unwrap();
    assert_eq!(cached.store.buffer().size().unwrap(), size, "before the free pages are found");
    cached.assert_equals(&scanned);
    cached.check().unwrap();
    assert_eq!(cached.store.buffer().size().unwrap(), size);
    cached.compact(usize::MAX);
    scanned.compact(usize::MAX);
    cached.assert_equals(&scanned);
    cached.is_from_cache
}

fn config() -> ProptestConfig {
    let mut config = ProptestConfig { failure_persistence: None, ..ProptestConfig::default() };
    // A case syncs some hundred times.
    config.cases = config.cases.div_ceil(4);
    if config.rng_seed == RngSeed::Random {
        config.rng_seed = RngSeed::Fixed(1);
    }
    config
}

proptest! {
    #![proptest_config(config())]

    #[test]
    #[ignore = "full tier"]
    fn cached_index_matches_full_scan(runs in vec((vec(op(), 0..30), event()), 1..7)) {
        let dir = tempfile::tempdir().unwrap();
        let mut past = Past::default();
        for (ops, event) in &runs {
            run(Member::start(dir.path(), true), ops, &mut past);
            happen(event, dir.path(), &mut past);
            assert_equals_full_scan(dir.path());
        }
    }
}

/// A member with a cache, one of whose keys has been deleted since.
fn after_a_deletion(dir: &Path) -> Member {
    let mut member = Member::start(dir, true);
    for key in 0..10 {
        member.write(&[Change::Put { key, bytes: 3000, lease: 7 }]);
    }
    assert!(member.update_cache());
    member.write(&[Change::Delete { key: 3, count: 1 }]);
    member.write(&[Change::Put { key: 4, bytes: 1, lease: 8 }]);
    member
}

#[test]
fn the_cache_is_used_after_a_compaction_only_if_it_was_extended_first() {
    for is_extended in [true, false] {
        for batches in [0, 2, usize::MAX] {
            let dir = tempfile::tempdir().unwrap();
            let mut member = after_a_deletion(dir.path());
            member.schedule(0, true);
            assert!(!is_extended || member.update_cache());
            member.compact(batches);
            member.store.buffer().defragment().unwrap();
            drop(member);
            assert_eq!(assert_equals_full_scan(dir.path()), is_extended);
        }
    }
}

#[test]
fn a_restored_bump_marker_voids_the_cache() {
    let dir = tempfile::tempdir().unwrap();
    let mut member = after_a_deletion(dir.path());
    member.schedule(0, true);
    member.compact(usize::MAX);
    assert!(member.update_cache());
    assert!(member.store.restore_bump_marker(&member.store.buffer().begin(), 5).unwrap());
    member.commit();
    drop(member);
    assert!(!assert_equals_full_scan(dir.path()));
}

#[test]
fn the_check_finds_a_record_that_changed_under_the_cache() {
    let dir = tempfile::tempdir().unwrap();
    drop(after_a_deletion(dir.path()));
    let mut file = fs::read(dir.path().join(DB)).unwrap();
    let at = file.windows(4).position(|bytes| bytes == b"\x0a\x02k\x05").unwrap();
    file[at + 2] = b'K';
    fs::write(dir.path().join(DB), file).unwrap();
    let error = Member::start(dir.path(), true).check().unwrap_err();
    assert!(error.to_string().contains("that the index cache lists"), "{error}");
}

#[test]
fn no_first_segment_is_written_during_a_compaction() {
    let dir = tempfile::tempdir().unwrap();
    let mut member = after_a_deletion(dir.path());
    member.schedule(0, true);
    let store = member.store.clone();
    let begin_compaction = &mut |_: &[u8]| {
        member.compact(1);
        oxetcd_mvcc::Result::<()>::Ok(())
    };
    assert!(store.write_cache_segment(None, &|_| None, begin_compaction).unwrap().is_none());
    assert!(!member.cache.rewrite(&store, &|_| None).unwrap());
    member.compact(usize::MAX);
    assert!(member.cache.rewrite(&store, &|_| None).unwrap());
}

#[test]
fn a_foreign_or_damaged_cache_is_not_used() {
    let [dir, other] = [(); 2].map(|()| tempfile::tempdir().unwrap());
    drop([&dir, &other].map(|dir| after_a_deletion(dir.path())));
    assert!(assert_equals_full_scan(dir.path()));
    let [database, intact] = [DB, CACHE].map(|file| fs::read(dir.path().join(file)).unwrap());
    let is_used = |cache: &[u8]| {
        fs::write(dir.path().join(DB), &database).unwrap();
        fs::write(dir.path().join(CACHE), cache).unwrap();
        Member::start(dir.path(), true).is_from_cache
    };
    assert!(!is_used(&fs::read(other.path().join(CACHE)).unwrap()));
    for at in (0..intact.len()).step_by(3) {
        let mut damaged = intact.clone();
        damaged[at] ^= 1;
        assert!(!is_used(&damaged), "byte {at}");
    }
    assert!(is_used(&intact));
}
