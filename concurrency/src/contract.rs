//! Test suites for your own [`Kv`] and [`Leases`]: what locks, elections and transactions rely on.
//!
//! Each takes a store that nothing else writes to, with no keys below `contract/`, and panics at the first
//! rule that is broken. This crate has no timer: run them under your runtime's timeout, in case a stream
//! never yields. They see no expiry by time, no restart and no lost connection.
//!
//! ```
//! use futures::executor::block_on;
//! use oxetcd_concurrency::{MemoryKv, contract};
//!
//! let store = MemoryKv::new(|work| std::thread::spawn(|| block_on(work)));
//! block_on(contract::kv(&store));
//! block_on(contract::leases(&store));
//! ```

use crate::{Error, Kv, Leases, Mutex, Session, ops};
use futures::{FutureExt, StreamExt, channel::oneshot, future};
use oxetcd_api::{
    etcdserverpb::{
        Compare, DeleteRangeRequest, PutRequest, RangeRequest, RequestOp, TxnRequest, WatchCreateRequest,
        compare::CompareResult,
    },
    mvccpb::{KeyValue, event::EventType},
};

/// Tests revisions, ranges, transactions, watches and background work.
///
/// # Panics
/// When the store breaks a rule.
pub async fn kv(store: &impl Kv) {
    revisions(store).await;
    ranges(store).await;
    unusual_data(store).await;
    transactions(store).await;
    watches(store).await;
    let (done, ran) = oneshot::channel();
    store.spawn(async move { _ = done.send(()) }.boxed());
    ran.await.expect("spawned work is run");
}

/// Tests grants, renewals and revocations, and a lock on top of them.
///
/// # Panics
/// When the store breaks a rule.
pub async fn leases(store: &impl Leases) {
    let key = "contract/leased";
    let other = "contract/unleased";
    let lease = store.grant(60).await.expect("grant");
    assert!(store.keep_alive(lease).next().await.is_some(), "a live lease is renewed");
    match store.time_to_live(lease).await {
        Err(Error::Unsupported(_)) => {}
        left_s => assert!(matches!(left_s, Ok(1..=60)), "a live lease has at most its TTL left: {left_s:?}"),
    }
    let put = PutRequest::new(key, "").with_lease(lease);
    write(store, put.clone()).await;
    write(store, ops::touch(key.into())).await;
    assert_eq!(get(store, key, 0).await.map(|kv| kv.lease), Some(lease), "ignore_lease keeps the lease");
    store.revoke(lease).await.expect("revoke");
    assert_eq!(get(store, key, 0).await, None, "keys end with their lease");
    assert!(store.keep_alive(lease).next().await.is_none(), "a revoked lease is not renewed");
    assert!(store.time_to_live(lease).await.is_err(), "a revoked lease has no time to live");
    let txn = TxnRequest::default().and_then(PutRequest::new(other, "")).and_then(put);
    assert!(store.txn(txn).await.is_err(), "a put with a revoked lease is refused");
    assert_eq!(get(store, other, 0).await, None, "a refused transaction changes nothing");

    let first = Session::new(store.clone(), 60).await.expect("a session");
    let second = Session::new(store.clone(), 60).await.expect("a session");
    let [mut holder, mut waiter] = [&first, &second].map(|session| Mutex::new(session, "contract/lock"));
    holder.lock().await.expect("a free lock is taken");
    assert!(matches!(waiter.try_lock().await, Err(Error::Locked)), "a lock has one holder");
    future::try_join(waiter.lock(), first.close()).await.expect("a lock passes on when its session ends");
    second.close().await.expect("close a session");
}

async fn revisions(store: &impl Kv) {
    let key = "contract/revisions";
    let created = write(store, PutRequest::new(key, "old")).await;
    let changed = write(store, PutRequest::new(key, "new")).await;
    assert!(changed > created, "each change gets a higher revision");
    let now = get(store, key, 0).await.expect("a put is readable");
    assert_eq!(
        (now.create_revision, now.mod_revision, now.version),
        (created, changed, 2),
        "a key's revisions and version"
    );
    assert_eq!(
        get(store, key, created).await.unwrap_or_default().value,
        "old",
        "past revisions are readable"
    );
    let header = store.range(RangeRequest::key(key)).await.expect("range").header;
    assert_eq!(header.map(|header| header.revision), Some(changed), "a read names the current revision");
    let touched = store.txn(TxnRequest::default().and_then(ops::touch(key.into()))).await.expect("txn");
    assert_eq!(ops::previous_key(&touched), Some(&now), "prev_kv returns the key before a put");
    assert_eq!(get(store, key, 0).await.unwrap_or_default().value, "new", "ignore_value keeps the value");
    write(store, DeleteRangeRequest::key(key)).await;
    assert_eq!(get(store, key, 0).await, None, "a deleted key is gone");
    let again = write(store, PutRequest::new(key, "")).await;
    assert_eq!(
        get(store, key, 0).await.map(|kv| kv.create_revision),
        Some(again),
        "a deleted key is created anew"
    );
}

