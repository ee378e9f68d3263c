//! The four levels of isolation, against the history of a store that forgets nothing.

use crate::support::{config, delete, ms, now, put, run};
use bytes::Bytes;
use futures::future;
use oxetcd_api::{etcdserverpb::RangeRequest, mvccpb::KeyValue};
use oxetcd_concurrency::{
    Error, Isolation, Kv, Stm,
    simulation::{Cluster, Fault, Schedule, SimError, SimKv, Simulation},
    transact,
};
use proptest::{collection::vec, prelude::*};
use std::{
    cell::{Cell, RefCell},
    collections::BTreeMap,
    rc::Rc,
};

type Keys = BTreeMap<Bytes, KeyValue>;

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
    /// The reads of every attempt, including those that did not commit.
    attempts: Vec<Vec<Read>>,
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
        Isolation::ReadCommitted => {
            // A commit without writes is an empty transaction, to which a lagging member may respond with a
            // revision from before the reads.
            let committed = if wrote == 0 { revisions } else { &revisions[..=before] };
            let was_committed =
                |read| committed.iter().any(|keys| all_as_at(std::slice::from_ref(read), keys));
            record.reads.iter().all(was_committed)
        }
    }
}

/// Runs `ops`, and records the reads that reached the store. Reads of the transaction's own writes must
/// return those writes.
async fn body(
    kv: &SimKv,
    stm: &Stm<SimKv>,
    ops: &[Op],
    tag: &str,
) -> Result<(Vec<Read>, Vec<&'static str>), Error<SimError>> {
    let mut reads = Vec::new();
    let mut writes = Vec::new();
    let mut own = BTreeMap::new();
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
        kv.sleep(ms(1)).await;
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

/// Runs `ops` as one transaction, whose values begin with `tag`.
async fn record(kv: SimKv, level: Isolation, ops: Vec<Op>, tag: String) -> Record {
    let attempts = RefCell::new(Vec::new());
    let attempt = async |stm| {
        let (reads, writes) = body(&kv, &stm, &ops, &tag).await?;
        attempts.borrow_mut().push(reads.clone());
        Ok::<_, Error<SimError>>((reads, writes))
    };
    let committed = transact(&kv, level, &attempt).await.unwrap();
    let (reads, writes) = committed.value;
    Record { level, attempts: attempts.into_inner(), reads, writes, revision: committed.response.revision() }
}

/// Returns the keys as of each revision, indexed by revision.
fn history(cluster: &Cluster) -> Vec<Keys> {
    let read = |revision| now(cluster.kv().range(RangeRequest { revision, ..RangeRequest::prefix("") }));
    let keys_at =
        |revision: i64| read(revision.max(1)).kvs.into_iter().map(|kv| (kv.key.clone(), kv)).collect();
    (0..=read(0).revision()).map(keys_at).collect()
}

proptest! {
    #![proptest_config(config(200))]

    #[test]
    fn isolation_level_guarantees_hold(programs in vec((0usize..4, vec(op(), 1..6)), 2..7), schedule: Schedule) {
        Simulation::new().only([Fault::StaleRead, Fault::SlowMessage]).run(&schedule, async |cluster| {
            let clients = programs.into_iter().enumerate().map(|(number, (level, ops))| {
                let tag = format!("t{number}");
                cluster.spawn(tag.clone(), |kv| record(kv, LEVELS[level], ops, tag))
            });
            let records = future::join_all(clients).await;
            let revisions = history(&cluster);
            for (number, record) in records.into_iter().map(Option::unwrap).enumerate() {
                let Record { level, reads, revision, .. } = &record;
                let is_own = |kv: &KeyValue| kv.mod_revision == *revision && kv.value.starts_with(format!("t{number}").as_bytes());
                // Deleting a missing key changes nothing, and creates no revision.
                if record.writes.is_empty() || revisions[*revision as usize].values().any(is_own) {
                    assert!(holds(&record, &revisions), "{level:?}: {reads:?} before {revision}");
                }
                // At the two highest levels every attempt reads a single revision, even if it does not
                // commit.
                for reads in record.attempts.iter().filter(|_| LEVELS[..2].contains(level)) {
                    assert!(revisions.iter().any(|keys| all_as_at(reads, keys)), "of no single revision: {reads:?}");
                }
            }
        })?;
    }
}

#[test]
fn a_transaction_runs_again_when_its_snapshot_is_compacted() {
    let trace = run(async |cluster, kv| {
        kv.inject(Fault::Compaction);
        let body = async |stm: Stm<SimKv>| {
            if stm.get("a").await?.is_none() {
                put(&cluster, "a", "1");
            }
            stm.get("b").await?;
            stm.get("a").await
        };
        let committed = transact(&kv, Isolation::default(), &body).await.unwrap();
        assert_eq!(committed.value, Some("1".into()));
    });
    assert!(trace.to_string().contains("error: required revision has been compacted"), "{trace}");
}

/// Runs one transaction that reads `first` and `second`, and writes `written`. After its first read, another
/// client writes the keys `by`. Returns what each attempt has read.
fn disturbed(
    level: Isolation,
    first: &'static str,
    second: Option<&'static str>,
    written: &'static str,
    by: &'static [&'static str],
) -> Vec<Vec<Option<Bytes>>> {
    let attempts = Rc::new(RefCell::new(Vec::new()));
    let recorded = attempts.clone();
    run(async move |cluster, kv| {
        for key in KEYS {
            put(&cluster, key, "0");
        }
        let body = async |stm: Stm<SimKv>| {
            let mut reads = vec![stm.get(first).await?];
            for key in by.iter().filter(|_| recorded.borrow().is_empty()) {
                put(&cluster, key, "1");
            }
            if let Some(second) = second {
                reads.push(stm.get(second).await?);
            }
            stm.put(written, "mine");
            recorded.borrow_mut().push(reads);
            Ok::<_, Error<SimError>>(())
        };
        transact(&kv, level, &body).await.unwrap();
        assert_eq!(cluster.get(written).unwrap().value, "mine");
    });
    attempts.take()
}

