//! Outages and changes of leader: what the simulation finds with them, and that our own code survives them.

use crate::support::{keys, lease, ms, put, run};
use futures::{StreamExt, future};
use oxetcd_api::etcdserverpb::WatchCreateRequest;
use oxetcd_concurrency::{
    Election, Error, Isolation, Kv, KvExt, Leases, Mutex, Session,
    simulation::{Cluster, Fault, SimError, SimKv, Simulation},
    transact,
};
use std::time::Duration;
use tokio::time::{sleep, timeout};

/// Checks that a search finds a failure of `test`, and that `fault` alone causes it. The search leaves out
/// partitions, in which calls hang as they do in an outage.
#[track_caller]
fn assert_needs(fault: Fault, test: impl AsyncFn(Cluster)) {
    let failure =
        Simulation::new().without(Fault::Partition).find_failure(&test).expect("the bug was not found");
    assert!(failure.reason.contains("the bug"), "{failure}");
    assert!(format!("{:?}", failure.schedule).contains(&format!("{fault:?}")), "{failure}");
}

#[test]
fn finds_a_client_that_gives_up_after_ten_attempts() {
    assert_needs(Fault::Outage, async |cluster| {
        let client = cluster.spawn("alice", async |kv| {
            for _ in 0..10 {
                if kv.put("a", "").await.is_ok() {
                    return;
                }
                sleep(ms(50)).await;
            }
            panic!("the bug");
        });
        client.await;
    });
}

#[test]
fn finds_a_timeout_of_thirty_seconds_that_is_not_handled() {
    assert_needs(Fault::Outage, async |cluster| {
        let client = cluster.spawn("alice", async |kv| {
            for _ in 0..3 {
                _ = timeout(ms(30_000), kv.put("a", "")).await.expect("the bug");
            }
        });
        client.await;
    });
}

#[test]
fn finds_a_running_watch_that_is_not_restarted() {
    assert_needs(Fault::Outage, async |cluster| {
        put(&cluster, "a", "");
        let _watcher = cluster.spawn("alice", async |kv| {
            let mut watch =
                kv.watch(WatchCreateRequest { start_revision: 1, ..WatchCreateRequest::key("a") });
            if let Some(Ok(_)) = watch.next().await {
                assert!(!matches!(watch.next().await, Some(Err(_))), "the bug");
            }
        });
        cluster.sleep(ms(1000)).await;
        put(&cluster, "a", "");
        cluster.settle().await;
    });
}

#[test]
fn a_new_leader_gives_a_lease_its_full_ttl() {
    run(async |cluster, kv| {
        kv.put_with_lease("a", "", kv.grant(60).await.unwrap()).await.unwrap();
        sleep(ms(50_000)).await;
        kv.inject(Fault::LeaderChange);
        kv.get("a").await.unwrap();
        sleep(ms(59_900)).await;
        assert_eq!(keys(&cluster).len(), 1);
        sleep(ms(200)).await;
        assert_eq!(keys(&cluster), []);
    });
}

#[test]
fn finds_a_lease_that_is_taken_for_gone_after_its_ttl() {
    let failure = Simulation::new().without(Fault::Outage).find_failure(async |cluster| {
        let owner = cluster.spawn("owner", async |kv| kv.put_with_lease("a", "", kv.grant(60).await?).await);
        if let Some(Ok(_)) = owner.await {
            cluster.sleep(ms(70_000)).await;
            assert_eq!(keys(&cluster), []);
        }
    });
    assert!(failure.unwrap().trace.to_string().contains("CHANGES ITS LEADER"));
}

/// Each way to leave a queue must be retried for as long as the outage lasts.
#[test]
fn no_key_is_left_in_a_queue_after_an_outage() {
    for is_detached in [false, true] {
        run(async move |cluster, kv| {
            let session = match is_detached {
                true => Session::detached(kv.clone(), lease(&cluster)),
                false => Session::new(kv.clone(), 600).await.unwrap(),
            };
            let mut holder = Mutex::new(&session, "held");
            holder.lock().await.unwrap();
            put(&cluster, "lock/0", "");
            let mut waiter = Mutex::new(&session, "lock");
            assert!(timeout(ms(1000), waiter.lock()).await.is_err());
            kv.inject(Fault::Outage);
            assert_eq!(holder.unlock().await, Err(Error::Store(SimError::Unavailable)));
            cluster.settle().await;
            assert_eq!(keys(&cluster).len(), 1);
        });
    }
}

