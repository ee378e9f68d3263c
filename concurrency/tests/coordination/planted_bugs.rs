//! Small applications with a planted bug each. With its default settings, the simulation must find each bug
//! and shrink it to a short trace, and must find nothing in the corrected version.

use crate::support::{ms, put, txn};
use bytes::Bytes;
use futures::{StreamExt, future};
use oxetcd_api::{
    etcdserverpb::{Compare, PutRequest, RangeRequest, TxnRequest, WatchCreateRequest},
    mvccpb::KeyValue,
};
use oxetcd_concurrency::{
    Error, Isolation, Kv, Leases, Mutex, Session, Stm,
    simulation::{Cluster, Fault, Simulation},
    transact,
};
use std::{
    cell::{Cell, RefCell},
    collections::BTreeMap,
    rc::Rc,
};

const MAX_EVENTS: usize = 15;
const CLIENTS: [&str; 2] = ["alice", "bob"];

#[derive(Clone, Copy, Debug, PartialEq)]
enum Bug {
    NoComparison,
    NoFence,
    RepeatedIncrement,
    IgnoredCompaction,
    WatchWithoutRevision,
    PagesOfSeveralRevisions,
    NoSecondRegistration,
}

/// Runs the test of the application that can have `bug`, with the bug that is `planted`.
async fn test(cluster: Cluster, bug: Bug, planted: Option<Bug>) {
    match bug {
        Bug::NoComparison | Bug::RepeatedIncrement => test_counter(cluster, planted).await,
        Bug::NoFence => test_lock(cluster, planted).await,
        Bug::IgnoredCompaction | Bug::WatchWithoutRevision => test_cache(cluster, planted).await,
        Bug::PagesOfSeveralRevisions => test_audit(cluster, planted).await,
        Bug::NoSecondRegistration => test_registry(cluster, planted).await,
    }
}

fn parse(value: &[u8]) -> i64 {
    std::str::from_utf8(value).unwrap().parse().unwrap()
}

fn number(kv: Option<&KeyValue>) -> i64 {
    kv.map_or(0, |kv| parse(&kv.value))
}

/// Adds one to a counter, exactly once. A marker key tells a retry whether an earlier attempt was applied.
async fn increment<K: Kv>(kv: K, id: &'static str, bug: Option<Bug>) {
    loop {
        let Ok(found) = kv.range(RangeRequest::key("counter")).await else { continue };
        let mut write = txn(PutRequest::new("counter", (number(found.kvs.first()) + 1).to_string()));
        if bug != Some(Bug::NoComparison) {
            let revision = found.kvs.first().map_or(0, |kv| kv.mod_revision);
            write.compare.push(Compare::mod_revision_eq("counter", revision));
        }
        if bug != Some(Bug::RepeatedIncrement) {
            write.compare.push(Compare::absent(id));
            write = write.and_then(PutRequest::new(id, "done")).or_else(RangeRequest::key(id));
        }
        let Ok(response) = kv.txn(write).await else { continue };
        if response.succeeded || response.ranges().any(|marker| marker.count > 0) {
            return;
        }
    }
}

async fn test_counter(cluster: Cluster, bug: Option<Bug>) {
    let clients = CLIENTS.map(|name| cluster.spawn(name, |kv| increment(kv, name, bug)));
    let finished = future::join_all(clients).await.into_iter().flatten().count() as i64;
    cluster.settle().await;
    let counter = number(cluster.get("counter").as_ref());
    assert!(counter >= finished, "an increment was lost");
    assert!(counter <= 2, "an increment was repeated");
}

/// Writes the lock's fencing token while it holds the lock.
async fn write_under_lock<K: Leases>(kv: K, bug: Option<Bug>) -> Result<(), Error<K::Error>> {
    let session = Session::new(kv.clone(), 10).await?;
    let mut mutex = Mutex::new(&session, "lock");
    mutex.lock().await?;
    let conditions = if bug == Some(Bug::NoFence) { Vec::new() } else { vec![mutex.fence()] };
    let write = PutRequest::new("token", mutex.revision().unwrap().to_string());
    if mutex.is_held() {
        kv.txn(TxnRequest::when(conditions).and_then(write)).await?;
    }
    session.close().await
}

