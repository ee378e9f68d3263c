//! The calls that work on every store: the common ones, the kinds of error, and the cache of a prefix.

use crate::support::{ms, now, put, run, txn};
use futures::{FutureExt, StreamExt};
use oxetcd_api::{
    etcdserverpb::{Compare, DeleteRangeRequest, PutRequest, RangeRequest, TxnRequest, WatchCreateRequest},
    mvccpb::KeyValue,
};
use oxetcd_concurrency::{
    Error, ErrorKind, Kv, KvExt, Leases, PrefixCache,
    simulation::{Cluster, Fault, Schedule, SimError, SimKv, Simulation},
};
use std::{cell::RefCell, collections::BTreeMap, rc::Rc};
use tokio::time::timeout;

#[test]
fn the_common_calls_read_and_write() {
    run(async |_, kv| {
        let first = kv.put("a/1", "old").await.unwrap();
        let lease = kv.grant(60).await.unwrap();
        assert_eq!(kv.put_with_lease("a/1", "new", lease).await, Ok(first + 1));
        kv.put("b", "").await.unwrap();
        assert_eq!(kv.value("a/1").await, Ok(Some("new".into())));
        assert_eq!(kv.get_at("a/1", first).await.unwrap().unwrap().value, "old");
        assert_eq!(Vec::from_iter(kv.list("a/").await.unwrap().iter().map(|kv| kv.lease)), [lease]);
        assert_eq!((kv.delete("a/1").await, kv.delete("a/1").await), (Ok(true), Ok(false)));
        assert_eq!(kv.get("a/1").await, Ok(None));
    });
}

#[test]
fn comparisons_test_order_and_leases() {
    run(async |_, kv| {
        let lease = kv.grant(60).await.unwrap();
        let created = kv.put("a", "").await.unwrap();
        let modified = kv.put_with_lease("a", "m", lease).await.unwrap();
        let holds = async |compare| kv.txn(TxnRequest::when([compare])).await.unwrap().succeeded;
        for (offset, value) in [(-1, "l"), (0, "m"), (1, "n")] {
            for (less, greater) in [
                (Compare::value_lt("a", value), Compare::value_gt("a", value)),
                (Compare::version_lt("a", 2 + offset), Compare::version_gt("a", 2 + offset)),
                (
                    Compare::mod_revision_lt("a", modified + offset),
                    Compare::mod_revision_gt("a", modified + offset),
                ),
                (
                    Compare::create_revision_lt("a", created + offset),
                    Compare::create_revision_gt("a", created + offset),
                ),
            ] {
                assert_eq!((holds(less).await, holds(greater).await), (offset > 0, offset < 0));
            }
            assert_eq!(holds(Compare::lease_eq("a", lease + offset)).await, offset == 0);
        }
    });
}

#[test]
fn the_time_to_live_counts_down_and_renews_nothing() {
    run(async |_, kv| {
        let lease = kv.grant(10).await.unwrap();
        kv.sleep(ms(3500)).await;
        assert_eq!(kv.time_to_live(lease).await, Ok(6));
        kv.sleep(ms(6600)).await;
        let ended = kv.time_to_live(lease).await;
        assert!(
            matches!(ended, Err(Error::Store(error)) if kv.error_kind(&error) == ErrorKind::LeaseNotFound)
        );
    });
}

#[test]
fn a_cache_reads_a_range() {
    run(async |cluster, kv| {
        for (key, value) in [("a/1", "1"), ("a/2", "2"), ("a/3", "3"), ("b", "outside")] {
            put(&cluster, key, value);
        }
        let mut cache = PrefixCache::new(kv, "a/");
        cache.next().await.unwrap();
        let value = |kv: &KeyValue| kv.value.clone();
        assert_eq!(Vec::from_iter(cache.range("a/1".."a/3").map(value)), ["1", "2"]);
        assert_eq!(Vec::from_iter(cache.range("a/2"..).rev().map(value)), ["3", "2"]);
        assert_eq!(Vec::from_iter(cache.range("a/2"..="a/2").map(value)), ["2"]);
        assert_eq!(cache.range("a/3".."a/1").count(), 0);
    });
}

/// The revision may belong to a key outside the prefix, about which the watch says nothing.
#[test]
fn a_cache_waits_for_a_revision_and_loses_no_change() {
    Simulation::new().without(Fault::Crash).cases(300).check(async |cluster| {
        let store = cluster.clone();
        let client = cluster.spawn("cache", async move |kv| {
            let mut cache = PrefixCache::new(kv, "a/");
            let mut copy = BTreeMap::new();
            // Each round puts its keys that are absent, and deletes the others.
            for round in [&["a/1"][..], &["b"], &["a/2", "a/2", "b"], &["a/1", "a/3"], &["a/3", "b"], &["b"]]
            {
                let mut revision = 0;
                for &key in round {
                    let request = TxnRequest::when([Compare::absent(key)]).and_then(PutRequest::new(key, ""));
                    revision = now(store.kv().txn(request.or_else(DeleteRangeRequest::key(key)))).revision();
                }
                let changes = loop {
                    let before = cache.revision();
                    let outcome = timeout(ms(500), cache.wait_for(revision)).await;
                    assert!(cache.revision() >= before);
                    if let Ok(Ok(changes)) = outcome {
                        break changes;
                    }
                };
                for change in changes {
                    let kv = change.kv.clone().unwrap();
                    let old =
                        if change.is_put() { copy.insert(kv.key.clone(), kv) } else { copy.remove(&kv.key) };
                    assert_eq!(old, change.prev_kv);
                }
                assert_eq!(cache.revision(), revision);
                assert!(cache.iter().eq(&store.get_prefix("a/")) && cache.iter().eq(copy.values()));
            }
        });
        client.await;
    });
}

