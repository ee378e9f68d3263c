//! The suite for an engine under the store: random requests, with commits, compactions and crashes at any
//! point.

use super::{
    history::{Check, Reads, answer, response},
    model::Model,
    op::{Op, distance, place, wide_op},
    preload::Preload,
};
use crate::{Compaction, HistoryLimit, LeaseBinding, Progress, Ranges, Result, Store, check};
use oxetcd_api::{
    EventBatch, KeyRange, LeaseId,
    etcdserverpb::{RangeRequest, RangeResponse, TxnRequest, TxnResponse},
    testing::{Brief, Failure, check_steps, holds, proptest::prelude::*, same, strategy, wide},
};
use oxetcd_storage::{Buffer, Durability, Engine};
use std::{
    collections::{BTreeMap, VecDeque},
    fmt,
    path::Path,
    sync::Arc,
};

/// Opening files is slow, so a durable engine gets this fraction of the cases.
const DURABLE_DIVISOR: u32 = 4;

/// Revisions are relative, as in [`Op`].
#[derive(Clone)]
enum Step {
    Request(Op),
    Preload(Preload),
    /// Runs one batch of the oldest compaction, with this limit of records.
    Work(usize),
    Commit,
    Crash,
    Hash(i64),
    History(i64, KeyRange, HistoryLimit),
    Stream(RangeRequest, usize),
}

impl fmt::Debug for Step {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Step::Request(op) => op.fmt(f),
            Step::Preload(preload) => preload.fmt(f),
            Step::Work(records) => write!(f, "run the compaction over {records} records"),
            Step::Commit => f.write_str("commit"),
            Step::Crash => f.write_str("crash and reopen"),
            Step::Hash(revision) => write!(f, "hash revision={revision}"),
            Step::History(from, range, limit) => {
                write!(f, "read events of {range:?} revision={from} {limit:?}")
            }
            Step::Stream(range, keys) => write!(f, "{:?} in pages of {keys}", Brief(range)),
        }
    }
}

fn steps() -> impl Strategy<Value = Vec<Step>> {
    let limit = (1..4usize, 1..60usize).prop_map(|(revisions, bytes)| HistoryLimit { revisions, bytes });
    let step = prop_oneof![
        26 => wide_op().prop_map(Step::Request),
        4 => (1..6usize).prop_map(Step::Work),
        3 => Just(Step::Commit),
        1 => Just(Step::Crash),
        3 => distance().prop_map(Step::Hash),
        3 => (-8..2i64, wide::key_range(), limit).prop_map(|(from, range, limit)| Step::History(from, range, limit)),
        2 => (wide::range(distance()).boxed(), 1..4usize).prop_map(|(range, keys)| Step::Stream(range, keys)),
    ];
    let preload =
        prop_oneof![13 => Just(None), 11 => Just(Some(Preload::Keys)), 1 => Just(Some(Preload::Revisions))];
    (preload, prop::collection::vec(step, 1..60))
        .prop_map(|(preload, steps)| preload.map(Step::Preload).into_iter().chain(steps).collect())
}

/// The test of [`engine_suite!`](crate::engine_suite).
///
/// # Errors
/// When the engine fails, or a response differs from the model's.
pub fn check_engine<E: Engine>(open: impl Fn(&Path) -> oxetcd_storage::Result<E>) -> Result<(), Failure> {
    check_engine_with(ProptestConfig::default(), open)
}

/// As [`check_engine`], with your own number of cases, seed or regression file.
///
/// # Errors
/// As [`check_engine`].
pub fn check_engine_with<E: Engine>(
    config: ProptestConfig,
    open: impl Fn(&Path) -> oxetcd_storage::Result<E>,
) -> Result<(), Failure> {
    check_steps(config, steps(), |steps| {
        let dir = tempfile::tempdir()?;
        let engine: Arc<dyn Engine> = Arc::new(open(dir.path())?);
        run(&|| Ok(engine.clone()), steps)
    })
}

/// The test of [`engine_suite!`](crate::engine_suite) with `durable`. It runs a quarter of the cases.
///
/// # Errors
/// As [`check_engine`].
pub fn check_durable_engine<E: Engine>(
    open: impl Fn(&Path) -> oxetcd_storage::Result<E>,
) -> Result<(), Failure> {
    check_durable_engine_with(ProptestConfig::default(), open)
}