async fn test_lock(cluster: Cluster, bug: Option<Bug>) {
    let store = cluster.clone();
    let highest = Cell::new(0);
    cluster.invariant(move || {
        let token = number(store.get("token").as_ref());
        assert!(token >= highest.replace(token), "an earlier holder has overwritten a later one");
    });
    future::join_all(CLIENTS.map(|name| cluster.spawn(name, |kv| write_under_lock(kv, bug)))).await;
    cluster.settle().await;
}

type Cache = Rc<RefCell<BTreeMap<Bytes, Bytes>>>;

/// Keeps a copy of a prefix.
async fn follow<K: Kv>(kv: K, cache: Cache, bug: Option<Bug>) {
    loop {
        let Ok(found) = kv.range(RangeRequest::prefix("config/")).await else { continue };
        let mut start_revision =
            if bug == Some(Bug::WatchWithoutRevision) { 0 } else { found.revision() + 1 };
        cache.replace(found.kvs.into_iter().map(|kv| (kv.key, kv.value)).collect());
        loop {
            let mut watch =
                kv.watch(WatchCreateRequest { start_revision, ..WatchCreateRequest::prefix("config/") });
            let mut is_compacted = false;
            while let Some(Ok(response)) = watch.next().await {
                is_compacted = response.canceled;
                start_revision = response.compact_revision;
                let changes = response.events.into_iter().filter_map(|event| event.kv);
                cache.borrow_mut().extend(changes.map(|kv| (kv.key, kv.value)));
            }
            if !is_compacted || bug != Some(Bug::IgnoredCompaction) {
                break;
            }
        }
    }
}

async fn test_cache(cluster: Cluster, bug: Option<Bug>) {
    let cache = Cache::default();
    let follower = cluster.spawn("cache", |kv| follow(kv, cache.clone(), bug));
    let writer = cluster.spawn("writer", async |kv| {
        for key in ["config/a", "config/b", "config/c"] {
            kv.sleep(ms(100)).await;
            _ = kv.txn(txn(PutRequest::new(key, "1"))).await;
        }
    });
    writer.await;
    cluster.settle().await;
    let stored = cluster.get_prefix("config/").into_iter().map(|kv| (kv.key, kv.value)).collect();
    assert!(follower.has_crashed() || *cache.borrow() == stored, "the cache is stale");
}

/// Adds up all accounts, one page at a time.
async fn audit<K: Kv>(kv: K, bug: Option<Bug>) -> Result<i64, K::Error> {
    let mut request = RangeRequest { limit: 1, ..RangeRequest::prefix("account/") };
    let mut total = 0;
    loop {
        let page = kv.range(request.clone()).await?;
        total += number(page.kvs.first());
        if !page.more {
            return Ok(total);
        }
        request.key = [&page.kvs[0].key[..], &[0]].concat().into();
        if request.revision == 0 && bug != Some(Bug::PagesOfSeveralRevisions) {
            request.revision = page.revision();
        }
    }
}

async fn transfer<K: Kv>(stm: Stm<K>) -> Result<(), Error<K::Error>> {
    for (account, change) in [("account/a", -10), ("account/b", 10)] {
        let balance = parse(&stm.get(account).await?.unwrap());
        stm.put(account, (balance + change).to_string());
    }
    Ok(())
}

async fn test_audit(cluster: Cluster, bug: Option<Bug>) {
    put(&cluster, "account/a", "50");
    put(&cluster, "account/b", "50");
    let _teller = cluster.spawn("teller", async |kv| transact(&kv, Isolation::default(), transfer).await);
    if let Some(Ok(total)) = cluster.spawn("auditor", |kv| audit(kv, bug)).await {
        assert_eq!(total, 100, "the total has changed");
    }
}

