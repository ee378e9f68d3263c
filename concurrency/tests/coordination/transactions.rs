//! The four levels of isolation, against the history of a store that forgets nothing.

use crate::{
    lines::run,
    memory::{Failure, Keys, Memory, pause},
    scheduler::Scheduler,
};
use bytes::Bytes;
use futures::FutureExt;
use oxetcd_concurrency::{Error, Isolation, Stm, transact};
use proptest::prelude::*;
use std::{
    collections::BTreeMap,
    sync::{
        Arc, Mutex,
        atomic::{AtomicUsize, Ordering::Relaxed},
    },
};

const LEVELS: [Isolation; 4] = [
    Isolation::SerializableSnapshot,
    Isolation::Serializable,
    Isolation::RepeatableReads,
    Isolation::ReadCommitted,
];
const KEYS: [&str; 4] = ["a", "b", "c", "d"];

type Read = (&'static str, Option<Bytes>);

/// One operation of a transaction.
#[derive(Clone, Copy, Debug)]
enum Op {
    Get(usize),
    Put(usize),
    Delete(usize),
}

/// The reads and writes of a transaction's final attempt.
struct Record {
    level: Isolation,
    reads: Vec<Read>,
    writes: Vec<&'static str>,
    /// Revision of its commit.
    revision: i64,
}

fn value_at(keys: &Keys, key: &str) -> Option<Bytes> {
    keys.get(key.as_bytes()).map(|kv| kv.value.clone())
}

fn all_as_at(reads: &[Read], keys: &Keys) -> bool {
    reads.iter().all(|(key, value)| value_at(keys, key) == *value)
}

/// Whether `record` meets the guarantees of its isolation level.
fn holds(record: &Record, revisions: &[Keys]) -> bool {
    let wrote = record.writes.len();
    let before = if wrote == 0 { record.revision } else { record.revision - 1 } as usize;
    let unchanged = all_as_at(&record.reads, &revisions[before]);
    let moments = || (1..=before).rev().filter(|at| all_as_at(&record.reads, &revisions[*at]));
    let same =
        |at: usize, key: &&str| revisions[at].get(key.as_bytes()) == revisions[before].get(key.as_bytes());
    match record.level {
        Isolation::SerializableSnapshot => {
            unchanged
                && (record.reads.is_empty()
                    || moments().any(|at| record.writes.iter().all(|key| same(at, key))))
        }
        Isolation::Serializable | Isolation::RepeatableReads => unchanged,
        Isolation::ReadCommitted => record
            .reads
            .iter()
            .all(|read| revisions[..=before].iter().any(|keys| all_as_at(std::slice::from_ref(read), keys))),
    }
}

/// Runs `ops`, and records the reads that reached the store. Reads of the transaction's own writes must
/// return those writes.
async fn body(
    stm: &Stm<Memory>,
    ops: &[Op],
    tag: &str,
) -> Result<(Vec<Read>, Vec<&'static str>), Error<Failure>> {
    let (mut reads, mut writes, mut own) = (Vec::new(), Vec::new(), BTreeMap::new());
    for (at, op) in ops.iter().enumerate() {
        match *op {
            Op::Get(key) => {
                let found = stm.get(KEYS[key]).await?;
                match own.get(KEYS[key]) {
                    Some(written) => assert_eq!(found, *written, "a transaction does not see its own write"),
                    None => reads.push((KEYS[key], found)),
                }
            }
            Op::Put(key) => {
                let value = Bytes::from(format!("{tag}.{at}"));
                stm.put(KEYS[key], value.clone());
                own.insert(KEYS[key], Some(value));
                writes.push(KEYS[key]);
            }
            Op::Delete(key) => {
                stm.delete(KEYS[key]);
                own.insert(KEYS[key], None);
                writes.push(KEYS[key]);
            }
        }
        pause().await;
    }
    Ok((reads, writes))
}

fn op() -> impl Strategy<Value = Op> {
    prop_oneof![
        3 => (0usize..4).prop_map(Op::Get),
        2 => (0usize..4).prop_map(Op::Put),
        1 => (0usize..4).prop_map(Op::Delete),
    ]
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(200))]

    #[test]
    fn isolation_level_guarantees_hold(
        programs in prop::collection::vec((0usize..4, prop::collection::vec(op(), 1..6)), 2..7),
        choices in prop::collection::vec(0usize..1000, 0..300),
    ) {
        let mut scheduler = Scheduler::default();
        let memory = Memory::new(&scheduler.left);
        let records: Arc<Mutex<Vec<Record>>> = Arc::default();
        // At the two highest levels every attempt reads a single revision, even if it does not commit.
        let seen: Arc<Mutex<Vec<Vec<Read>>>> = Arc::default();
        let tasks: Vec<_> = programs.into_iter().enumerate().map(|(number, (level, ops))| {
            let (memory, records, seen) = (memory.clone(), records.clone(), seen.clone());
            scheduler.add(async move {
                let (level, tag) = (LEVELS[level], format!("t{number}"));
                let (ops, tag, seen) = (&ops, &tag, &seen);
                let done = transact(&memory, level, |stm| async move {
                    let outcome = body(&stm, ops, tag).await?;
                    if matches!(level, Isolation::SerializableSnapshot | Isolation::Serializable) {
                        seen.lock().unwrap().push(outcome.0.clone());
                    }
                    Ok::<_, Error<Failure>>(outcome)
                }).await.unwrap();
                let (reads, writes) = done.value;
                let revision = done.response.header.unwrap().revision;
                let changed = memory.revisions()[revision as usize].values().any(|kv| kv.mod_revision == revision && kv.value.starts_with(tag.as_bytes()));
                // Deleting a missing key changes nothing, and creates no revision.
                if changed || writes.is_empty() {
                    records.lock().unwrap().push(Record { level, reads, writes, revision });
                }
            }.boxed())
        }).collect();
        for choice in choices {
            scheduler.step(choice);
        }
        prop_assert!(scheduler.run_until(|scheduler| tasks.iter().all(|task| !scheduler.is_running(*task))), "stuck");
        let revisions = memory.revisions();
        for record in records.lock().unwrap().iter() {
            prop_assert!(holds(record, &revisions), "{:?}: {:?} before {}", record.level, record.reads, record.revision);
        }
        for reads in seen.lock().unwrap().iter() {
            prop_assert!(revisions.iter().any(|keys| all_as_at(reads, keys)), "of no one moment: {:?}", reads);
        }
    }
}