async fn ranges(store: &impl Kv) {
    let queue = ops::queue(b"contract/line");
    let mut created = Vec::new();
    for name in ["/b", "/a", "/c", "0", "/b"] {
        created.push(write(store, PutRequest::new(format!("contract/line{name}"), name)).await);
    }
    for (request, wanted, rule) in [
        (
            RangeRequest::prefix(queue.clone()),
            &["/a", "/b", "/c"][..],
            "a range is in key order, and excludes its end",
        ),
        (ops::first(&queue), &["/b"], "sorting by creation comes before the limit"),
        (ops::last_up_to(&queue, created[1]), &["/a"], "max_create_revision filters before the limit"),
    ] {
        let found = store.range(request).await.expect("range").kvs;
        assert_eq!(found.into_iter().map(|kv| kv.value).collect::<Vec<_>>(), wanted, "{rule}");
    }
}

async fn unusual_data(store: &impl Kv) {
    // Each key is a prefix of the next.
    let keys: [&[u8]; 3] = [b"contract/data", b"contract/data\0", b"contract/data\0\xff"];
    let values = [0, 300, 70_000].map(|length| (0..=255).cycle().take(length).collect::<Vec<u8>>());
    for (key, value) in keys.into_iter().zip(&values) {
        write(store, PutRequest::new(key, value.clone())).await;
    }
    for (key, value) in keys.into_iter().zip(&values) {
        let found = store.range(RangeRequest::key(key)).await.expect("range").kvs;
        let is_intact = matches!(&found[..], [kv] if kv.key == key && kv.value == *value);
        assert!(is_intact, "the key {} alone is found, with its {} bytes", key.escape_ascii(), value.len());
    }
    write(store, DeleteRangeRequest::prefix(keys[0])).await;
    let found = store.range(RangeRequest::key(keys[2])).await.expect("range").kvs;
    assert!(found.is_empty(), "the keys of a deleted range are gone");
}

async fn transactions(store: &impl Kv) {
    let key = "contract/txn";
    let create = TxnRequest::when([Compare::absent(key)])
        .and_then(PutRequest::new(key, ""))
        .and_then(RangeRequest::key(key))
        .or_else(RangeRequest::key(key));
    let replies = future::try_join_all((0..8).map(|_| store.txn(create.clone()))).await.expect("txn");
    assert_eq!(
        replies.iter().filter(|reply| reply.succeeded).count(),
        1,
        "one of several creations succeeds"
    );
    let kv = get(store, key, 0).await.expect("the key was created");
    for reply in &replies {
        let seen = ops::found_key(reply);
        assert_eq!(seen, Some(&kv), "a read in either branch sees the writes before it");
    }
    for (result, offset, wanted) in [
        (CompareResult::Equal, 0, true),
        (CompareResult::Equal, 1, false),
        (CompareResult::Less, 0, false),
        (CompareResult::Less, 1, true),
    ] {
        let changed = ops::compare_mod_revision(key.into(), result, kv.mod_revision + offset);
        let txn = TxnRequest::when([Compare::create_revision_eq(key, kv.create_revision), changed]);
        assert_eq!(
            store.txn(txn).await.expect("txn").succeeded,
            wanted,
            "a revision is {result:?} itself plus {offset}"
        );
    }
}

async fn watches(store: &impl Kv) {
    let key = "contract/watched/key";
    write(store, PutRequest::new(key, "too early")).await;
    let start_revision = write(store, PutRequest::new(key, "past")).await;
    let mut watch =
        store.watch(WatchCreateRequest { start_revision, ..WatchCreateRequest::prefix("contract/watched/") });
    let writer = async {
        write(store, PutRequest::new("contract/unwatched", "")).await;
        let deleted = write(store, DeleteRangeRequest::key(key)).await;
        let last = write(store, PutRequest::new(key, "last")).await;
        [(EventType::Put, start_revision), (EventType::Delete, deleted), (EventType::Put, last)]
    };
    let reader = async {
        let mut seen = Vec::new();
        let mut kv = KeyValue::default();
        while kv.value != "last" && seen.len() < 3 {
            for event in watch.next().await.expect("a watch stays open").expect("watch").events {
                kv = event.kv.clone().unwrap_or_default();
                seen.push((event.r#type(), kv.mod_revision));
            }
        }
        seen
    };
    let (seen, wanted) = future::join(reader, writer).await;
    assert_eq!(seen, wanted, "a watch has each event of its range once, in order, from its start revision");
}

/// Returns the revision of the change.
async fn write(store: &impl Kv, operation: impl Into<RequestOp>) -> i64 {
    let reply = store.txn(TxnRequest::default().and_then(operation)).await.expect("txn");
    reply.header.expect("a response has a header").revision
}

async fn get(store: &impl Kv, key: &'static str, revision: i64) -> Option<KeyValue> {
    store.range(RangeRequest { revision, ..RangeRequest::key(key) }).await.expect("range").kvs.pop()
}
