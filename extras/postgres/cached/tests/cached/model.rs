//! Members that lag, lead, crash and compact at random must show what a machine in memory shows at the same
//! index.

use crate::member::{Member, Replica, compaction, digest, entry, eventually, key};
use bytes::Bytes;
use fastrand::Rng;
use oxetcd_api::{
    KeyRange,
    etcdserverpb::{
        Compare, DeleteRangeRequest, LeaseGrantRequest, LeaseRevokeRequest, PutRequest, RangeRequest,
        RequestOp, TxnRequest,
        compare::{CompareResult, CompareTarget, TargetUnion},
        request_op::Request,
    },
};
use oxetcd_datastore::Severity;
use oxetcd_mvcc::{HistoryLimit, Pin};
use oxetcd_storage::{Checkpoint, Engine, Memory, retrying};
use oxetcd_storage_cached::memory::{Fault, MemoryStore};
use oxetcd_testkit::{env_number, seeds};
use std::{
    hash::{DefaultHasher, Hash, Hasher},
    sync::Arc,
    time::Duration,
};

const ENTRIES: usize = 300;
const KEYS: usize = 24;

fn random_put(rng: &mut Rng) -> PutRequest {
    let len = if rng.u8(..20) == 0 { 3000 } else { rng.usize(..60) };
    PutRequest {
        key: key(rng.usize(..KEYS)).into(),
        value: vec![rng.u8(..); len].into(),
        lease: rng.i64(-4..4).max(0),
        prev_kv: rng.bool(),
        ..Default::default()
    }
}

fn random_entry(rng: &mut Rng, revision: i64) -> Bytes {
    let first = rng.usize(..KEYS);
    let start = Bytes::from(key(first));
    let end = Bytes::from(key(first + rng.usize(1..6)));
    let delete = DeleteRangeRequest { key: start.clone(), range_end: end.clone(), prev_kv: rng.bool() };
    match rng.u8(..20) {
        0 => compaction(revision - rng.i64(0..15)),
        1 | 2 => {
            entry(|request| request.lease_grant = Some(LeaseGrantRequest { id: rng.i64(1..4), ttl: 60 }))
        }
        3 => entry(|request| request.lease_revoke = Some(LeaseRevokeRequest { id: rng.i64(1..4) })),
        4 | 5 => entry(|request| request.delete_range = Some(delete)),
        6..=8 => {
            let compare = Compare {
                key: start.clone(),
                target: CompareTarget::Value as i32,
                result: CompareResult::Less as i32,
                target_union: Some(TargetUnion::Value(vec![128].into())),
                ..Default::default()
            };
            let range = RangeRequest { key: start, range_end: end, ..Default::default() };
            let op = |request| RequestOp { request: Some(request) };
            let success =
                vec![op(Request::RequestDeleteRange(delete)), op(Request::RequestPut(random_put(rng)))];
            let failure = vec![op(Request::RequestRange(range)), op(Request::RequestPut(random_put(rng)))];
            entry(|request| request.txn = Some(TxnRequest { compare: vec![compare], success, failure }))
        }
        _ => entry(|request| request.put = Some(random_put(rng))),
    }
}

fn all_keys(replica: &Replica, revision: i64) -> oxetcd_mvcc::RangeResult {
    let all = RangeRequest { key: "a".into(), range_end: "z".into(), revision, ..Default::default() };
    retrying(|| replica.machine.store().range(&all)).expect("read")
}

/// A hash of what clients can read, which does not depend on how far compactions have run.
fn observe(replica: &Replica) -> u64 {
    let store = replica.machine.store();
    let mut hasher = DefaultHasher::new();
    let oldest = store.compacted().max(1);
    for revision in [oldest, store.revision()] {
        all_keys(replica, revision).kvs.into_chunks().concat().hash(&mut hasher);
    }
    retrying(|| {
        store.hash_kv(0).expect("hashed").0.hash.hash(&mut hasher);
        let limit = HistoryLimit { revisions: 20, bytes: usize::MAX };
        let mut from = oldest + 1;
        while from <= store.revision() {
            let (batches, next) = store.events(&KeyRange::From("a".into()), from, limit).expect("history");
            for event in batches.iter().flat_map(|batch| &batch.events) {
                (&event.kv, store.previous(&event.key, event.revision.main).expect("read")).hash(&mut hasher);
            }
            from = next;
        }
    });
    let leases = replica.machine.leases().lock();
    for number in 0..KEYS {
        leases.lease_of(key(number).as_bytes()).hash(&mut hasher);
    }
    hasher.finish()
}

/// The log, and for each index what a machine in memory shows.
#[derive(Default)]
struct Reference {
    log: Vec<Bytes>,
    outcomes: Vec<String>,
    observed: Vec<u64>,
    digests: Vec<u64>,
    records: usize,
}

impl Reference {
    fn new(rng: &mut Rng) -> Self {
        let mut replica = Replica::open(Arc::new(Memory::new()));
        let mut reference = Reference::default();
        loop {
            reference.observed.push(observe(&replica));
            reference.digests.push(digest(&*replica.checkpoint()));
            if reference.log.len() == ENTRIES {
                let mut count = |_: &[u8], _: &[u8]| {
                    reference.records += 1;
                    std::ops::ControlFlow::Continue(())
                };
                replica.checkpoint().scan(oxetcd_storage::Table::Key, &[], &mut count).expect("scanned");
                return reference;
            }
            let entry = random_entry(rng, replica.machine.store().revision());
            reference.outcomes.extend(replica.apply(std::slice::from_ref(&entry)));
            reference.log.push(entry);
            while replica.compact(1000) {}
        }
    }
}

