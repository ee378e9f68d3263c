//! Reads from memory that are never stale: in the client, and in `etcd grpc-proxy`.

use crate::{
    members::{Members, client, soon},
    relay::Relay,
};
use oxetcd_api::etcdserverpb::{
    Compare, DeleteRangeRequest, LeaseGrantRequest, LeaseRevokeRequest, PutRequest, RangeRequest,
    RangeResponse, TxnRequest,
};
use oxetcd_client::{Client, Error, ErrorKind, leasing::Leasing};
use rand::{RngExt as _, SeedableRng as _, rngs::StdRng};
use std::time::Duration;
use tokio::time::{sleep, timeout};

const POLL: Duration = Duration::from_millis(20);
/// Longer than any wait here: no marker goes with its lease.
const LONG_TTL_S: i64 = 600;

async fn leasing(members: &Members, ttl_s: i64) -> Leasing {
    Leasing::new(client(members.endpoints()).await, "owners/", ttl_s).expect("a prefix")
}

fn value(read: Result<RangeResponse, Error>) -> Option<String> {
    read.expect("a read").kvs.first().map(|kv| String::from_utf8_lossy(&kv.value).into_owned())
}

async fn get(keys: &Leasing, key: &str) -> Option<String> {
    value(soon(keys.range(RangeRequest::key(key.to_owned()))).await)
}

async fn own(keys: &Leasing, key: &str) {
    soon(async {
        while !keys.owns(key) {
            get(keys, key).await;
            sleep(POLL).await;
        }
    })
    .await;
}

async fn markers(client: &Client, prefix: &'static str) -> i64 {
    client.range(RangeRequest::prefix(prefix)).await.expect("a read").count
}

