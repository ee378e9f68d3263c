//! The simulation itself: its determinism, its reports, and the limits of its faults.

use crate::{
    support::{ms, put, run, txn},
    tokio_code::report_ticks,
};
use futures::{FutureExt, StreamExt, executor::LocalPool, future};
use oxetcd_api::etcdserverpb::{Compare, PutRequest, RangeRequest, TxnRequest, WatchCreateRequest};
use oxetcd_concurrency::{
    Error, Kv, KvExt, Leases, MemoryError, MemoryKv, Mutex, Session, contract,
    simulation::{Cluster, Fault, Schedule, SimError, SimKv, Simulation},
};
use std::{
    cell::Cell,
    collections::BTreeSet,
    process::Command,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering::Relaxed},
    },
    time::Duration,
};

/// Each fault, and what a trace says about it.
const FAULTS: [(Fault, &str); 12] = [
    (Fault::LostRequest, "REQUEST IS LOST"),
    (Fault::LostResponse, "RESPONSE IS LOST"),
    (Fault::DelayedWrite, "STILL IN FLIGHT"),
    (Fault::SlowMessage, "(SLOW)"),
    (Fault::StaleRead, "MEMBER THAT LAGS"),
    (Fault::LostRenewals, "CANNOT RENEW"),
    (Fault::Pause, "PAUSES"),
    (Fault::Crash, "CRASHES"),
    (Fault::Compaction, "COMPACTS"),
    (Fault::Outage, "OUTAGE"),
    (Fault::LeaderChange, "CHANGES ITS LEADER"),
    (Fault::Partition, "CUT OFF"),
];

