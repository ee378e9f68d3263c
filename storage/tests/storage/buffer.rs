//! The write buffer: reads see pending writes, and commits contain only whole steps.

use bytes::Bytes;
use oxetcd_storage::{
    Batch, Buffer, Checkpoint, Durability, Engine, Error, Memory, Result, Size, Table, Visit, VisitFound,
    contract::Model,
};
use proptest::{collection::vec, prelude::*};
use std::{
    ops::ControlFlow::{Break, Continue},
    sync::{Arc, Mutex},
};

/// The memory engine, with a hook before its next scan, and commits that can be made to fail.
#[derive(Default)]
struct Scripted {
    engine: Memory,
    before_scan: Mutex<Option<Box<dyn FnOnce() + Send>>>,
    before_commit: Mutex<Option<Box<dyn FnOnce() + Send>>>,
    refusals: Mutex<usize>,
    lookups: Mutex<usize>,
    /// The durability of each commit that had changes. The others are skipped, as by some libraries.
    commits: Mutex<Vec<Durability>>,
}

impl Engine for Scripted {
    fn name(&self) -> &'static str {
        "scripted"
    }

    fn get(&self, table: Table, key: &[u8]) -> Result<Option<Bytes>> {
        self.engine.get(table, key)
    }

    fn get_many(&self, table: Table, keys: &[&[u8]], visit: &mut VisitFound<'_>) -> Result<()> {
        *self.lookups.lock().unwrap() += 1;
        self.engine.get_many(table, keys, visit)
    }

    fn scan(&self, table: Table, from: &[u8], to: Option<&[u8]>, visit: &mut Visit<'_>) -> Result<()> {
        let before = self.before_scan.lock().unwrap().take();
        if let Some(before) = before {
            before();
        }
        self.engine.scan(table, from, to, visit)
    }

    fn commit(&self, batch: &Batch, durability: Durability) -> Result<()> {
        if let Some(before) = self.before_commit.lock().unwrap().take() {
            before();
        }
        let mut refusals = self.refusals.lock().unwrap();
        if *refusals > 0 {
            *refusals -= 1;
            return Err(Error::Full("as told".into()));
        }
        if !batch.is_empty() {
            self.commits.lock().unwrap().push(durability);
        }
        self.engine.commit(batch, durability)
    }

    fn size(&self) -> Result<Size> {
        self.engine.size()
    }

    fn checkpoint(&self) -> Result<Box<dyn Checkpoint>> {
        self.engine.checkpoint()
    }
}

fn read(buffer: &Buffer, from: &[u8], to: Option<&[u8]>, stop: usize) -> Vec<(Bytes, Bytes)> {
    let mut found = Vec::new();
    let visit = &mut |key: &[u8], value: &[u8]| {
        found.push((Bytes::copy_from_slice(key), Bytes::copy_from_slice(value)));
        if found.len() == stop { Break(()) } else { Continue(()) }
    };
    buffer.scan(Table::Key, from, to, visit).unwrap();
    found
}

fn put(buffer: &Buffer, records: &[(&'static str, &'static str)]) {
    let step = buffer.begin();
    for (key, value) in records {
        step.put(Table::Key, *key, *value);
    }
}

fn text(records: Vec<(Bytes, Bytes)>) -> String {
    let text = |bytes: &Bytes| String::from_utf8_lossy(bytes).into_owned();
    records.iter().map(|(key, value)| format!("{}={}", text(key), text(value))).collect::<Vec<_>>().join(" ")
}

#[derive(Clone, Debug)]
enum Event {
    /// Changes of one step.
    Step(Vec<(u8, Option<u8>)>),
    Commit,
    RefusedCommit,
    Get(Vec<u8>),
    Scan(u8, Option<u8>, usize),
    Checkpoint,
}

