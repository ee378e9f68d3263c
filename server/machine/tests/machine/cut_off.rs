//! An entry that stops a member is replayed first after a restart: a partly applied entry never reaches the
//! engine or the applied index.

use bytes::Bytes;
use oxetcd_api::etcdserverpb::{InternalRaftRequest, PutRequest, RequestOp, TxnRequest, request_op::Request};
use oxetcd_lease::LeaseConfig;
use oxetcd_machine::{ApplyBatch, Failure, Machine, meta::Applied};
use oxetcd_storage::{
    Batch, Buffer, Checkpoint, Durability, Engine, Error, Memory, Result, Size, Table, Visit,
};
use prost::Message;
use std::{
    panic::{AssertUnwindSafe, catch_unwind},
    sync::{
        Arc,
        atomic::{AtomicU8, Ordering},
    },
};

/// How the engine's reads behave.
#[derive(Clone, Copy)]
enum Reads {
    Work,
    Fail,
    Panic,
}

/// An engine in memory whose reads of records can be made to fail.
#[derive(Default)]
struct Failing {
    memory: Memory,
    reads: AtomicU8,
}

impl Failing {
    fn set(&self, reads: Reads) {
        self.reads.store(reads as u8, Ordering::Relaxed);
    }
}

impl Engine for Failing {
    fn name(&self) -> &'static str {
        "failing"
    }

    fn get(&self, table: Table, key: &[u8]) -> Result<Option<Bytes>> {
        let reads = self.reads.load(Ordering::Relaxed);
        assert!(reads != Reads::Panic as u8, "the engine panics, as it was told to");
        if reads == Reads::Fail as u8 {
            return Err(Error::Io(std::io::Error::other("the device is gone")));
        }
        self.memory.get(table, key)
    }

    fn scan(&self, table: Table, from: &[u8], to: Option<&[u8]>, visit: &mut Visit<'_>) -> Result<()> {
        self.memory.scan(table, from, to, visit)
    }

    fn commit(&self, batch: &Batch, durability: Durability) -> Result<()> {
        self.memory.commit(batch, durability)
    }

    fn size(&self) -> Result<Size> {
        self.memory.size()
    }

    fn checkpoint(&self) -> Result<Box<dyn Checkpoint>> {
        self.memory.checkpoint()
    }
}

fn put(key: &'static str, prev_kv: bool) -> PutRequest {
    PutRequest { key: key.into(), value: "v".into(), prev_kv, ..Default::default() }
}

fn entry_put(key: &'static str) -> Bytes {
    InternalRaftRequest { put: Some(put(key, false)), ..Default::default() }.encode_to_vec().into()
}

/// Writes one key, then has to read the old value of another.
fn entry_that_reads() -> Bytes {
    let op = |put| RequestOp { request: Some(Request::RequestPut(put)) };
    let txn = TxnRequest { success: vec![op(put("new", false)), op(put("old", true))], ..Default::default() };
    InternalRaftRequest { txn: Some(txn), ..Default::default() }.encode_to_vec().into()
}

fn open(engine: &Arc<Failing>) -> Machine {
    let buffer = Arc::new(Buffer::new(engine.clone()));
    Machine::open(buffer, LeaseConfig::default(), oxetcd_mvcc::Store::open).expect("memory can be read").0
}

fn at(index: u64) -> Applied {
    Applied { index, term: 1 }
}

/// Applies a put that must succeed.
fn put_whole(turn: &mut ApplyBatch<'_>, index: u64, key: &'static str) {
    turn.apply(at(index), entry_put(key), &|_| true).expect("the engine works").1.expect("it is valid");
}

fn applied(machine: &Machine) -> u64 {
    machine.applied().expect("memory can be read").index
}

/// A member that has applied and committed entry 1, the key `old`.
fn member() -> (Arc<Failing>, Machine) {
    let engine = Arc::new(Failing::default());
    let machine = open(&engine);
    put_whole(&mut machine.begin(0), 1, "old");
    machine.buffer().commit(Durability::Synced).expect("memory does not fail");
    (engine, machine)
}

#[test]
fn undecodable_entry_does_not_advance_applied_index() {
    let (engine, machine) = member();
    let mut turn = machine.begin(0);
    put_whole(&mut turn, 2, "whole");
    let damaged = turn.apply(at(3), Bytes::from_static(b"\x1a\xff"), &|_| true);
    assert!(matches!(damaged, Err(Failure::Entry { index: 3, .. })));
    drop(turn);
    // The entries applied before the damaged one may be committed.
    machine.buffer().commit(Durability::Synced).expect("memory does not fail");
    let again = open(&engine);
    assert_eq!((applied(&again), again.store().revision()), (2, 3));
}

/// Has the engine fail in the middle of entry 3, in one turn with a whole entry 2, and starts again.
fn cut_off(reads: Reads) {
    let (engine, machine) = member();
    let cut = catch_unwind(AssertUnwindSafe(|| {
        let mut turn = machine.begin(0);
        put_whole(&mut turn, 2, "whole");
        engine.set(reads);
        turn.apply(at(3), entry_that_reads(), &|_| true).map(drop)
    }));
    assert!(!matches!(cut, Ok(Ok(()))), "the engine has failed");
    engine.set(Reads::Work);
    // A later commit, for a shutdown or a snapshot, must not store half of an entry.
    let refused = machine.buffer().commit(Durability::Synced).expect_err("half of an entry is not stored");
    assert!(refused.to_string().contains("partly applied"), "{refused}");
    assert!(machine.buffer().checkpoint().is_err());

    let again = open(&engine);
    assert_eq!((applied(&again), again.store().revision()), (1, 2));
    for (index, data) in [(2, entry_put("whole")), (3, entry_that_reads())] {
        again.begin(0).apply(at(index), data, &|_| true).expect("the engine works").1.expect("it is valid");
    }
    again.buffer().commit(Durability::Synced).expect("memory does not fail");
    let last = open(&engine);
    assert_eq!((applied(&last), last.store().revision(), last.store().live_keys()), (3, 4, 3));
}

#[test]
fn half_of_an_entry_is_never_stored_after_an_error() {
    cut_off(Reads::Fail);
}

#[test]
fn half_of_an_entry_is_never_stored_after_a_panic() {
    cut_off(Reads::Panic);
}