/// Keeps a service's address in the registry for as long as the process runs.
async fn register<K: Leases>(kv: K, bug: Option<Bug>) {
    loop {
        let Ok(session) = Session::new(kv.clone(), 10).await else { continue };
        let address = PutRequest::new(format!("services/{}", session.lease()), "10.0.0.1");
        if kv.txn(txn(address.with_lease(session.lease()))).await.is_ok() {
            session.done().await;
            if bug == Some(Bug::NoSecondRegistration) {
                return;
            }
        }
    }
}

async fn test_registry(cluster: Cluster, bug: Option<Bug>) {
    let service = cluster.spawn("service", |kv| register(kv, bug));
    cluster.sleep(ms(30_000)).await;
    cluster.settle().await;
    let expected = usize::from(!service.has_crashed());
    assert_eq!(cluster.get_prefix("services/").len(), expected, "the registry is wrong");
}

#[track_caller]
fn assert_found(simulation: Simulation, bug: Bug, fragments: &[&str]) {
    let failure = simulation.find_failure(async |cluster| test(cluster, bug, Some(bug)).await);
    let failure = failure.expect("the bug was not found");
    println!("{failure}");
    assert!(failure.trace.len() <= MAX_EVENTS, "the trace is too long");
    for fragment in fragments {
        assert!(failure.to_string().contains(fragment), "the report lacks {fragment:?}");
    }
}

#[test]
fn finds_a_read_modify_write_without_a_comparison() {
    assert_found(Simulation::new(), Bug::NoComparison, &["an increment was lost"]);
}

#[test]
fn finds_an_unfenced_lock_holder() {
    assert_found(Simulation::new(), Bug::NoFence, &["an earlier holder has overwritten"]);
    // A delayed write exposes this bug too.
    assert_found(Simulation::new().only([Fault::Pause]), Bug::NoFence, &["PAUSES", "expires lease"]);
}

#[test]
fn finds_an_increment_that_is_repeated_after_a_lost_response() {
    assert_found(Simulation::new(), Bug::RepeatedIncrement, &["an increment was repeated", "the call fails"]);
}

#[test]
fn finds_a_cache_that_ignores_a_compacted_watch() {
    assert_found(
        Simulation::new(),
        Bug::IgnoredCompaction,
        &["the cache is stale", "COMPACTS", "is canceled"],
    );
}

#[test]
fn finds_a_watch_that_starts_without_a_revision() {
    assert_found(Simulation::new(), Bug::WatchWithoutRevision, &["the cache is stale", "from now"]);
}

#[test]
fn finds_pages_that_are_read_at_several_revisions() {
    assert_found(Simulation::new(), Bug::PagesOfSeveralRevisions, &["the total has changed"]);
}

#[test]
fn finds_a_service_that_does_not_register_again() {
    assert_found(Simulation::new(), Bug::NoSecondRegistration, &["the registry is wrong", "expires lease"]);
}

#[test]
fn finds_a_bug_that_comes_after_many_other_calls() {
    let failure = Simulation::new().cases(500).find_failure(async |cluster| {
        let client = cluster.spawn("alice", async |kv| {
            for number in 0..100 {
                _ = kv.txn(txn(PutRequest::new(format!("log/{number}"), ""))).await;
            }
            increment(kv, "alice", Some(Bug::RepeatedIncrement)).await;
        });
        client.await;
        assert!(number(cluster.get("counter").as_ref()) <= 1);
    });
    let schedule = format!("{:?}", failure.expect("the bug was not found").schedule);
    assert!(schedule.ends_with("[LostResponse]") || schedule.ends_with("[DelayedWrite]"), "{schedule}");
}

fn check_corrected_programs(cases: u32) {
    for bug in [
        Bug::NoComparison,
        Bug::NoFence,
        Bug::IgnoredCompaction,
        Bug::PagesOfSeveralRevisions,
        Bug::NoSecondRegistration,
    ] {
        Simulation::new().cases(cases).check(async |cluster| test(cluster, bug, None).await);
    }
}

#[test]
fn corrected_programs_pass() {
    check_corrected_programs(200);
}

#[test]
#[ignore = "full tier"]
fn corrected_programs_pass_ten_thousand_schedules() {
    check_corrected_programs(10_000);
}
