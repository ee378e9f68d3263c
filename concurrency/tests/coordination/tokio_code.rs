//! Ordinary tokio code inside simulated clients.

use crate::support::{ms, run};
use futures::future;
use oxetcd_concurrency::{
    Kv, KvExt, Session,
    simulation::{Cluster, Fault, Schedule, SimKv, Simulation},
};
use std::{
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering::Relaxed},
    },
    time::Duration,
};
use tokio::{
    sync::{mpsc, oneshot},
    task::yield_now,
    time::{Instant, interval, sleep, timeout},
};

/// Starts a task that counts seconds.
fn count_seconds() -> Arc<AtomicU64> {
    let count = Arc::new(AtomicU64::new(0));
    let counter = count.clone();
    tokio::spawn(async move {
        loop {
            sleep(ms(1000)).await;
            counter.fetch_add(1, Relaxed);
        }
    });
    count
}

#[test]
fn the_timers_of_a_single_client_are_exact() {
    run(async |_, kv| {
        // Its renewals are no reason to report a deadlock.
        let _session = Session::new(kv.clone(), 10).await.unwrap();
        for duration in [1, 37, 1234, 3_600_007].map(ms) {
            let start = Instant::now();
            let start_of_store = kv.now();
            sleep(duration).await;
            tokio::spawn(sleep(duration)).await.unwrap();
            assert_eq!((start.elapsed(), kv.now() - start_of_store), (2 * duration, 2 * duration));
        }
        assert!(timeout(ms(2), kv.put("a", "")).await.is_ok());
        assert!(timeout(ms(2), kv.sleep(ms(3))).await.is_err());
    });
}

#[test]
fn the_schedule_defers_a_task_that_is_ready() {
    let failure = Simulation::new().only([]).find_failure(async |cluster| {
        let client = cluster.spawn("alice", async |kv| {
            let service = tokio::spawn(async move {
                let spawned = tokio::spawn(async {});
                kv.get("config").await.unwrap();
                assert!(spawned.is_finished(), "the bug: a later task has overtaken an earlier task");
            });
            service.await.unwrap();
        });
        client.await;
    });
    assert!(failure.unwrap().reason.contains("the bug"));
}

#[test]
fn a_crash_ends_the_tasks_of_its_client_only() {
    let test = async |cluster: Cluster| {
        let survivor = cluster.spawn("survivor", |_| future::ready(count_seconds())).await.unwrap();
        let (sender, crashing) = oneshot::channel();
        let client = cluster.spawn("crashing", async |kv| {
            sender.send(count_seconds()).unwrap();
            sleep(ms(3500)).await;
            kv.inject(Fault::Crash);
            tokio::spawn(kv.put("a", "")).await.unwrap()
        });
        assert_eq!(client.await, None);
        let crashing = crashing.await.unwrap();
        cluster.sleep(ms(7000)).await;
        assert_eq!((crashing.load(Relaxed), Arc::strong_count(&crashing)), (3, 1));
        assert!(survivor.load(Relaxed) >= 9);
    };
    Simulation::new().run(&Schedule::default(), test).unwrap();
}

#[test]
fn a_pause_stops_the_tasks_but_not_the_clock() {
    run(async |_, kv| {
        Session::new(kv.clone(), 9).await.unwrap();
        let seconds = count_seconds();
        let start = Instant::now();
        kv.inject(Fault::Pause);
        kv.put("a", "").await.unwrap();
        assert_eq!(start.elapsed(), ms(10_001));
        assert!(seconds.load(Relaxed) <= 1);
    });
}

#[test]
fn a_panic_in_a_detached_task_fails_the_test() {
    let outcome = Simulation::new().run(&Schedule::default(), async |cluster| {
        let _client = cluster.spawn("alice", async |_| {
            tokio::spawn(async {
                sleep(Duration::from_secs(45)).await;
                panic!("in a task");
            });
        });
        cluster.settle().await;
    });
    let reason = outcome.unwrap_err().reason;
    assert!(reason.starts_with("alice panicked") && reason.contains("in a task"), "{reason}");
}

#[test]
fn a_task_that_only_yields_does_not_stop_the_clock() {
    run(async |_, kv| {
        tokio::spawn(async {
            loop {
                yield_now().await;
            }
        });
        sleep(ms(20)).await;
        kv.put("a", "").await.unwrap();
    });
}

/// Tasks with timers that are due together send their names to a task that writes them.
pub(crate) async fn report_ticks(kv: SimKv) {
    let (sender, mut names) = mpsc::channel(1);
    for (name, period_ms) in [("x", 70), ("y", 70), ("z", 140)] {
        let sender = sender.clone();
        tokio::spawn(async move {
            let mut ticks = interval(ms(period_ms));
            while sender.send(name).await.is_ok() {
                ticks.tick().await;
            }
        });
    }
    for _ in 0..10 {
        _ = timeout(ms(300), kv.put("tick", names.recv().await.unwrap())).await;
    }
}

#[test]
fn a_report_blames_the_randomness_of_select() {
    let failure = Simulation::new().find_failure(async |cluster| {
        let client = cluster.spawn("alice", async |kv| {
            for _ in 0..20 {
                let value = tokio::select! { () = async {} => "heads", () = async {} => "tails" };
                _ = kv.put("coin", value).await;
            }
        });
        client.await;
        panic!("always");
    });
    assert!(failure.unwrap().reason.contains("`select!` without `biased;`"));
}

#[tokio::test]
#[should_panic = "not `#[tokio::test]`"]
async fn a_simulation_inside_a_runtime_says_what_to_do() {
    Simulation::new().check(async |_| {});
}