fn event() -> impl Strategy<Value = Event> {
    prop_oneof![
        6 => vec((0..40_u8, proptest::option::weighted(0.6, any::<u8>())), 0..6).prop_map(Event::Step),
        2 => Just(Event::Commit),
        1 => Just(Event::RefusedCommit),
        2 => vec(0..40_u8, 0..8).prop_map(Event::Get),
        4 => (0..41_u8, proptest::option::of(0..41_u8), 1..12_usize).prop_map(|(from, to, stop)| Event::Scan(from, to, stop)),
        1 => Just(Event::Checkpoint),
    ]
}

fn key(n: u8) -> Bytes {
    Bytes::copy_from_slice(&[n])
}

proptest! {
    /// Reads see every step and the engine sees only whole steps, whenever commits run or fail.
    #[test]
    fn reads_see_pending_and_committed_writes_alike(events in vec(event(), 0..40)) {
        let engine = Arc::new(Scripted::default());
        let buffer = Buffer::new(engine.clone());
        let mut model = Model::new();
        for event in events {
            match event {
                Event::Step(changes) => {
                    let step = buffer.begin();
                    let mut batch = Batch::new();
                    for (n, value) in changes {
                        match value {
                            Some(value) => {
                                step.put(Table::Key, key(n), key(value));
                                batch.put(Table::Key, key(n), key(value));
                            }
                            None => {
                                step.delete(Table::Key, key(n));
                                batch.delete(Table::Key, key(n));
                            }
                        }
                    }
                    model.apply(&batch);
                }
                Event::Commit => {
                    let is_pending = buffer.pending().ops > 0;
                    prop_assert_eq!(buffer.commit(Durability::Synced).unwrap(), is_pending);
                    prop_assert_eq!(buffer.pending(), Default::default());
                    prop_assert_eq!(&Model::read(&engine.engine), &model);
                }
                Event::RefusedCommit => {
                    *engine.refusals.lock().unwrap() = 1;
                    let before = (buffer.pending(), Model::read(&engine.engine));
                    let needs_sync = engine.commits.lock().unwrap().last() == Some(&Durability::Buffered);
                    prop_assert_eq!(buffer.commit(Durability::Synced).is_err(), before.0.ops > 0 || needs_sync);
                    prop_assert_eq!((buffer.pending(), Model::read(&engine.engine)), before);
                    *engine.refusals.lock().unwrap() = 0;
                }
                Event::Get(keys) => {
                    let keys: Vec<_> = keys.into_iter().map(key).collect();
                    let wanted: Vec<_> = keys.iter().map(|key| model.table(Table::Key).get(key).cloned()).collect();
                    let single: Vec<_> = keys.iter().map(|key| buffer.get(Table::Key, key).unwrap()).collect();
                    prop_assert_eq!(&single, &wanted);
                    let slices: Vec<_> = keys.iter().map(|key| &key[..]).collect();
                    let mut many = Vec::new();
                    let visit = &mut |at: usize, value: Option<&[u8]>| {
                        many.push((at, value.map(Bytes::copy_from_slice)));
                        Continue(())
                    };
                    buffer.get_many(Table::Key, &slices, visit).unwrap();
                    prop_assert_eq!(many, wanted.into_iter().enumerate().collect::<Vec<_>>());
                }
                Event::Scan(from, to, stop) => {
                    let from = key(from);
let to = to.map(key);
                    let inside = |key: &Bytes| *key >= from && to.as_ref().is_none_or(|to| key < to);
                    let records = model.table(Table::Key).iter().filter(|(key, _)| inside(key)).take(stop);
                    let wanted: Vec<_> = records.map(|(key, value)| (key.clone(), value.clone())).collect();
                    prop_assert_eq!(read(&buffer, &from, to.as_deref(), stop), wanted);
                }
                Event::Checkpoint => {
                    prop_assert_eq!(&Model::read_checkpoint(buffer.checkpoint().unwrap().as_ref()), &model);
                }
            }
        }
    }
}

