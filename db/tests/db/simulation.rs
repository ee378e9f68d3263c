//! `MemoryKv` and the simulated cluster stand in for a real store in users' tests. For random requests, valid
//! or not, they must give the same responses, errors and events as `Db`.

use futures::{FutureExt, StreamExt, stream::BoxStream};
use oxetcd_api::testing::{Mismatch, check_steps, proptest::prelude::*, same, strategy, wide};
use oxetcd_db::{
    Db, Error, Event, Invalid, LeaseId, Memory, PutRequest, RangeRequest, RequestOp, TxnRequest,
    WatchCreateRequest, WatchResponse, block_on,
    concurrency::{
        Kv, Leases, MemoryError, MemoryKv,
        simulation::{Cluster, Schedule, SimError, Simulation},
    },
    etcdserverpb::request_op::Request,
};
use std::time::Duration;

#[derive(Clone, Debug)]
enum Step {
    Range(RangeRequest),
    Txn(TxnRequest),
    Grant(i64),
    Revoke(LeaseId),
    Compact(i64),
    /// Compares the events that the watch finds in the history.
    Watch(WatchCreateRequest),
}

/// Visits the operations of both branches, at every level.
fn for_each_operation(txn: &mut TxnRequest, visit: &mut dyn FnMut(&mut RequestOp)) {
    for operation in txn.success.iter_mut().chain(&mut txn.failure) {
        match &mut operation.request {
            Some(Request::RequestTxn(nested)) => for_each_operation(nested, visit),
            _ => visit(operation),
        }
    }
}

/// Makes a transaction invalid or unusual, in one of several ways.
fn spoil(mut txn: TxnRequest, way: u8) -> TxnRequest {
    for_each_operation(&mut txn, &mut |operation| match (&mut operation.request, way) {
        (Some(Request::RequestPut(put)), 0) => put.key.clear(),
        (Some(Request::RequestPut(put)), 1) => put.ignore_value = true,
        (Some(Request::RequestPut(put)), 2) => put.ignore_lease = true,
        (Some(Request::RequestDeleteRange(delete)), 3) => delete.key.clear(),
        (Some(Request::RequestRange(range)), 4) => range.sort_target = 9,
        (request, 5) => *request = None,
        _ => {}
    });
    for compare in &mut txn.compare {
        match way {
            6 => compare.key.clear(),
            7 => compare.target_union = None,
            8 => compare.target += 1,
            9 => compare.result = 9,
            _ => {}
        }
    }
    txn
}

fn step() -> impl Strategy<Value = Step> {
    let revision = || prop_oneof![Just(0), -2..12i64];
    let key = || prop_oneof![9 => wide::key(), 1 => Just("".into())];
    let watch = (key(), strategy::range_end(), -1..12i64, any::<bool>(), prop::collection::vec(0..2, 0..2));
    prop_oneof![
        6 => wide::put().prop_map(|put| Step::Txn(TxnRequest::default().and_then(put))).boxed(),
        4 => wide::txn(revision()).prop_map(Step::Txn).boxed(),
        2 => (wide::txn(revision()), 0..10u8).prop_map(|(txn, way)| Step::Txn(spoil(txn, way))).boxed(),
        4 => (key(), wide::range(revision())).prop_map(|(key, range)| Step::Range(RangeRequest { key, ..range })).boxed(),
        2 => prop::sample::select(&[3600, 3600, 0, -1, 9_000_000_000, 9_000_000_001][..]).prop_map(Step::Grant).boxed(),
        1 => (0..4i64).prop_map(Step::Revoke).boxed(),
        1 => (-1..12i64).prop_map(Step::Compact).boxed(),
        2 => watch.prop_map(|(key, range_end, start_revision, prev_kv, filters)| {
            Step::Watch(WatchCreateRequest { key, range_end, start_revision, prev_kv, filters, ..Default::default() })
        }).boxed(),
    ]
}

/// Returns the error with which the simulation must report an error of `Db`.
fn expected(error: Error) -> SimError {
    SimError::Refused(match error {
        Error::Invalid(Invalid::EmptyKey) => MemoryError::EmptyKey,
        Error::Invalid(Invalid::EmptyOperation) => MemoryError::Empty,
        Error::Invalid(Invalid::ValueProvided) => MemoryError::ValueProvided,
        Error::Invalid(Invalid::LeaseProvided) => MemoryError::LeaseProvided,
        Error::Invalid(Invalid::DuplicateKey) => MemoryError::DuplicateKey,
        Error::Invalid(Invalid::InvalidSortOption) => MemoryError::InvalidSortOption,
        Error::TooLarge(_) => MemoryError::TooLarge,
        Error::Compacted => MemoryError::Compacted,
        Error::FutureRevision => MemoryError::FutureRevision,
        Error::KeyNotFound => MemoryError::KeyNotFound,
        Error::LeaseNotFound => MemoryError::LeaseNotFound,
        Error::InvalidTtl(_) => MemoryError::InvalidTtl,
        Error::InvalidWatch => MemoryError::InvalidWatch,
        other => panic!("{other}"),
    })
}

struct Pair {
    db: Db,
    cluster: Cluster,
    /// The ids of `Db`'s leases, which are random. The simulation numbers its leases from 1.
    leases: Vec<LeaseId>,
}