#[test]
fn conflict_retries_depend_on_isolation_level() {
    let runs = |first, written, by| LEVELS.map(|level| disturbed(level, first, None, written, by).len());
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
    let seen = LEVELS.map(|level| disturbed(level, "a", Some("b"), "d", &["a", "b"]).remove(0));
    let old = vec![value("0"), value("0")];
    let torn = vec![value("0"), value("1")];
    assert_eq!(seen, [old.clone(), old, torn.clone(), torn]);
}

/// As in Go's client: a deleted key has no revision to compare.
#[test]
fn deleting_a_key_conflicts_only_if_it_was_read() {
    for is_read in [false, true] {
        run(async move |cluster, kv| {
            put(&cluster, "written", "0");
            let runs = Cell::new(0);
            let body = async |stm: Stm<SimKv>| {
                stm.get(if is_read { "written" } else { "other" }).await?;
                runs.set(runs.get() + 1);
                delete(&cluster, 0);
                stm.put("written", "mine");
                Ok::<_, Error<SimError>>(())
            };
            transact(&kv, Isolation::SerializableSnapshot, &body).await.unwrap();
            assert_eq!(runs.get(), 1 + usize::from(is_read));
        });
    }
}

#[test]
fn a_run_that_ignores_a_failed_read_does_not_commit() {
    for (level, failures) in LEVELS.into_iter().flat_map(|level| [(level, 1), (level, 2)]) {
        run(async move |cluster, kv| {
            put(&cluster, "from", "7");
            for _ in 0..failures {
                kv.inject(Fault::LostRequest);
            }
            let body = async |stm: Stm<SimKv>| {
                stm.put("to", stm.get("from").await.unwrap_or_default().unwrap_or_default());
                Ok::<_, Error<SimError>>(())
            };
            let error = transact(&kv, level, body).await.err();
            assert_eq!(error, (failures > 1).then_some(Error::Store(SimError::Unavailable)));
            assert_eq!(cluster.get("to").map(|kv| kv.value), (failures == 1).then(|| "7".into()));
        });
    }
}