/// Takes two locks in the given order, and works for a while.
async fn lock_both(kv: SimKv, names: [&'static str; 2]) -> Result<(), Error<SimError>> {
    let session = Session::new(kv.clone(), 3).await?;
    for name in names {
        Mutex::new(&session, name).lock().await?;
    }
    kv.range(RangeRequest { serializable: true, ..RangeRequest::prefix("") }).await?;
    kv.sleep(ms(1500)).await;
    session.close().await
}

/// Returns the traces of a test in which every kind of fault can happen.
fn traces(simulation: &Simulation, count: u64) -> String {
    let test = async |cluster: Cluster| {
        let _tokio_clients = ["carol", "dave"].map(|name| cluster.spawn(name, report_ticks));
        future::join_all(["alice", "bob"].map(|name| cluster.spawn(name, |kv| lock_both(kv, ["a", "b"]))))
            .await;
    };
    (0..count).map(|seed| simulation.run(&Schedule::from_seed(seed), test).unwrap().to_string()).collect()
}

#[test]
fn a_seed_gives_the_same_trace_twice() {
    let first = traces(&Simulation::new(), 30);
    assert_eq!(first, traces(&Simulation::new(), 30));
    println!("{first}");
}

#[test]
fn a_seed_gives_the_same_trace_in_another_process() {
    let arguments = ["--exact", "simulation::a_seed_gives_the_same_trace_twice", "--nocapture"];
    let child = Command::new(std::env::current_exe().unwrap()).args(arguments).output().unwrap();
    assert!(String::from_utf8(child.stdout).unwrap().contains(&traces(&Simulation::new(), 30)));
}

#[test]
fn each_fault_happens_only_if_it_is_switched_on() {
    for (fault, _) in FAULTS {
        let traces = traces(&Simulation::new().only([fault]), 100);
        for (other, words) in FAULTS {
            assert_eq!(traces.contains(words), other == fault, "{other:?} with only {fault:?}");
        }
    }
    assert!(!traces(&Simulation::new().without(Fault::Crash), 40).contains("CRASHES"));
}

#[test]
fn a_healthy_cluster_keeps_the_contract() {
    Simulation::new().only([]).cases(5).check(async |cluster| {
        let client = cluster.spawn("client", async |kv| {
            contract::kv(&kv).await;
            contract::leases(&kv).await;
        });
        client.await.unwrap();
    });
}

#[test]
fn a_watch_has_each_event_once_and_in_order_until_a_compaction_ends_it() {
    Simulation::new().without(Fault::Crash).without(Fault::Outage).cases(300).check(async |cluster| {
        let watcher = cluster.spawn("watcher", async |kv| {
            let mut watch =
                kv.watch(WatchCreateRequest { start_revision: 2, ..WatchCreateRequest::key("a") });
            let mut next = 2;
            while next < 7 {
                let response = watch.next().await.unwrap().unwrap();
                if response.canceled {
                    assert!(response.compact_revision > next && watch.next().await.is_none());
                    return;
                }
                for event in response.events {
                    assert_eq!(event.revision(), next);
                    next += 1;
                }
            }
        });
        for _ in 0..5 {
            cluster.sleep(ms(5)).await;
            put(&cluster, "a", "");
        }
        watcher.await;
    });
}

#[test]
fn a_delayed_write_can_overwrite_a_later_write_of_its_client() {
    run(async |cluster, kv| {
        kv.inject(Fault::DelayedWrite);
        assert_eq!(kv.txn(txn(PutRequest::new("a", "old"))).await, Err(SimError::Unavailable));
        kv.txn(txn(PutRequest::new("a", "new"))).await.unwrap();
        cluster.settle().await;
        assert_eq!(cluster.get("a").map(|kv| (kv.value, kv.version)), Some(("old".into(), 2)));
    });
}

/// Official etcd serves a transaction without asking the leader if all its operations are serializable
/// ranges, and so also if it has no operation.
#[test]
fn a_transaction_that_only_compares_can_be_stale() {
    run(async |cluster, kv| {
        put(&cluster, "a", "1");
        let is_absent = TxnRequest::when([Compare::absent("a")]);
        kv.inject(Fault::StaleRead);
        assert!(!kv.txn(is_absent.clone().and_then(RangeRequest::key("a"))).await.unwrap().succeeded);
        assert!(!kv.txn(is_absent.clone().or_else(PutRequest::new("b", ""))).await.unwrap().succeeded);
        let stale = kv.txn(is_absent).await.unwrap();
        assert_eq!((stale.succeeded, stale.revision()), (true, 1));
        assert_eq!(cluster.get("b").unwrap().mod_revision, 3);
    });
}

#[test]
fn a_lagging_member_refuses_a_revision_that_it_has_not_applied() {
    run(async |cluster, kv| {
        put(&cluster, "a", "1");
        kv.inject(Fault::StaleRead);
        let request = RangeRequest { revision: 2, serializable: true, ..RangeRequest::key("a") };
        assert_eq!(kv.range(request).await, Err(SimError::Refused(MemoryError::FutureRevision)));
    });
}

#[test]
fn a_dropped_call_is_applied_only_if_it_was_polled() {
    run(async |cluster, kv| {
        drop(kv.txn(txn(PutRequest::new("never polled", ""))));
        assert!(kv.txn(txn(PutRequest::new("polled", ""))).now_or_never().is_none());
        cluster.settle().await;
        assert!(cluster.get("never polled").is_none() && cluster.get("polled").is_some());
    });
}

#[test]
fn a_crashed_client_keeps_its_lock_until_the_lease_expires() {
    let test = async |cluster: Cluster| {
        let holder = cluster.spawn("holder", async |kv| {
            let mut mutex = Mutex::new(&Session::new(kv.clone(), 10).await.unwrap(), "lock");
            mutex.lock().await.unwrap();
            kv.inject(Fault::Crash);
            mutex.unlock().await
        });
        assert_eq!(holder.await, None);
        cluster.sleep(ms(9900)).await;
        assert_eq!(cluster.get_prefix("lock/").len(), 1);
        cluster.sleep(ms(200)).await;
        assert_eq!(cluster.get_prefix("lock/"), []);
    };
    Simulation::new().run(&Schedule::default(), test).unwrap();
}

#[test]
fn time_is_virtual() {
    run(async |cluster, kv| {
        let start = kv.now();
        let day = Duration::from_secs(24 * 3600);
        future::select(kv.sleep(Duration::MAX), kv.sleep(day)).await;
        assert_eq!(kv.now() - start, day);
        // The longest TTL fits the clock.
        let lease = kv.grant(9_000_000_000).await.unwrap();
        assert!(Session::with_lease(kv, lease).await.unwrap().is_alive());
        cluster.settle().await;
    });
}

#[test]
fn the_default_sleep_takes_real_time_on_any_runtime() {
    let kv = MemoryKv::new(drop);
    let start = kv.now();
    LocalPool::new().run_until(future::select(kv.sleep(Duration::MAX), kv.sleep(ms(5))));
    assert!(kv.now() - start >= ms(5));
}

#[test]
fn a_deadlock_names_who_waits_for_what() {
    let failure = Simulation::new().find_failure(async |cluster| {
        let alice = cluster.spawn("alice", |kv| lock_both(kv, ["a", "b"]));
        let bob = cluster.spawn("bob", |kv| lock_both(kv, ["b", "a"]));
        future::join(alice, bob).await;
    });
    let expected = r#"deadlock:
  test waits for alice and bob
  alice waits for a change of "b/2", which has lease 2 of bob
  bob waits for a change of "a/1", which has lease 1 of alice"#;
    assert_eq!(failure.unwrap().reason, expected);
}

#[test]
fn a_wait_for_something_outside_the_simulation_names_the_likely_causes() {
    let outcome = Simulation::new().run(&Schedule::default(), async |cluster| {
        cluster.spawn("alice", |_| future::pending::<()>()).await;
    });
    let report = outcome.unwrap_err().to_string();
    assert!(report.starts_with("the simulation failed before any request reached the store:"), "{report}");
    assert!(report.contains("`Kv::sleep`") && report.contains("real timers"), "{report}");
}

#[test]
fn a_client_that_polls_forever_is_a_livelock_but_lets_the_cluster_settle() {
    let poll = async |kv: SimKv| loop {
        kv.range(RangeRequest::key("a")).await.unwrap();
        kv.sleep(ms(1000)).await;
    };
    let simulation = Simulation::new().max_steps(2000);
    let waited =
        simulation.run(&Schedule::default(), async |cluster| _ = cluster.spawn("poller", poll).await);
    let report = waited.unwrap_err().to_string();
    assert!(report.contains("livelock") && report.contains("still running: [\"poller\"]"), "{report}");
    assert!(report.lines().count() < 15, "{report}");
    let settled = simulation.run(&Schedule::default(), async |cluster| {
        let _poller = cluster.spawn("poller", poll);
        cluster.settle().await;
    });
    settled.unwrap();
}

#[test]
fn a_stuck_client_beside_a_ticker_is_reported_after_few_steps() {
    let ticks = Arc::new(AtomicU64::new(0));
    let failure = Simulation::new().max_steps(20_000).find_failure(async |cluster| {
        let ticks = ticks.clone();
        let client = cluster.spawn("alice", async move |kv| {
            tokio::spawn(async move {
                loop {
                    tokio::time::sleep(ms(1000)).await;
                    ticks.fetch_add(1, Relaxed);
                }
            });
            if kv.put("a", "").await.is_err() {
                kv.watch(WatchCreateRequest::key("never")).next().await;
            }
        });
        client.await;
    });
    let failure = failure.unwrap();
    assert!(failure.reason.contains(r#"alice waits for a change of "never""#), "{failure}");
    assert!(failure.trace.len() <= 4 && !failure.reason.contains("not deterministic"), "{failure}");
    assert!(ticks.load(Relaxed) < 20_000, "the whole search costs less than one run to the limit");
}

#[test]
fn a_trace_folds_repeated_lines_but_no_faults() {
    let trace = run(async |_, kv| {
        for beat in 0..50 {
            if beat % 10 == 9 {
                kv.inject(Fault::LostResponse);
            }
            _ = kv.put("heartbeat", beat.to_string()).await;
            kv.get("config").await.unwrap();
        }
        kv.put("result", "").await.unwrap();
    });
    let folded = trace.to_string();
    assert_eq!(folded.matches("RESPONSE IS LOST").count(), 5, "{folded}");
    assert!(folded.contains("events repeat earlier lines") && folded.contains("result"), "{folded}");
    assert!(folded.lines().count() < 30, "{folded}");
    assert_eq!(format!("{trace:#}").lines().count(), 101);
}

#[test]
fn a_short_trace_shows_writes_that_differ_only_in_their_numbers() {
    let trace = run(async |_, kv| {
        for account in 0..10 {
            let balance = if account == 5 { "9999" } else { "100" };
            kv.put(format!("account/{account}"), balance).await.unwrap();
        }
    });
    assert!(trace.to_string().contains("9999"), "{trace}");
}

#[test]
fn a_long_trace_is_printed_without_its_middle() {
    let trace = run(async |cluster, _| (1..=300).for_each(|length| cluster.note("x".repeat(length))));
    assert!(trace.to_string().contains("(100 events are not shown)"));
}

#[test]
fn a_trace_shows_a_call_that_its_caller_has_dropped() {
    let trace = run(async |_, kv| {
        kv.put("awaited", "").await.unwrap();
        kv.inject(Fault::SlowMessage);
        tokio::time::timeout(ms(100), kv.put("impatient", "")).await.unwrap_err();
    });
    let trace = trace.to_string();
    let drops = Vec::from_iter(trace.lines().filter(|line| line.contains("drops its call")));
    assert!(matches!(drops[..], [line] if line.contains("impatient") && line.contains("0.101s")), "{trace}");
}

#[test]
fn a_test_that_forgets_to_await_its_clients_fails() {
    let failure = Simulation::new().find_failure(async |cluster| drop(cluster.spawn("alice", async |_| ())));
    assert!(failure.unwrap().reason.contains("before its clients could run"));
}

#[test]
fn a_failure_names_the_client_and_replays_from_its_schedule() {
    let test = async |cluster: Cluster| {
        cluster.spawn("alice", async |kv| kv.range(RangeRequest::key("a")).await.unwrap()).await;
    };
    let failure = Simulation::new().find_failure(test).unwrap();
    assert!(failure.reason.starts_with(&format!("alice panicked at {}", file!())), "{failure}");
    assert_eq!(failure.trace.len(), 1, "{failure}");
    assert_eq!(Simulation::new().run(&failure.schedule, test).unwrap_err().to_string(), failure.to_string());
}

#[test]
fn a_panic_before_the_test_returns_its_future_is_a_failure() {
    let test = |_: Cluster| -> future::Ready<()> { panic!("in the setup") };
    let failure = Simulation::new().find_failure(test).unwrap();
    assert!(failure.reason.contains("in the setup"), "{failure}");
}

#[test]
fn settle_does_not_wait_for_a_distant_timer() {
    let test = async |cluster: Cluster| {
        let _hourly_job = cluster.spawn("hourly job", async |kv| kv.sleep(Duration::from_secs(3600)).await);
        let start = cluster.kv().now();
        cluster.settle().await;
        assert_eq!(cluster.kv().now() - start, Duration::from_secs(60));
    };
    Simulation::new().run(&Schedule::default(), test).unwrap();
}

#[test]
fn settle_waits_for_long_leases_that_are_granted_meanwhile() {
    let register = async |kv: SimKv| {
        let lease = kv.grant(300).await.unwrap();
        kv.txn(txn(PutRequest::new(lease.to_string(), "").with_lease(lease))).await.unwrap();
    };
    let test = async |cluster: Cluster| {
        let _clients = ["alice", "bob"].map(|name| cluster.spawn(name, register));
        cluster.settle().await;
        assert_eq!(cluster.get_prefix(""), []);
    };
    let trace = Simulation::new().run(&Schedule::default(), test).unwrap();
    assert!(trace.to_string().contains(r#"of bob, which deletes "2""#), "{trace}");
}

#[test]
fn a_test_that_is_not_deterministic_is_reported() {
    let runs = Cell::new(0);
    let failure = Simulation::new().find_failure(async |cluster| {
        cluster.note(runs.replace(runs.get() + 1));
        panic!("always");
    });
    assert!(failure.unwrap().reason.contains("not deterministic"));
}

#[test]
fn different_seeds_give_different_interleavings() {
    let simulation = Simulation::new().only([]);
    let order = |seed| {
        let mut order = Vec::new();
        let test = async |cluster: Cluster| {
            let clients =
                ["a", "b", "c"].map(|name| cluster.spawn(name, |kv| kv.txn(txn(PutRequest::new(name, "")))));
            future::join_all(clients).await;
            order.extend(cluster.get_prefix("").iter().map(|kv| kv.create_revision));
        };
        simulation.run(&Schedule::from_seed(seed), test).unwrap();
        order
    };
    assert_eq!((0..200).map(order).collect::<BTreeSet<_>>().len(), 6);
}

#[test]
fn the_guide_shows_the_first_test() {
    let (_header, code) = include_str!("first_test.rs").split_once("use ").unwrap();
    assert!(include_str!("../../SIMULATION.md").contains(code));
}