impl Pair {
    fn lease_in_db(&self, lease: LeaseId) -> LeaseId {
        (1..).zip(&self.leases).find(|(number, _)| *number == lease).map_or(lease, |(_, id)| *id)
    }

    /// Compares two results, after it has given `Db`'s leases the simulation's ids.
    fn same<T: std::fmt::Debug>(
        &self,
        found: Result<T, SimError>,
        real: Result<T, Error>,
    ) -> Result<(), Mismatch> {
        let mut real = format!("{:?}", real.map_err(expected));
        for (number, id) in (1..).zip(&self.leases) {
            real = real.replace(&format!("lease: {id}"), &format!("lease: {number}"));
        }
        same("the result", format!("{found:?}"), real)
    }

    async fn run(&mut self, step: Step) -> Result<(), Mismatch> {
        let kv = self.cluster.kv();
        match step {
            Step::Range(request) => self.same(kv.range(request.clone()).await, self.db.range(&request)),
            Step::Txn(mut request) => {
                compare_leases_only_with_zero(&mut request);
                let found = kv.txn(request.clone()).await;
                for_each_operation(&mut request, &mut |operation| {
                    if let Some(Request::RequestPut(put)) = &mut operation.request {
                        put.lease = self.lease_in_db(put.lease);
                    }
                });
                self.same(found, self.db.txn(&request))
            }
            Step::Grant(ttl_s) => {
                let real = self.db.grant(ttl_s).map(|id| self.leases.push(id));
                self.same(kv.grant(ttl_s).await.map(drop), real)
            }
            Step::Revoke(lease) => {
                self.same(kv.revoke(lease).await, self.db.kv().revoke(self.lease_in_db(lease)).await)
            }
            Step::Compact(revision) => self.same(self.cluster.compact(revision), self.db.compact(revision)),
            Step::Watch(mut request) => {
                // `Db` ends a watch that lacks a previous value, whereas etcd and the simulation leave it
                // out.
                let lacks_previous =
                    |event: &Event| event.prev_kv.is_none() && event.kv.as_ref().unwrap().version != 1;
                request.prev_kv &=
                    !stored_events(kv.watch(request.clone())).unwrap_or_default().iter().any(lacks_previous);
                let found = stored_events(kv.watch(request.clone()));
                let real = self.db.watch(request).and_then(|mut watch| {
                    // `Db` reads the history on another thread, so wait for as long as more is expected.
                    let count = found.as_ref().map_or(1, Vec::len);
                    let waits = vec![Duration::from_secs(60); count].into_iter().chain([Duration::ZERO]);
                    waits.map_while(|wait| watch.next_timeout(wait)).collect()
                });
                self.same(found, real)
            }
        }
    }
}

/// The two stores have different lease ids, so only a comparison with "no lease" has the same outcome in
/// both.
fn compare_leases_only_with_zero(txn: &mut TxnRequest) {
    use oxetcd_db::etcdserverpb::compare::TargetUnion;
    for compare in &mut txn.compare {
        if let Some(TargetUnion::Lease(lease)) = &mut compare.target_union {
            *lease = 0;
        }
    }
    for operation in txn.success.iter_mut().chain(&mut txn.failure) {
        if let Some(Request::RequestTxn(nested)) = &mut operation.request {
            compare_leases_only_with_zero(nested);
        }
    }
}

fn stored_events(
    mut watch: BoxStream<'static, Result<WatchResponse, SimError>>,
) -> Result<Vec<Event>, SimError> {
    match watch.next().now_or_never().flatten().transpose()? {
        Some(response) if response.canceled => Err(SimError::Refused(MemoryError::Compacted)),
        response => Ok(response.unwrap_or_default().events),
    }
}

#[test]
fn the_simulation_responds_as_the_database_does() {
    let outcome = check_steps(Default::default(), prop::collection::vec(step(), 1..40), |steps| {
        let mut outcome = Ok(());
        Simulation::new().run(&Schedule::default(), async |cluster| {
            let mut pair = Pair { db: Db::open(Memory::new()).unwrap(), cluster, leases: Vec::new() };
            // The simulation's executor cannot wait for `Db`'s threads.
            outcome = steps.iter().try_for_each(|step| block_on(pair.run(step.clone())));
        })?;
        outcome
    });
    outcome.unwrap();
}

/// `MemoryKv` shares its rules with the simulation, so one request of each kind shows that it applies them.
#[test]
fn memory_kv_refuses_what_the_database_refuses() {
    async fn errors<K: Leases>(kv: K) -> Vec<K::Error> {
        let put = |value| TxnRequest::default().and_then(PutRequest::new("a", value));
        let reversed = WatchCreateRequest { range_end: "a".into(), ..WatchCreateRequest::key("b") };
        vec![
            kv.range(RangeRequest::key("")).await.unwrap_err(),
            kv.txn(put(vec![1]).and_then(put(vec![2]))).await.unwrap_err(),
            kv.txn(put(vec![0; 10_000_000])).await.unwrap_err(),
            kv.grant(0).await.unwrap_err(),
            kv.watch(reversed).next().now_or_never().flatten().unwrap().unwrap_err(),
        ]
    }
    let db = Db::open(Memory::new()).unwrap();
    let real = block_on(errors(db.kv())).into_iter().map(expected);
    let found = block_on(errors(MemoryKv::new(drop))).into_iter().map(SimError::Refused);
    assert_eq!(Vec::from_iter(found), Vec::from_iter(real));
}