/// A member, and what it holds open.
struct Subject {
    member: Member,
    checkpoint: Option<(Box<dyn Checkpoint>, u64)>,
    pin: Option<Pin>,
}

impl Subject {
    fn start(database: &MemoryStore, reader: u64, faults: Rng) -> Self {
        let store = database.connect();
        let faults = parking_lot::Mutex::new(faults);
        store.set_faults(move |call| match faults.lock().u8(..40) {
            0 => Some(Fault::Fail(Severity::Transient)),
            1 => Some(Fault::LostResponse),
            // A late registration would rightly stop the next process.
            2 | 3 if call != "register" => Some(Fault::Delayed),
            _ => None,
        });
        let member = Member::start_with(store, reader, |options| options.cache_bytes = 8 << 10);
        Subject { member, checkpoint: None, pin: None }
    }

    fn apply(&mut self, reference: &Reference, count: usize) {
        let from = self.member.index as usize;
        let member = &mut self.member;
        assert!(member.store.with_tables(|tables| tables.log_deleted) <= member.index, "the log is gone");
        let next = from..ENTRIES.min(from + count);
        assert_eq!(member.apply(&reference.log[next.clone()]), reference.outcomes[next]);
    }

    fn check(&mut self, reference: &Reference) {
        let index = self.member.index as usize;
        assert_eq!(observe(&self.member), reference.observed[index], "at index {index}");
        if let Some((checkpoint, expected)) = self.checkpoint.take() {
            assert_eq!(digest(&*checkpoint), expected, "a checkpoint from before index {index}");
        }
        self.pin = None;
    }

    fn hold(&mut self, reference: &Reference) {
        if self.member.compactions.is_empty() && self.checkpoint.is_none() {
            self.checkpoint = Some((self.member.checkpoint(), reference.digests[self.member.index as usize]));
        }
    }
}

fn run(seed: u64) {
    let mut rng = Rng::with_seed(seed);
    let reference = Reference::new(&mut rng);
    let database = MemoryStore::default();
    let mut faults = Rng::with_seed(!seed);
    let mut subjects: Vec<Subject> =
        (0..3).map(|reader| Subject::start(&database, reader, faults.fork())).collect();
    let mut term = 0;
    while subjects.iter().any(|subject| subject.member.index < ENTRIES as u64) {
        let at = rng.usize(..subjects.len());
        let subject = &mut subjects[at];
        match rng.u8(..40) {
            0..=9 => subject.apply(&reference, rng.usize(1..8)),
            10..=15 => subject.member.commit(),
            16..=21 => drop(subject.member.compact(rng.usize(1..4))),
            22..=24 => subject.check(&reference),
            25 | 26 => subject.hold(&reference),
            27 => {
                subject.pin =
                    subject.member.machine.store().pin(subject.member.machine.store().revision()).ok()
            }
            // The old leader is not told.
            28 | 29 => {
                term += 1;
                subject.member.engine.set_leader_term(Some(term));
            }
            30 => database.run_delayed(),
            31 if term > 0 => {
                if rng.bool() {
                    subject.member.store.set_unreachable(true);
                }
                subject.member.engine.close();
                assert!(subject.member.fatal.lock().is_empty(), "{:?}", subject.member.fatal.lock());
                *subject = Subject::start(&database, at as u64, faults.fork());
                subject.check(&reference);
            }
            // Lets the background threads run. The outcome must not depend on how far they get.
            _ => std::thread::sleep(Duration::from_millis(1)),
        }
    }
    for subject in &mut subjects {
        subject.check(&reference);
        subject.member.run(&[]);
    }
    subjects[rng.usize(..3)].member.engine.set_leader_term(Some(term + 1));
    let compacted = subjects[0].member.machine.store().compacted();
    eventually("the last deletions", || {
        database.with_tables(|tables| {
            tables.log_deleted == ENTRIES as u64 && tables.progress.compacted >= compacted
        })
    });
    database.run_delayed();
    database.with_tables(|tables| {
        assert_eq!(tables.records.len(), reference.records);
        let bytes: usize = tables.records.values().map(|record| record.data.len()).sum();
        assert_eq!(tables.progress.record_bytes, bytes as u64);
    });
    subjects.push(Subject::start(&database, 3, faults.fork()));
    let live_bytes: usize = database.with_tables(|tables| {
        tables.records.values().filter(|record| !record.tombstone).map(|record| record.data.len()).sum()
    });
    let in_use = |subject: &Subject| subject.member.engine.size().expect("a size").in_use_bytes;
    assert!(in_use(&subjects[3]) >= live_bytes as u64);
    assert_eq!(subjects.iter().map(in_use).collect::<Vec<_>>(), [in_use(&subjects[3]); 4]);
    for Subject { member, .. } in &subjects {
        assert_eq!(digest(&*member.checkpoint()), reference.digests[ENTRIES]);
        assert!(member.fatal.lock().is_empty(), "{:?}", member.fatal.lock());
    }
}

/// `SIM_FIRST` sets the first seed.
#[test]
fn members_match_a_local_engine() {
    let first = env_number("SIM_FIRST").unwrap_or(0);
    seeds::map(first..first + 12, run);
}