/// As [`check_durable_engine`], with your own number of cases, seed or regression file. It also runs a
/// quarter of the cases of `config`.
///
/// # Errors
/// As [`check_durable_engine`].
pub fn check_durable_engine_with<E: Engine>(
    config: ProptestConfig,
    open: impl Fn(&Path) -> oxetcd_storage::Result<E>,
) -> Result<(), Failure> {
    let config = ProptestConfig { cases: config.cases.div_ceil(DURABLE_DIVISOR), ..config };
    check_steps(config, steps(), |steps| {
        let dir = tempfile::tempdir()?;
        run(&|| Ok(Arc::new(open(dir.path())?)), steps)
    })
}

fn run(open: &dyn Fn() -> Check<Arc<dyn Engine>>, steps: &[Step]) -> Check {
    let mut model = Model::default();
    for lease in strategy::LEASES {
        model.grant(lease);
    }
    let mut test = Test::open(open()?, Stored { model, ..Stored::default() })?;
    for step in steps {
        if matches!(step, Step::Crash) {
            let stored = test.crash();
            test = Test::open(open()?, stored)?;
        }
        test.run(step)?;
    }
    // After all compactions have finished, the store must reopen with the same history.
    while !test.compactions.is_empty() {
        test.run(&Step::Work(3))?;
    }
    test.run(&Step::Commit)?;
    let stored = test.crash();
    let test = Test::open(open()?, stored)?;
    let store = &test.store;
    let model = &test.now.model;
    let from = model.compacted().max(1);
    for revision in from..=model.revision() {
        let all = RangeRequest { revision, ..RangeRequest::prefix("") };
        let found = answer(store.range(&all).and_then(|found| found.to_message()))?;
        same(&format!("after a commit and reopening, revision {revision}"), found, model.range(&all))?;
    }
    test.reads().history(from, &KeyRange::prefix("".into()), HistoryLimit { revisions: 3, bytes: 100 })
}

/// The expected contents of a store.
#[derive(Clone, Default)]
struct Stored {
    model: Model,
    events: Vec<EventBatch>,
    /// The hashes seen so far, by compacted and hashed revision. The hash of such a pair must never change.
    hashes: BTreeMap<(i64, i64), u32>,
}

/// The attachments that the store has reported.
#[derive(Default)]
struct Attached(BTreeMap<Vec<u8>, LeaseId>);

impl LeaseBinding for Attached {
    fn exists(&self, id: LeaseId) -> bool {
        strategy::LEASES.contains(&id)
    }

    fn attach(&mut self, id: LeaseId, key: &[u8]) {
        assert_eq!(self.0.insert(key.to_vec(), id), None, "attached twice");
    }

    fn detach(&mut self, id: LeaseId, key: &[u8]) {
        assert_eq!(self.0.remove(key), Some(id), "not attached");
    }
}

struct Test {
    store: Store,
    attached: Attached,
    compactions: VecDeque<Compaction>,
    now: Stored,
    /// The expected state as of the last commit.
    committed: Model,
}

impl Test {
    fn open(engine: Arc<dyn Engine>, now: Stored) -> Check<Test> {
        let mut attached = Attached::default();
        let (store, interrupted) =
            Store::open(Arc::new(Buffer::new(engine)), &mut |key, id| attached.attach(id, key))?;
        Ok(Test {
            store,
            attached,
            compactions: interrupted.into_iter().collect(),
            committed: now.model.clone(),
            now,
        })
    }

    /// Drops the store, and returns what must have survived.
    fn crash(self) -> Stored {
        let Stored { mut events, mut hashes, .. } = self.now;
        let model = self.committed;
        events.retain(|batch| batch.revision <= model.revision());
        hashes.retain(|(compacted, at), _| *compacted <= model.compacted() && *at <= model.revision());
        Stored { model, events, hashes }
    }

