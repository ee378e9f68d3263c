//! The first test of SIMULATION.md, which shows all of this file below this header.

use oxetcd_api::etcdserverpb::{Compare, PutRequest, RangeRequest, TxnRequest};
use oxetcd_concurrency::{ErrorKind, Kv, simulation::Simulation};
use std::time::Duration;

/// Your code, for any store: claims a job, and returns whether this worker got it.
async fn claim<K: Kv>(kv: K, worker: &'static str) -> Result<bool, K::Error> {
    let create = TxnRequest::when([Compare::absent("job")]).and_then(PutRequest::new("job", worker));
    let response = loop {
        match kv.txn(create.clone().or_else(RangeRequest::key("job"))).await {
            Err(error) if kv.error_kind(&error) == ErrorKind::OutcomeUnknown => {}
            response => break response?,
        }
        kv.sleep(Duration::from_millis(100)).await;
    };
    // An earlier attempt may have been applied although its call failed.
    Ok(response.succeeded || response.ranges().any(|job| job.kvs[0].value == worker))
}

#[test]
fn exactly_one_worker_gets_the_job() {
    Simulation::new().check(async |cluster| {
        let alice = cluster.spawn("alice", |kv| claim(kv, "alice"));
        let bob = cluster.spawn("bob", |kv| claim(kv, "bob"));
        // A worker that crashes yields `None`.
        if let (Some(alice), Some(bob)) = (alice.await, bob.await) {
            assert!(alice.unwrap() != bob.unwrap(), "exactly one worker gets the job");
        }
    });
}