#[test]
fn a_claim_that_lands_in_an_outage_leaves_the_queue() {
    run(async |cluster, kv| {
        let session = Session::new(kv.clone(), 600).await.unwrap();
        kv.inject(Fault::LostResponse);
        assert!(Election::new(&session, "e").campaign("me").await.is_err());
        kv.inject(Fault::Outage);
        cluster.settle().await;
        assert_eq!(keys(&cluster), []);
    });
}

/// Adds one to a counter under a lock or as a leader, with little patience. Its session outlives any outage.
async fn count(kv: SimKv, campaigns: bool) -> Result<(Session<SimKv>, u8), Error<SimError>> {
    let session = Session::new(kv.clone(), 300).await?;
    let mut committed = 0;
    for _ in 0..3 {
        let mut mutex = Mutex::new(&session, "queue");
        let mut election = Election::new(&session, "queue");
        let acquire = async { if campaigns { election.campaign("me").await } else { mutex.lock().await } };
        _ = timeout(Duration::from_secs(2), acquire).await;
        let increment = transact(&kv, Isolation::default(), |stm| async move {
            stm.put("counter", vec![stm.get("counter").await?.map_or(0, |value| value[0]) + 1]);
            Ok::<_, Error<SimError>>(())
        });
        committed += u8::from(increment.await.is_ok());
        _ = mutex.unlock().await;
        _ = election.resign().await;
    }
    Ok((session, committed))
}

#[test]
fn locks_elections_and_transactions_survive_all_faults() {
    survive(Simulation::new().cases(500));
}

#[test]
fn locks_elections_and_transactions_survive_partitions() {
    survive(Simulation::new().only([Fault::Partition]).cases(100));
}

fn survive(simulation: Simulation) {
    simulation.check(async |cluster| {
        let clients = [false, true].map(|campaigns| cluster.spawn("client", |kv| count(kv, campaigns)));
        // The sessions stay alive.
        let results: Vec<_> = future::join_all(clients).await.into_iter().flatten().flatten().collect();
        cluster.settle().await;
        assert_eq!(cluster.get_prefix("queue/"), []);
        let committed: u8 = results.iter().map(|(_, committed)| committed).sum();
        assert!((committed..=6).contains(&cluster.get("counter").map_or(0, |kv| kv.value[0])));
    });
}

#[test]
fn a_late_cleanup_spares_the_key_of_the_next_owner_of_the_lease() {
    for fault in [Fault::LostRequest, Fault::LostResponse] {
        run(async move |cluster, kv| {
            let session = Session::new(kv.clone(), 600).await.unwrap();
            let mut former = Mutex::new(&session, "lock");
            former.lock().await.unwrap();
            kv.inject(fault);
            assert!(former.unlock().await.is_err());

            let heir = Session::with_lease(cluster.kv(), session.orphan()).await.unwrap();
            let mut holder = Mutex::new(&heir, "lock");
            holder.lock().await.unwrap();
            cluster.settle().await;
            assert_eq!(keys(&cluster).len(), 1, "{fault:?}");
        });
    }
}

#[test]
fn a_cleanup_whose_read_outlasts_its_session_spares_the_next_owner_of_the_lease() {
    let trace = run(async |cluster, kv| {
        let session = Session::new(kv.clone(), 600).await.unwrap();
        let mut former = Mutex::new(&session, "lock");
        kv.inject(Fault::LostRequest);
        assert!(former.lock().await.is_err());
        sleep(ms(100)).await;
        // The second failure starts a cleanup that does not end with the session. Its read takes a second.
        kv.inject(Fault::LostRequest);
        kv.inject(Fault::SlowMessage);
        assert!(former.lock().await.is_err());
        sleep(ms(100)).await;

        let heir = Session::with_lease(cluster.kv(), session.orphan()).await.unwrap();
        Mutex::new(&heir, "lock").lock().await.unwrap();
        cluster.settle().await;
        assert_eq!(keys(&cluster).len(), 1);
    });
    assert!(trace.to_string().contains(r#"(SLOW): get "lock/1""#), "{trace}");
}