/// Runs one transaction with a concurrent write after its first read. Returns the number of attempts, and whether the
/// first pair it read was consistent.
fn disturbed(
    level: Isolation,
    first: &'static str,
    second: Option<&'static str>,
    written: &'static str,
    by: &'static [&'static str],
) -> (usize, Vec<Option<Bytes>>) {
    let mut scheduler = Scheduler::default();
    let memory = Memory::new(&scheduler.left);
    for key in KEYS {
        memory.set(key, 0);
    }
    let outcome: Arc<Mutex<(usize, Vec<Option<Bytes>>)>> = Arc::default();
    let (store, shared) = (memory.clone(), outcome.clone());
    let task = scheduler.add(
        async move {
            let (store, shared) = (&store, &shared);
            transact(store, level, |stm| async move {
                let mut reads = vec![stm.get(first).await?];
                let runs = {
                    let mut shared = shared.lock().unwrap();
                    shared.0 += 1;
                    shared.0
                };
                if runs == 1 {
                    by.iter().for_each(|key| store.set(key, 1));
                }
                if let Some(second) = second {
                    reads.push(stm.get(second).await?);
                }
                stm.put(written, "mine");
                if runs == 1 {
                    shared.lock().unwrap().1 = reads;
                }
                Ok::<_, Error<Failure>>(())
            })
            .await
            .unwrap();
        }
        .boxed(),
    );
    assert!(scheduler.run_until(|scheduler| !scheduler.is_running(task)));
    assert_eq!(memory.keys()[written.as_bytes()].value, "mine");
    let outcome = outcome.lock().unwrap();
    outcome.clone()
}

#[test]
fn conflict_retries_depend_on_isolation_level() {
    let runs = |first, written, by| LEVELS.map(|level| disturbed(level, first, None, written, by).0);
    // A key that was read has changed: all levels but the lowest retry.
    assert_eq!(runs("a", "a", &["a"]), [2, 2, 2, 1]);
    // A key that is only written has changed: only the highest level retries.
    assert_eq!(runs("a", "b", &["b"]), [2, 1, 1, 1]);
    // Something else has changed.
    assert_eq!(runs("a", "b", &["c"]), [1, 1, 1, 1]);
}

#[test]
fn serializable_levels_read_one_revision() {
    let value = |text: &'static str| Some(Bytes::from_static(text.as_bytes()));
    let seen = LEVELS.map(|level| disturbed(level, "a", Some("b"), "d", &["a", "b"]).1);
    let (old, torn) = (vec![value("0"), value("0")], vec![value("0"), value("1")]);
    assert_eq!(seen, [old.clone(), old, torn.clone(), torn]);
}

/// As in Go's client: a deleted key has no revision to compare.
#[test]
fn deleting_a_key_conflicts_only_if_it_was_read() {
    for is_read in [false, true] {
        let mut scheduler = Scheduler::default();
        let memory = Memory::new(&scheduler.left);
        memory.set("written", 0);
        let store = memory.clone();
        run(&memory, &mut scheduler, async move {
            let (store, runs) = (&store, &AtomicUsize::new(0));
            let body = |stm: Stm<Memory>| async move {
                stm.get(if is_read { "written" } else { "other" }).await?;
                runs.fetch_add(1, Relaxed);
                store.delete(0);
                stm.put("written", "mine");
                Ok::<_, Error<Failure>>(())
            };
            transact(store, Isolation::SerializableSnapshot, body).await.unwrap();
            assert_eq!(runs.load(Relaxed), 1 + usize::from(is_read));
        });
    }
}

#[test]
fn a_run_that_ignores_a_failed_read_does_not_commit() {
    for (level, failures) in LEVELS.into_iter().flat_map(|level| [(level, 1), (level, 2)]) {
        let mut scheduler = Scheduler::default();
        let memory = Memory::new(&scheduler.left);
        memory.set("from", 7);
        memory.fail_reads(failures);
        let store = memory.clone();
        run(&memory, &mut scheduler, async move {
            let body = |stm: Stm<Memory>| async move {
                stm.put("to", stm.get("from").await.unwrap_or_default().unwrap_or_default());
                Ok::<_, Error<Failure>>(())
            };
            let error = transact(&store, level, body).await.err();
            assert_eq!(error, (failures > 1).then_some(Error::Store(Failure::AnswerLost)));
            assert_eq!(value_at(&store.keys(), "to"), (failures == 1).then(|| "7".into()));
        });
    }
}
