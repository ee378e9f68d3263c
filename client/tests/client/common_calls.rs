//! `Etcd` and `Events`, against a member that is a process.

use crate::members::{Members, PATIENCE};
use futures::StreamExt as _;
use oxetcd_api::etcdserverpb::{Compare, PutRequest, RangeRequest, TxnRequest, WatchCreateRequest};
use oxetcd_client::{Error, ErrorKind, Etcd};

async fn connect(members: &Members) -> Result<Etcd, Error> {
    Ok(Etcd::connect(members.endpoints()).await?.client().with_timeout(PATIENCE).into())
}

fn kind<T>(result: Result<T, Error>) -> Option<ErrorKind> {
    result.err()?.kind()
}

#[tokio::test]
async fn keys_and_leases_take_borrowed_arguments() -> Result<(), Error> {
    let members = Members::start(1).await;
    let etcd = connect(&members).await?;
    let key = format!("jobs/{}", 1);
    let first = etcd.put(&key, b"old").await?;
    let lease = etcd.grant(600).await?;
    assert_eq!(etcd.put_with_lease(&key, &key[..3], lease).await?, first + 1);
    etcd.put("other", "").await?;
    assert_eq!(etcd.value(&key).await?.unwrap(), "job");
    assert_eq!(etcd.get_at(&key, first).await?.unwrap().value, "old");
    assert_eq!(etcd.list("jobs/").await?, [etcd.get(&key).await?.unwrap()]);
    assert_eq!(etcd.range(&RangeRequest::prefix("")).await?.count, 2);
    assert_eq!((etcd.delete("other").await?, etcd.delete("other").await?), (true, false));

    etcd.renew(lease).await?;
    assert!((1..=600).contains(&etcd.time_to_live(lease).await?));
    assert_eq!(etcd.leases().await?, [lease]);
    etcd.revoke(lease).await?;
    assert_eq!(etcd.get(&key).await?, None);
    assert_eq!(kind(etcd.time_to_live(lease).await), Some(ErrorKind::LeaseNotFound));
    assert_eq!(kind(etcd.renew(lease).await), Some(ErrorKind::LeaseNotFound));
    Ok(())
}

#[tokio::test]
async fn a_watch_yields_each_event_and_then_its_error() -> Result<(), Error> {
    let members = Members::start(1).await;
    let etcd = connect(&members).await?;
    let mut events = etcd.watch(WatchCreateRequest::prefix("")).await?;
    let both = TxnRequest::when([Compare::absent("a")])
        .and_then(PutRequest::new("a", ""))
        .and_then(PutRequest::new("b", ""));
    let start_revision = etcd.txn(&both).await?.revision();
    let last = etcd.put("c", "").await?;
    for key in [b"a", b"b", b"c"] {
        assert_eq!(events.recv().await?.key(), key);
    }

    etcd.compact(last).await?;
    let mut late = etcd.watch(WatchCreateRequest { start_revision, ..WatchCreateRequest::key("a") }).await?;
    assert_eq!(late.next().await.and_then(kind), Some(ErrorKind::Compacted));
    assert_eq!(late.next().await, None);
    assert_eq!(kind(late.recv().await), Some(ErrorKind::Compacted));

    let reversed = WatchCreateRequest { range_end: "a".into(), ..WatchCreateRequest::key("b") };
    assert!(matches!(etcd.watch(reversed).await, Err(Error::WatchCanceled(_))));
    Ok(())
}

#[tokio::test]
#[ignore = "full tier"]
async fn a_resumed_watch_yields_nothing_from_before_it_began() -> Result<(), Error> {
    let mut members = Members::start(1).await;
    let etcd = connect(&members).await?;
    etcd.put("key", "before").await?;
    let mut events = etcd.watch(WatchCreateRequest::key("key")).await?;
    members.kill_and_restart(0).await;
    connect(&members).await?.put("key", "after").await?;
    assert_eq!(events.recv().await?.value(), b"after");
    Ok(())
}