#[tokio::test]
#[ignore = "full tier"]
async fn every_kind_of_write_invalidates_the_owner_cache() {
    let members = Members::start(1).await;
    let owner = leasing(&members, LONG_TTL_S).await;
    let writer = leasing(&members, LONG_TTL_S).await;
    let keys = ["put", "own", "deleted/1", "deleted/2", "nested", "untouched"];
    for key in keys {
        writer.put(PutRequest::new(key, "old")).await.expect("a write");
        own(&owner, key).await;
    }
    members.front(0).freeze(true);
    assert_eq!(get(&owner, "put").await.as_deref(), Some("old"), "without a member");
    members.front(0).freeze(false);

    soon(writer.put(PutRequest::new("put", "new"))).await.expect("a write");
    soon(owner.put(PutRequest::new("own", "new"))).await.expect("a write");
    assert_eq!(
        soon(writer.delete_range(DeleteRangeRequest::prefix("deleted/"))).await.expect("a write").deleted,
        2
    );
    let inner = TxnRequest::default().and_then(PutRequest::new("nested", "new"));
    let txn = TxnRequest::when([Compare::absent("put")]).or_else(inner);
    assert!(!soon(writer.txn(txn)).await.expect("a write").succeeded);
    assert!(owner.owns("untouched"));
    for (key, expected) in
        keys.into_iter().zip([Some("new"), Some("new"), None, None, Some("new"), Some("old")])
    {
        assert_eq!(get(&owner, key).await.as_deref(), expected, "{key}");
    }
    let refused = writer.put(PutRequest::default()).await.expect_err("no key");
    assert_eq!(refused.kind(), Some(ErrorKind::EmptyKey));
    drop(owner);
    soon(writer.put(PutRequest::new("untouched", "new"))).await.expect("the owner has let go");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full tier"]
async fn reads_that_race_with_a_write_or_are_dropped_leave_nothing_stale() {
    let members = Members::start(1).await;
    let reader = leasing(&members, LONG_TTL_S).await;
    let writer = leasing(&members, LONG_TTL_S).await;
    own(&reader, "ready").await;
    for round in 0..100 {
        let key = format!("k{round}");
        let mut random = StdRng::seed_from_u64(round);
        let mut moment = || Duration::from_micros(random.random_range(0..5000));
        // Send this read now, but await its response only after the write.
        let mut overtaken = std::pin::pin!(get(&reader, &key));
        let pending = timeout(moment(), &mut overtaken).await.is_err();
        let (_, written) = tokio::join!(
            timeout(moment(), get(&reader, &key)),
            soon(writer.put(PutRequest::new(key.clone(), "new")))
        );
        written.expect("a write");
        if pending {
            overtaken.await;
        }
        assert_eq!(get(&reader, &key).await.as_deref(), Some("new"), "{key}");
    }
}

#[tokio::test]
async fn owner_write_takes_one_revision_and_keeps_ownership() {
    let members = Members::start(1).await;
    let owner = leasing(&members, LONG_TTL_S).await;
    let direct = client(members.endpoints()).await;
    let at_member = async || direct.range(RangeRequest::key("k")).await.expect("a read");
    own(&owner, "k").await;
    let before = at_member().await.header.expect("a header").revision;
    let cached_is_current = async |writes| {
        assert!(owner.owns("k"));
        let cached = owner.range(RangeRequest::key("k")).await.expect("a read");
        let current = at_member().await;
        assert_eq!((cached.kvs, current.header.expect("a header").revision), (current.kvs, before + writes));
    };
    owner.put(PutRequest::new("k", "1")).await.expect("a write");
    cached_is_current(1).await;
    let update = TxnRequest::when([Compare::absent("k")]).or_else(PutRequest::new("k", "2"));
    assert!(!owner.txn(update).await.expect("a write").succeeded);
    cached_is_current(2).await;
    assert_eq!(owner.delete_range(DeleteRangeRequest::key("k")).await.expect("a write").deleted, 1);
    cached_is_current(3).await;

    let id = direct.lease_grant(LeaseGrantRequest::new(LONG_TTL_S)).await.expect("a lease").id;
    owner.put(PutRequest::new("k", "leased").with_lease(id)).await.expect("a write");
    direct.lease_revoke(LeaseRevokeRequest { id }).await.expect("it lives");
    assert_eq!(get(&owner, "k").await, None);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full tier"]
async fn the_owners_dropped_and_concurrent_writes_leave_nothing_stale() {
    let members = Members::start(1).await;
    let owner = leasing(&members, LONG_TTL_S).await;
    let other = leasing(&members, LONG_TTL_S).await;
    let direct = client(members.endpoints()).await;
    own(&owner, "ready").await;
    for round in 0..100 {
        let key = format!("k{round}");
        own(&owner, &key).await;
        let mut random = StdRng::seed_from_u64(round);
        let mut moment = || Duration::from_micros(random.random_range(0..3000));
        let put = async |keys: &Leasing, value, limit| {
            timeout(limit, keys.put(PutRequest::new(key.clone(), value))).await
        };
        let second = if round % 2 == 0 { &owner } else { &other };
        drop(tokio::join!(
            put(&owner, "first", moment()),
            put(second, "second", moment()),
            get(&owner, &key)
        ));
        for _ in 0..3 {
            let version = |read: RangeResponse| read.kvs.first().map_or(0, |kv| kv.version);
            let current = version(direct.range(RangeRequest::key(key.clone())).await.expect("a read"));
            assert!(
                version(owner.range(RangeRequest::key(key.clone())).await.expect("a read")) >= current,
                "{key}"
            );
        }
    }
}

/// The write is conditional on the marker's revision, and may reach the member at any later time.
#[tokio::test]
async fn a_dropped_write_is_fenced_before_its_key_is_cached_again() {
    let members = Members::start(1).await;
    let owner = leasing(&members, LONG_TTL_S).await;
    let direct = client(members.endpoints()).await;
    let marker =
        async || direct.range(RangeRequest::key("owners/k")).await.expect("a read").kvs[0].mod_revision;
    own(&owner, "k").await;
    let guard = marker().await;
    assert!(futures::poll!(std::pin::pin!(owner.put(PutRequest::new("k", "late")))).is_pending());
    assert!(!owner.owns("k"));
    own(&owner, "k").await;
    assert!(marker().await > guard);
}

#[tokio::test]
#[ignore = "full tier"]
async fn an_owner_that_is_cut_off_stops_answering_before_a_write_passes() {
    let members = Members::start(1).await;
    let link = crate::proxy::Proxy::start(Some(&members.endpoints()[0])).await;
    let owner = Leasing::new(client(vec![link.address()]).await, "owners/", 3).expect("a prefix");
    own(&owner, "k").await;
    link.freeze(true);
    soon(leasing(&members, LONG_TTL_S).await.put(PutRequest::new("k", "new"))).await.expect("after the TTL");
    assert!(!owner.owns("k"));
    link.freeze(false);
    own(&owner, "k").await;
    assert_eq!(get(&owner, "k").await.as_deref(), Some("new"));
}

#[tokio::test]
#[ignore = "full tier"]
async fn keys_with_leases_and_other_users_bypass_the_cache() {
    let members = Members::start(1).await;
    let client = client(members.endpoints()).await;
    assert!(Leasing::new(client.clone(), "", LONG_TTL_S).is_err());
    let owner = Leasing::new(client.clone(), "owners/", LONG_TTL_S).expect("a prefix");
    own(&owner, "k").await;
    let id = client.lease_grant(LeaseGrantRequest::new(LONG_TTL_S)).await.expect("a lease").id;
    owner.put(PutRequest::new("leased", "v").with_lease(id)).await.expect("a write");
    assert!(get(&owner, "leased").await.is_some());
    client.lease_revoke(LeaseRevokeRequest { id }).await.expect("it lives");
    assert_eq!(get(&owner, "leased").await, None);

    // Written around the protocol, to tell the cache from the member.
    client.put(PutRequest::new("k", "member")).await.expect("a write");
    assert_eq!(get(&owner.with_client(client.require_leader()), "k").await, None);
    let other = owner.with_client(client.with_token("other".parse().expect("ASCII")));
    assert_eq!(get(&other, "k").await.as_deref(), Some("member"));
    owner.close().await.expect("the member is up");
    assert_eq!((owner.owns("k"), markers(&client, "owners/").await), (false, 0));
}

#[tokio::test]
async fn a_proxy_and_a_client_take_keys_from_each_other() {
    let members = Members::start(1).await;
    let flags = ["--experimental-leasing-prefix=owners/", "--namespace=n/"];
    let relay = Relay::start("grpc-proxy", &members.endpoints(), &flags).await;
    let direct = client(members.endpoints()).await;
    let proxied = client(relay.endpoints()).await;
    let read = async || value(soon(proxied.range(RangeRequest::key("k"))).await);
    proxied.put(PutRequest::new("k", "old")).await.expect("a write");
    soon(async {
        while markers(&direct, "n/owners/k").await == 0 {
            read().await;
        }
    })
    .await;
    members.front(0).freeze(true);
    assert_eq!(read().await.as_deref(), Some("old"), "without a member");
    members.front(0).freeze(false);

    let other = Leasing::new(direct.namespace("n/"), "owners/", LONG_TTL_S).expect("a prefix");
    soon(other.put(PutRequest::new("k", "new"))).await.expect("a write");
    assert_eq!(read().await.as_deref(), Some("new"));
    own(&other, "theirs").await;
    soon(proxied.put(PutRequest::new("theirs", "new"))).await.expect("a write");
    assert_eq!(get(&other, "theirs").await.as_deref(), Some("new"));
}

#[tokio::test]
#[ignore = "full tier"]
async fn a_deleted_prefix_releases_all_its_keys_whatever_the_limit_of_operations() {
    for flags in [&[][..], &["--max-txn-ops=8"]] {
        let members = Members::start_with(1, flags).await;
        let owner = leasing(&members, LONG_TTL_S).await;
        let writer = leasing(&members, LONG_TTL_S).await;
        let keys: Vec<_> = (0..70).map(|number| format!("k{number}")).collect();
        for (number, key) in keys.iter().enumerate() {
            writer.put(PutRequest::new(key.clone(), "v")).await.expect("a write");
            own(if number < 3 { &writer } else { &owner }, key).await;
        }
        // The ranges overlap.
        let txn = TxnRequest::default().and_then(DeleteRangeRequest::prefix("k"));
        soon(writer.txn(txn.and_then(DeleteRangeRequest::prefix("k1")))).await.expect("a write");
        for key in &keys {
            assert_eq!((get(&owner, key).await, get(&writer, key).await), (None, None));
        }
    }
}