fn puts(count: usize) -> TxnRequest {
    (0..count).fold(TxnRequest::default(), |txn, key| txn.and_then(PutRequest::new(key.to_string(), "")))
}

#[test]
fn errors_have_kinds_and_a_members_limits_apply() {
    run(async |cluster, kv| {
        let kind = |error: SimError| kv.error_kind(&error);
        cluster.compact(kv.txn(puts(128)).await.unwrap().revision()).unwrap();
        assert_eq!(kv.txn(puts(129)).await.map_err(kind), Err(ErrorKind::Refused));
        assert_eq!(kv.txn(txn(puts(128))).await.map_err(kind), Err(ErrorKind::Refused));
        assert_eq!(kv.put("a", vec![0; 1536 << 10]).await.map_err(kind), Err(ErrorKind::Refused));
        assert_eq!(kv.get_at("a", 1).await.map_err(kind), Err(ErrorKind::Compacted));
        assert_eq!(kv.put_with_lease("a", "", 7).await.map_err(kind), Err(ErrorKind::LeaseNotFound));
        kv.inject(Fault::LostResponse);
        assert_eq!(kv.put("a", "").await.map_err(kind), Err(ErrorKind::OutcomeUnknown));
    });
    let raised = Simulation::new().limits(129, 1 << 20);
    raised.run(&Schedule::default(), async |cluster| drop(now(cluster.kv().txn(puts(129))))).unwrap();
}

#[test]
fn a_watch_sees_the_later_writes_of_its_client() {
    let faults =
        [Fault::SlowMessage, Fault::LostResponse, Fault::Pause, Fault::LeaderChange, Fault::Partition];
    Simulation::new().only(faults).cases(300).check(async |cluster| {
        let client = cluster.spawn("alice", async |kv| {
            let mut watch = kv.watch(WatchCreateRequest::key("a"));
            _ = kv.put("a", "").await;
            assert_eq!(watch.next().await.unwrap().unwrap().events.len(), 1);
        });
        client.await;
    });
}

/// After each update, a cache equals the store at its revision, and its changes lead from the previous state
/// to that one. In the end it has caught up.
#[test]
fn a_cache_follows_the_store_under_all_faults() {
    for is_serializable in [false, true] {
        Simulation::new().without(Fault::Crash).cases(500).check(async |cluster: Cluster| {
            let store = cluster.kv();
            let states = Rc::new(RefCell::new(BTreeMap::from([(1, Vec::new())])));
            let copy = Rc::new(RefCell::new(BTreeMap::new()));
            let follow = |kv: SimKv| {
                let mut cache = match is_serializable {
                    true => PrefixCache::serializable(kv, "a/"),
                    false => PrefixCache::new(kv, "a/"),
                };
                let states = states.clone();
                let copy = copy.clone();
                async move {
                    loop {
                        let before = cache.revision();
                        // The timeout drops calls at all kinds of moments.
                        let Ok(Ok(changes)) =
                            timeout(ms(if before < 8 { 150 } else { u64::MAX }), cache.next()).await
                        else {
                            continue;
                        };
                        let mut copy = copy.borrow_mut();
                        for change in changes {
                            let kv = change.kv.clone().unwrap();
                            let old = if change.is_put() {
                                copy.insert(kv.key.clone(), kv)
                            } else {
                                copy.remove(&kv.key)
                            };
                            assert_eq!(old, change.prev_kv);
                        }
                        assert!(cache.revision() >= before);
                        assert!(cache.iter().eq(copy.values()));
                        assert!(cache.iter().eq(&states.borrow()[&cache.revision()]));
                    }
                }
            };
            let _cache = cluster.spawn("cache", follow);
            for (key, deleted) in [
                ("a/1", "b"),
                ("a/2", "b"),
                ("b", "a/1"),
                ("a/3", "a/2"),
                ("a/3", "b"),
                ("c", "b"),
                ("a/1", "a/3"),
            ] {
                let revision =
                    now(store.txn(txn(PutRequest::new(key, "")).and_then(DeleteRangeRequest::key(deleted))))
                        .revision();
                states.borrow_mut().insert(revision, cluster.get_prefix("a/"));
                cluster.sleep(ms(100)).await;
            }
            cluster.settle().await;
            assert_eq!(Vec::<KeyValue>::from_iter(copy.borrow().values().cloned()), cluster.get_prefix("a/"));
        });
    }
}

#[test]
fn a_cache_starts_over_when_a_compaction_overtakes_its_pages() {
    let trace = run(async |cluster, kv| {
        for number in 0..3500 {
            now(cluster.kv().put(format!("a/{number}"), ""));
        }
        let mut cache = PrefixCache::new(kv.clone(), "a/");
        assert!(cache.next().now_or_never().is_none());
        cluster.sleep(ms(5)).await;
        now(cluster.kv().delete("a/0"));
        cluster.compact(now(cluster.kv().put("a/new", ""))).unwrap();
        assert_eq!(cache.next().await.unwrap().len(), 3500);
        assert!(cache.iter().eq(&kv.range(RangeRequest::prefix("a/")).await.unwrap().kvs));
        put(&cluster, "a/1", "changed");
        assert_eq!(cache.next().await.unwrap().len(), 1);
    });
    assert!(format!("{trace:#}").contains("has been compacted"));
}
