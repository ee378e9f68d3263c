//! A member without a server: an engine, a machine, and its unfinished compactions.

use bytes::Bytes;
use oxetcd_api::etcdserverpb::{CompactionRequest, InternalRaftRequest, PutRequest, RangeRequest};
use oxetcd_lease::LeaseConfig;
use oxetcd_machine::{Machine, meta::Applied};
use oxetcd_mvcc::{Compaction, Progress};
use oxetcd_storage::{Buffer, Checkpoint, Durability, Engine, Table, retrying};
use oxetcd_storage_cached::{CachedEngine, Error, Options, memory::MemoryStore};
use oxetcd_testkit::poll;
use parking_lot::Mutex;
use prost::Message;
use std::{
    collections::VecDeque,
    hash::{DefaultHasher, Hash, Hasher},
    ops::{ControlFlow, Deref, DerefMut},
    sync::Arc,
    time::Duration,
};

pub(crate) const CACHE_BYTES: usize = 256 << 10;

/// A machine on any engine.
pub(crate) struct Replica {
    pub(crate) machine: Machine,
    pub(crate) compactions: VecDeque<Compaction>,
    pub(crate) index: u64,
}

impl Replica {
    pub(crate) fn open(engine: Arc<dyn Engine>) -> Self {
        let (machine, compaction) =
            Machine::open(Arc::new(Buffer::new(engine)), LeaseConfig::default(), oxetcd_mvcc::Store::open)
                .expect("opened");
        let index = machine.applied().expect("read").index;
        Replica { machine, compactions: compaction.into_iter().collect(), index }
    }

    /// Applies the next entries in one turn, and returns their outcomes as text.
    pub(crate) fn apply(&mut self, entries: &[Bytes]) -> Vec<String> {
        self.machine.prefetch(entries.iter().cloned(), &|_| true).expect("prefetched");
        let mut turn = self.machine.begin(1);
        let apply = |entry: &Bytes| {
            self.index += 1;
            let at = Applied { index: self.index, term: 1 };
            let (_, outcome, effects) = turn.apply(at, entry.clone(), &|_| true).expect("applied");
            self.compactions.extend(effects.compaction);
            format!("{outcome:?}")
        };
        entries.iter().map(apply).collect()
    }

    pub(crate) fn commit(&self) {
        self.machine.buffer().commit(Durability::Buffered).expect("committed");
    }

    /// Runs one batch of the oldest compaction. Returns whether it could.
    pub(crate) fn compact(&mut self, limit: usize) -> bool {
        let Some(compaction) = self.compactions.front_mut() else { return false };
        let progress = compaction.run_batch(limit).expect("compacted");
        if progress == Progress::Done {
            self.compactions.pop_front();
        }
        progress != Progress::Waiting
    }

    /// Applies, compacts and commits.
    pub(crate) fn run(&mut self, entries: &[Bytes]) {
        self.apply(entries);
        while self.compact(1000) {}
        self.commit();
    }

    pub(crate) fn get(&self, key: &str) -> oxetcd_mvcc::Result<Option<Bytes>> {
        let found =
            self.machine.store().range(&RangeRequest { key: key.to_owned().into(), ..Default::default() })?;
        Ok(found.kvs.decode()?.pop().map(|kv| kv.value))
    }

    pub(crate) fn checkpoint(&self) -> Box<dyn Checkpoint> {
        self.machine.buffer().checkpoint().expect("a checkpoint")
    }
}

pub(crate) struct Member {
    replica: Replica,
    pub(crate) engine: Arc<CachedEngine>,
    pub(crate) store: Arc<MemoryStore>,
    pub(crate) fatal: Arc<Mutex<Vec<Error>>>,
}

impl Member {
    pub(crate) fn start(database: &MemoryStore, reader: u64) -> Self {
        Member::start_with(database.connect(), reader, |_| {})
    }

    pub(crate) fn start_with(
        store: Arc<MemoryStore>,
        reader: u64,
        configure: impl FnOnce(&mut Options),
    ) -> Self {
        let mut options = Options::new(reader);
        let fatal = Arc::new(Mutex::new(Vec::new()));
        let reported = fatal.clone();
        options.on_fatal = Box::new(move |error| reported.lock().push(error));
        (options.cache_bytes, options.interval) = (CACHE_BYTES, Duration::from_millis(1));
        configure(&mut options);
        let engine = CachedEngine::open(store.clone(), options).expect("opened");
        Member { replica: Replica::open(engine.clone()), engine, store, fatal }
    }

    /// A leader that has flushed `entries`.
    pub(crate) fn leader(database: &MemoryStore, entries: &[Bytes]) -> Self {
        let mut member = Member::start(database, 1);
        member.engine.set_leader_term(Some(1));
        member.run(entries);
        member.await_flush();
        member
    }

    /// Waits until the member knows that all of its commits are flushed to the database.
    pub(crate) fn await_flush(&self) {
        eventually("a flush", || self.store.with_tables(|tables| tables.progress.index >= self.index));
        self.await_heartbeats(2);
    }

    pub(crate) fn await_heartbeats(&self, count: u64) {
        let beats = || self.store.with_tables(|tables| tables.readers.clone());
        let before = beats();
        eventually("heartbeats", || {
            beats().iter().all(|(id, now)| before.get(id).is_none_or(|old| now.beat >= old.beat + count))
        });
    }
}

impl Deref for Member {
    type Target = Replica;

    fn deref(&self) -> &Replica {
        &self.replica
    }
}

impl DerefMut for Member {
    fn deref_mut(&mut self) -> &mut Replica {
        &mut self.replica
    }
}

#[track_caller]
pub(crate) fn eventually(what: &str, holds: impl FnMut() -> bool) {
    let in_time = poll::until(Duration::from_secs(60), Duration::from_millis(1), holds);
    assert!(in_time, "timed out waiting for {what}");
}

/// A hash of everything in a checkpoint.
pub(crate) fn digest(checkpoint: &dyn Checkpoint) -> u64 {
    let mut hasher = DefaultHasher::new();
    for table in Table::ALL {
        let mut visit = |key: &[u8], value: &[u8]| {
            (table, key, value).hash(&mut hasher);
            ControlFlow::Continue(())
        };
        retrying(|| checkpoint.scan(table, &[], &mut visit)).expect("scanned");
    }
    hasher.finish()
}

pub(crate) fn entry(fill: impl FnOnce(&mut InternalRaftRequest)) -> Bytes {
    let mut request = InternalRaftRequest::default();
    fill(&mut request);
    request.encode_to_vec().into()
}

pub(crate) fn key(number: usize) -> String {
    format!("key{number:05}")
}

/// A put of 1 KiB.
pub(crate) fn put(number: usize) -> PutRequest {
    PutRequest { key: key(number).into(), value: vec![number as u8; 1024].into(), ..Default::default() }
}

pub(crate) fn puts(numbers: std::ops::Range<usize>) -> Vec<Bytes> {
    numbers.map(|number| entry(|request| request.put = Some(put(number)))).collect()
}

pub(crate) fn compaction(revision: i64) -> Bytes {
    entry(|request| request.compaction = Some(CompactionRequest { revision, physical: false }))
}