#[test]
fn pending_keys_do_not_split_a_lookup() {
    let engine = Arc::new(Scripted::default());
    let buffer = Buffer::new(engine.clone());
    put(&buffer, &[("b", "b"), ("e", "e"), ("f", "f")]);
    buffer.commit(Durability::Synced).unwrap();
    put(&buffer, &[("a", "a"), ("c", "c"), ("d", "d"), ("g", "g")]);
    let keys: Vec<&[u8]> = b"abcdefg".chunks(1).collect();
    for wanted in 1..=keys.len() {
        let mut found = Vec::new();
        let visit = &mut |at: usize, value: Option<&[u8]>| {
            assert_eq!(value, Some(keys[at]));
            found.push(at);
            if found.len() == wanted { Break(()) } else { Continue(()) }
        };
        buffer.get_many(Table::Key, &keys, visit).unwrap();
        assert!(found.into_iter().eq(0..wanted));
        assert_eq!(std::mem::take(&mut *engine.lookups.lock().unwrap()), usize::from(wanted > 1));
    }
}

#[test]
fn scan_is_consistent_when_a_commit_races_with_its_start() {
    let engine = Arc::new(Scripted::default());
    let buffer = Arc::new(Buffer::new(engine.clone()));
    put(&buffer, &[("a", "1"), ("m", "1"), ("z", "1")]);
    buffer.commit(Durability::Synced).unwrap();
    // These values are pending when the scan starts. Newer values are committed before the scan reads the
    // engine.
    put(&buffer, &[("a", "2"), ("m", "2")]);
    let writer = buffer.clone();
    *engine.before_scan.lock().unwrap() = Some(Box::new(move || {
        put(&writer, &[("a", "3"), ("m", "3"), ("z", "3")]);
        assert!(writer.commit(Durability::Synced).unwrap());
    }));
    assert_eq!(text(read(&buffer, b"", None, 9)), "a=3 m=3 z=3");
    // The same when the engine has nothing in the range, so that its visitor is not called.
    put(&buffer, &[("p", "4")]);
    let writer = buffer.clone();
    *engine.before_scan.lock().unwrap() = Some(Box::new(move || {
        let step = writer.begin();
        step.put(Table::Key, "o", "5");
        step.delete(Table::Key, "p");
        drop(step);
        assert!(writer.commit(Durability::Synced).unwrap());
    }));
    assert_eq!(text(read(&buffer, b"n", Some(b"q"), 9)), "o=5");
}

#[test]
fn a_scan_keeps_the_pending_records_that_are_committed_under_it() {
    let buffer = Buffer::new(Arc::new(Memory::new()));
    put(&buffer, &[("a", "1"), ("c", "1")]);
    buffer.commit(Durability::Synced).unwrap();
    put(&buffer, &[("b", "1"), ("c", "2"), ("d", "1")]);
    let mut found = Vec::new();
    let visit = &mut |key: &[u8], value: &[u8]| {
        if found.is_empty() {
            buffer.commit(Durability::Synced).unwrap();
            put(&buffer, &[("b", "later"), ("e", "later")]);
        }
        found.push((Bytes::copy_from_slice(key), Bytes::copy_from_slice(value)));
        Continue(())
    };
    buffer.scan(Table::Key, b"", None, visit).unwrap();
    assert_eq!(text(found), "a=1 b=1 c=2 d=1");
}

#[test]
fn steps_commit_atomically() {
    const STEPS: u64 = 3000;
    let engine = Arc::new(Memory::new());
    let buffer = Buffer::new(engine.clone());
    std::thread::scope(|scope| {
        let writer = scope.spawn(|| {
            for n in 1..=STEPS {
                let step = buffer.begin();
                for table in Table::ALL {
                    step.put(table, "n", n.to_be_bytes().to_vec());
                }
            }
        });
        let mut last = Bytes::new();
        loop {
            let is_last = writer.is_finished();
            buffer.commit(Durability::Buffered).unwrap();
            let all = Table::ALL.map(|table| engine.get(table, b"n").unwrap().unwrap_or_default());
            assert!(all.iter().all(|n| *n == all[0]), "parts of steps: {all:?}");
            assert!(all[0] >= last);
            last = all[0].clone();
            if is_last {
                break;
            }
        }
        assert_eq!(last, STEPS.to_be_bytes().to_vec());
    });
}