    fn reads(&self) -> Reads<'_> {
        let is_compacting = !self.compactions.is_empty();
        Reads { store: &self.store, model: &self.now.model, events: &self.now.events, is_compacting }
    }

    fn run(&mut self, step: &Step) -> Check {
        let revision = self.now.model.revision();
        match step {
            Step::Request(op) => self.request(op.placed(revision))?,
            Step::Preload(preload) => {
                preload.txns().into_iter().try_for_each(|txn| self.request(Op::Txn(txn)))?
            }
            Step::Work(records) => {
                if let Some(compaction) = self.compactions.front_mut()
                    && compaction.run_batch(*records)? == Progress::Done
                {
                    self.compactions.pop_front();
                }
            }
            Step::Commit => {
                self.store.buffer().commit(Durability::Buffered)?;
                self.committed = self.now.model.clone();
            }
            Step::Crash => {}
            Step::Hash(distance) => self.hash(place(*distance, revision))?,
            Step::History(distance, range, limit) => {
                self.reads().history(revision + distance, range, *limit)?
            }
            Step::Stream(range, keys) => {
                let range = RangeRequest { revision: place(range.revision, revision), ..range.clone() };
                self.reads().stream(range, *keys)?;
            }
        }
        let model = &self.now.model;
        same("the revision", self.store.revision(), model.revision())?;
        same("the number of keys", self.store.live_keys(), model.now().len() as i64)?;
        same("the leases of keys", &self.attached.0, &model.keys_with_lease())
    }

    fn request(&mut self, op: Op) -> Check {
        let store = self.store.clone();
        match op {
            Op::Put(put) => {
                let applied = store.apply_put(&store.buffer().begin(), &put, &mut self.attached);
                same("the response", answer(self.record(applied))?, self.now.model.put(&put))
            }
            Op::Delete(delete) => {
                let applied = store.apply_delete_range(&store.buffer().begin(), &delete, &mut self.attached);
                same("the response", self.record(applied)?, self.now.model.delete(&delete))
            }
            Op::Txn(txn) => same("the response", answer(self.txn(txn.clone()))?, self.now.model.txn(&txn)),
            Op::Range(range) => {
                let expected = self.now.model.range(&range);
                same(
                    "the response",
                    &answer(store.range(&range).and_then(|found| found.to_message()))?,
                    &expected,
                )?;
                same("the response in parts", answer(range_in_parts(&store, &range))?, expected)
            }
            Op::Compact(revision) => {
                let scheduled = answer(store.compact(&store.buffer().begin(), revision))?;
                let found = scheduled.map(|compaction| self.compactions.push_back(compaction));
                same("the response", found, self.now.model.compact(revision))
            }
        }
    }

    fn record<T>(&mut self, applied: Result<(T, Option<EventBatch>)>) -> Result<T> {
        let (response, events) = applied?;
        self.now.events.extend(events);
        Ok(response)
    }

    /// Every other write has its reads deferred.
    fn txn(&mut self, mut txn: TxnRequest) -> Result<TxnResponse> {
        if check::is_read_only(&txn) {
            return self.store.read_txn(&txn);
        }
        let deferred = if self.store.revision() % 2 == 0 { self.store.defer_ranges(&mut txn) } else { None };
        let applied =
            self.store.apply_txn(&self.store.buffer().begin(), &txn, &mut self.attached, Ranges::Execute);
        let mut response = self.record(applied)?;
        deferred.iter().try_for_each(|deferred| deferred.complete(&mut response, &|| {}))?;
        Ok(response)
    }

    fn hash(&mut self, revision: i64) -> Check {
        let Stored { model, hashes, .. } = &mut self.now;
        let Ok((hash, current)) = answer(self.store.hash_kv(revision))? else {
            return holds(
                "a readable revision has a hash",
                revision > model.revision() || revision < model.compacted(),
            );
        };
        same("the revision", current, model.revision())?;
        // A hash that a compaction cached may differ from a computed one, if no key was live at its revision.
        if hash.compact_revision != model.compacted() {
            return Ok(());
        }
        same(
            "the hash",
            hash.hash,
            *hashes.entry((hash.compact_revision, hash.revision)).or_insert(hash.hash),
        )
    }
}

fn range_in_parts(store: &Store, range: &RangeRequest) -> Result<RangeResponse> {
    let mut reader = store.open_range(range, &|| {})?;
    let end = reader.totals();
    let mut kvs = Vec::new();
    while let Some(part) = reader.next_part(&|| {})? {
        kvs.extend(part.decode()?);
    }
    Ok(response(end.revision, kvs, end.more, end.count))
}
