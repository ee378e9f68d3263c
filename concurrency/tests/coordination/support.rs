//! Helpers for tests that act on the simulated store from outside.

use futures::{FutureExt, StreamExt};
use oxetcd_api::{
    LeaseId,
    etcdserverpb::{DeleteRangeRequest, PutRequest, RequestOp, TxnRequest},
    mvccpb::KeyValue,
};
use oxetcd_concurrency::{
    Kv, Leases,
    simulation::{Cluster, Schedule, SimError, SimKv, Simulation, Trace},
};
use proptest::test_runner::Config;
use std::time::Duration;

pub(crate) fn ms(count: u64) -> Duration {
    Duration::from_millis(count)
}

/// Returns proptest's settings with `cases` cases, unless `PROPTEST_CASES` gives another number.
pub(crate) fn config(cases: u32) -> Config {
    match std::env::var_os("PROPTEST_CASES") {
        Some(_) => Config::default(),
        None => Config::with_cases(cases),
    }
}

/// Runs `script` as the only client, with no faults but those that it injects.
#[track_caller]
pub(crate) fn run(script: impl AsyncFnOnce(Cluster, SimKv) + 'static) -> Trace {
    let test = async |cluster: Cluster| {
        cluster.spawn("client", |kv| script(cluster.clone(), kv)).await.expect("the client does not crash");
    };
    Simulation::new().run(&Schedule::default(), test).unwrap()
}

/// Returns the result of a call through `Cluster::kv`.
pub(crate) fn now<T>(call: impl Future<Output = Result<T, SimError>>) -> T {
    call.now_or_never().expect("the test's own calls complete at once").unwrap()
}

pub(crate) fn txn(operation: impl Into<RequestOp>) -> TxnRequest {
    TxnRequest::default().and_then(operation)
}

pub(crate) fn put(cluster: &Cluster, key: &'static str, value: &'static str) {
    now(cluster.kv().txn(txn(PutRequest::new(key, value))));
}

/// Grants a lease that the test keeps alive.
pub(crate) fn lease(cluster: &Cluster) -> LeaseId {
    let kv = cluster.kv();
    let lease = now(kv.grant(3600));
    kv.spawn(kv.keep_alive(lease).count().map(drop).boxed());
    lease
}

/// Returns all keys, the oldest first.
pub(crate) fn keys(cluster: &Cluster) -> Vec<KeyValue> {
    let mut keys = cluster.get_prefix("");
    keys.sort_by_key(|kv| kv.create_revision);
    keys
}

/// Deletes a key, if there is one, and returns its create revision. `choice` counts from the oldest key.
pub(crate) fn delete(cluster: &Cluster, choice: usize) -> Option<i64> {
    let keys = keys(cluster);
    let kv = keys.get(choice % keys.len().max(1))?;
    now(cluster.kv().txn(txn(DeleteRangeRequest::key(kv.key.clone()))));
    Some(kv.create_revision)
}