#[test]
fn a_full_engine_gets_deletions_in_pieces_only_for_a_compaction() {
    for is_prepared in [true, false] {
        let engine = Arc::new(Scripted::default());
        let buffer = Buffer::new(engine.clone());
        buffer.begin().put(Table::Meta, "scheduled", "");
        if is_prepared {
            buffer.prepare_compaction().unwrap();
            assert!(engine.get(Table::Meta, b"scheduled").unwrap().is_some());
        }
        for key in ["a", "b"] {
            buffer.begin().delete(Table::Key, key);
        }
        *engine.refusals.lock().unwrap() = 1;
        assert_eq!(buffer.commit(Durability::Buffered).is_ok(), is_prepared);
    }
}

#[test]
fn pieces_are_committed_oldest_first_with_all_other_changes_in_the_last() {
    let mut batch = Batch::new();
    batch.put(Table::Meta, "M", "").delete(Table::Lease, "L");
    for key in ["1", "2", "3", "4", "5"] {
        _ = batch.delete(Table::Key, key);
    }
    batch.put(Table::Key, "K", "");
    for (room, expected) in [(8, "ML12345K "), (4, "12 3 4 5MLK "), (3, "12 3 4 ")] {
        let committed = Mutex::new(Vec::new());
        let outcome = oxetcd_storage::internal::commit_in_pieces(&batch, &|piece| {
            if piece.ops().len() > room {
                return Err(Error::Full("as told".into()));
            }
            committed.lock().unwrap().extend(piece.ops().iter().map(|op| op.key[0]).chain(*b" "));
            Ok(())
        });
        assert_eq!(String::from_utf8(committed.into_inner().unwrap()).unwrap(), expected);
        assert_eq!(outcome.is_ok(), room > 3);
    }
}

#[test]
fn a_layer_is_readable_during_its_commit() {
    let engine = Arc::new(Scripted::default());
    let buffer = Arc::new(Buffer::new(engine.clone()));
    put(&buffer, &[("a", "1"), ("b", "1")]);
    let other = buffer.clone();
    *engine.before_commit.lock().unwrap() = Some(Box::new(move || {
        put(&other, &[("b", "2")]);
        assert_eq!(other.get(Table::Key, b"a").unwrap().unwrap(), "1");
        assert_eq!(text(read(&other, b"", None, 9)), "a=1 b=2");
    }));
    buffer.commit(Durability::Synced).unwrap();
    assert_eq!(text(read(&buffer, b"", None, 9)), "a=1 b=2");
}

#[test]
fn a_synced_commit_syncs_what_earlier_calls_have_drained() {
    let drains: [fn(&Buffer); 2] = [
        |buffer| assert!(buffer.commit(Durability::Buffered).unwrap()),
        |buffer| drop(buffer.checkpoint().unwrap()),
    ];
    for drain in drains {
        let engine = Arc::new(Scripted::default());
        let buffer = Buffer::new(engine.clone());
        put(&buffer, &[("key", "value")]);
        drain(&buffer);
        let before = Model::read(&*engine);
        *engine.refusals.lock().unwrap() = 1;
        buffer.commit(Durability::Synced).expect_err("the sync fails");
        // The first of these repeats the sync, and the second has nothing to do.
        assert!(!buffer.commit(Durability::Synced).unwrap());
        assert!(!buffer.commit(Durability::Synced).unwrap());
        assert_eq!(*engine.commits.lock().unwrap(), [Durability::Buffered, Durability::Synced]);
        assert_eq!(Model::read(&*engine), before);
    }
}
