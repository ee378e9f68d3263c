//! One application, tested in the simulation and then run against a real member.
//!
//! Workers drain a queue of jobs. Each job must be completed exactly once, although workers pause and crash.

use crate::Outcome;
use futures::future;
use oxetcd_api::etcdserverpb::{DeleteRangeRequest, PutRequest, RangeRequest, TxnRequest};
use oxetcd_client::{Client, Config};
use oxetcd_concurrency::{Error, Kv, Leases, Mutex, Session, simulation::Simulation};
use oxetcd_server::TestMember;
use std::time::Duration;

const JOBS: [&str; 3] = ["jobs/1", "jobs/2", "jobs/3"];
const WORKERS: [&str; 2] = ["alice", "bob"];

/// The application: works until the queue is empty, and starts over with a new session after any error.
async fn worker<K: Leases>(kv: K, name: &'static str) {
    while drain(&kv, name).await.is_err() {
        kv.sleep(Duration::from_millis(100)).await;
    }
}

async fn drain<K: Leases>(kv: &K, name: &'static str) -> Result<(), Error<K::Error>> {
    let session = Session::new(kv.clone(), 10).await?;
    let mut mutex = Mutex::new(&session, "lock");
    loop {
        mutex.lock().await?;
        let next = kv.range(RangeRequest { limit: 1, ..RangeRequest::prefix("jobs/") }).await?;
        let Some(job) = next.kvs.first() else { return session.close().await };
        // This stands for the work. The store's timer is virtual in the simulation, and real elsewhere.
        kv.sleep(Duration::from_millis(20)).await;
        // Without the fence, a worker that has paused past its lease would complete the job a second time.
        let complete = TxnRequest::when([mutex.fence()])
            .and_then(DeleteRangeRequest::key(job.key.clone()))
            .and_then(PutRequest::new([b"done/", &job.key[..]].concat(), name));
        kv.txn(complete).await?;
        mutex.unlock().await?;
    }
}

async fn submit_jobs(kv: &impl Kv) {
    for job in JOBS {
        kv.txn(TxnRequest::default().and_then(PutRequest::new(job, ""))).await.unwrap();
    }
}

async fn assert_each_job_was_completed_once(kv: &impl Kv) {
    let done = kv.range(RangeRequest::prefix("done/")).await.unwrap().kvs;
    assert_eq!(Vec::from_iter(done.iter().map(|job| job.version)), [1; JOBS.len()]);
}

#[test]
fn workers_complete_each_job_once_in_the_simulation() {
    Simulation::new().cases(300).check(async |cluster| {
        submit_jobs(&cluster.kv()).await;
        // A supervisor restarts each worker that crashes.
        let supervise = async |name| while cluster.spawn(name, |kv| worker(kv, name)).await.is_none() {};
        future::join_all(WORKERS.map(&supervise)).await;
        cluster.settle().await;
        assert_each_job_was_completed_once(&cluster.kv()).await;
    });
}

#[tokio::test]
async fn workers_complete_each_job_once_on_a_real_member() -> Outcome {
    let member = TestMember::start().await?;
    let client = Client::connect(Config::new([member.client_url()])).await?;
    submit_jobs(&client).await;
    future::try_join_all(WORKERS.map(|name| tokio::spawn(worker(client.clone(), name)))).await?;
    assert_each_job_was_completed_once(&client).await;
    Ok(())
}
