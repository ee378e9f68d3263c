//! The store against the model, and the exported suites against broken implementations.

use bytes::Bytes;
use oxetcd_api::etcdserverpb::{
    DeleteRangeRequest, RangeRequest, RangeResponse, TxnRequest, TxnResponse, request_op::Request,
};
use oxetcd_mvcc::contract::{
    Failure, Model, Refusal, Subject, check_durable_engine, check_engine, check_subject,
};
use oxetcd_storage::{Batch, Checkpoint, Durability, Engine, Memory, Op, Result, Size, Table, Visit};
use std::collections::BTreeMap;

oxetcd_mvcc::engine_suite!(|_| Ok(Memory::new()));

fn assert_short(outcome: Result<(), Failure>, most_steps: usize) {
    let failure = outcome.expect_err("the suite must find the fault");
    println!("{failure}");
    assert!((1..=most_steps).contains(&failure.steps.len()) && failure.to_string().len() < 2000, "{failure}");
}

/// An engine that changes each batch.
struct Broken(Memory, fn(&mut Vec<Op>));

impl Engine for Broken {
    fn name(&self) -> &'static str {
        "broken"
    }

    fn get(&self, table: Table, key: &[u8]) -> Result<Option<Bytes>> {
        self.0.get(table, key)
    }

    fn scan(&self, table: Table, from: &[u8], to: Option<&[u8]>, visit: &mut Visit<'_>) -> Result<()> {
        self.0.scan(table, from, to, visit)
    }

    fn commit(&self, batch: &Batch, durability: Durability) -> Result<()> {
        let mut ops = batch.ops().to_vec();
        self.1(&mut ops);
        self.0.commit(&ops.into_iter().collect(), durability)
    }

    fn size(&self) -> Result<Size> {
        self.0.size()
    }

    fn checkpoint(&self) -> Result<Box<dyn Checkpoint>> {
        self.0.checkpoint()
    }
}

#[test]
fn suite_catches_lost_writes() {
    assert_short(check_engine(|_| Ok(Broken(Memory::new(), |ops| ops.truncate(2)))), 4);
}

#[test]
fn suite_catches_truncated_keys() {
    // A tombstone's key is one byte longer than a put's.
    let cut = |ops: &mut Vec<Op>| {
        for op in ops.iter_mut().filter(|op| op.table == Table::Key) {
            op.key.truncate(17);
        }
    };
    assert_short(check_engine(|_| Ok(Broken(Memory::new(), cut))), 4);
}

#[test]
fn durable_suite_rejects_volatile_engine() {
    assert_short(check_durable_engine(|_| Ok(Memory::new())), 1);
}

/// A store that always reads the current revision.
struct Forgetful(Model);

impl Subject for Forgetful {
    fn txn(&mut self, request: &TxnRequest) -> Result<TxnResponse, Refusal> {
        self.0.txn(request)
    }

    fn range(&mut self, request: &RangeRequest) -> Result<RangeResponse, Refusal> {
        self.0.range(request)?;
        self.0.range(&RangeRequest { revision: 0, ..request.clone() })
    }

    fn compact(&mut self, revision: i64) -> Result<(), Refusal> {
        self.0.compact(revision)
    }
}

#[test]
fn suite_catches_missing_history() {
    assert_short(check_subject(|| Forgetful(Model::default())), 10);
}

#[test]
fn suite_catches_truncated_values() {
    let cut = |ops: &mut Vec<Op>| {
        for value in ops.iter_mut().flat_map(|op| &mut op.value) {
            value.truncate(1 << 16);
        }
    };
    assert_short(check_engine(|_| Ok(Broken(Memory::new(), cut))), 3);
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum Bug {
    TextKeys,
    TextValues,
    CutsValues(usize),
    EmptyValueDeletes,
    RevisionsOf32Bits,
    VersionsOf8Bits,
    StaleAfterRangeDeletion,
}

/// The model behind a cache of plain reads.
struct Planted(Model, BTreeMap<Bytes, RangeResponse>, Option<Bug>);

impl Subject for Planted {
    fn txn(&mut self, request: &TxnRequest) -> Result<TxnResponse, Refusal> {
        let text = |bytes: &[u8]| Bytes::from(String::from_utf8_lossy(bytes).into_owned());
        let mut txn = request.clone();
        let mut keeps_cache = false;
        if let ([only], []) = (&mut txn.success[..], &txn.compare[..]) {
            match (only.request.as_mut().unwrap(), self.2) {
                (Request::RequestPut(put), Some(Bug::TextKeys)) => put.key = text(&put.key),
                (Request::RequestPut(put), Some(Bug::TextValues)) => put.value = text(&put.value),
                (Request::RequestPut(put), Some(Bug::CutsValues(length))) => put.value.truncate(length),
                (Request::RequestPut(put), Some(Bug::EmptyValueDeletes))
                    if put.value.is_empty() && !put.ignore_value =>
                {
                    *only = DeleteRangeRequest::key(put.key.clone()).into();
                }
                (Request::RequestDeleteRange(delete), Some(Bug::StaleAfterRangeDeletion)) => {
                    self.1.remove(&delete.key);
                    keeps_cache = true;
                }
                _ => {}
            }
        }
        let response = self.0.txn(&txn);
        self.1.retain(|key, cached| keeps_cache || cached.kvs.first() == self.0.now().get(&key[..]));
        response
    }

    fn range(&mut self, request: &RangeRequest) -> Result<RangeResponse, Refusal> {
        let mut request = request.clone();
        if self.2 == Some(Bug::RevisionsOf32Bits) {
            request.revision = (request.revision as i32).into();
        }
        let mut response = self.0.range(&request)?;
        if self.2 == Some(Bug::VersionsOf8Bits) {
            for kv in &mut response.kvs {
                kv.version &= 0xff;
            }
        }
        if request == RangeRequest::key(request.key.clone()) {
            response = RangeResponse {
                header: response.header,
                ..self.1.entry(request.key).or_insert(response).clone()
            };
        }
        Ok(response)
    }

    fn compact(&mut self, revision: i64) -> Result<(), Refusal> {
        self.0.compact(revision)
    }
}

oxetcd_mvcc::model_suite!(|| Planted(Model::default(), BTreeMap::new(), None));

#[test]
fn suite_catches_edge_case_bugs() {
    for bug in [
        Bug::TextKeys,
        Bug::TextValues,
        Bug::CutsValues(255),
        Bug::CutsValues(1 << 16),
        Bug::EmptyValueDeletes,
        Bug::RevisionsOf32Bits,
        Bug::VersionsOf8Bits,
        Bug::StaleAfterRangeDeletion,
    ] {
        println!("{bug:?}");
        assert_short(check_subject(|| Planted(Model::default(), BTreeMap::new(), Some(bug))), 4);
    }
}
