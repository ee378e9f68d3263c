//! Many things at once on one connection to a real member: none waits for another that is stuck.

use crate::members::{Members, PATIENCE};
use oxetcd_api::etcdserverpb::{LeaseGrantRequest, PutRequest, RangeRequest, WatchCreateRequest};
use oxetcd_client::{Client, Config, Watch};
use tokio::time::timeout;

const VALUE_BYTES: usize = 1 << 20;
/// Values that are written while the client is not reading: more than all buffers on the way hold.
const VALUES: i64 = 24;

async fn client(members: &Members) -> Client {
    Client::connect(Config::new(members.endpoints())).await.expect("nothing is connected to yet")
}

fn watch_of(key: &str) -> WatchCreateRequest {
    WatchCreateRequest { key: key.to_owned().into(), ..Default::default() }
}

fn put_of(key: &str, value: impl Into<bytes::Bytes>) -> PutRequest {
    PutRequest { key: key.to_owned().into(), value: value.into(), ..Default::default() }
}

async fn next_event_key(watch: &mut Watch) -> bytes::Bytes {
    loop {
        let update = timeout(PATIENCE, watch.next()).await.expect("an event was missed").expect("not over");
        if let Some(event) = update.response.events.into_iter().next() {
            return event.kv.unwrap_or_default().key;
        }
    }
}

#[tokio::test]
#[ignore = "full tier"]
async fn a_watch_sees_what_is_written_right_after_it() {
    let members = Members::start(1).await;
    let client = client(&members).await;
    for number in 0..300 {
        let key = format!("k{number}");
        let mut watch = client.watch(watch_of(&key));
        let written = client.put(put_of(&key, "v")).await.expect("the member is up");
        assert_eq!(next_event_key(&mut watch).await, key);
        let created = watch.created().await.expect("it was not refused");
        assert!(created.revision < written.header.expect("always there").revision);
    }
}

#[tokio::test]
#[ignore = "full tier"]
async fn readers_that_pause_hold_up_nothing() {
    let members = Members::start(1).await;
    let client = client(&members).await;
    let mut paused: Vec<Watch> = (0..4).map(|_| client.watch(watch_of("large"))).collect();
    let mut other = client.watch(watch_of("small"));
    for number in 0..VALUES {
        let value = vec![number as u8; VALUE_BYTES];
        let put = timeout(PATIENCE, client.put(put_of("large", value))).await;
        put.expect("watches that nobody reads hold up nothing").expect("the member is up");
        client.put(put_of(&format!("range{number}"), vec![0; VALUE_BYTES])).await.expect("the member is up");
    }
    // Several calls whose responses are never read.
    let all = || RangeRequest { key: "range".into(), range_end: "rangf".into(), ..Default::default() };
    let mut streams = Vec::new();
    for _ in 0..4 {
        let mut stream = client.snapshot().await.expect("the member is up");
        stream.next().await.expect("it has begun");
        streams.push(stream);
    }
    let mut range = client.range_stream(all()).await.ok();
    if let Some(range) = &mut range {
        range.next().await.expect("it has begun");
    }
    timeout(PATIENCE, client.put(put_of("small", "v")))
        .await
        .expect("not held up")
        .expect("the member is up");
    assert_eq!(next_event_key(&mut other).await, "small");
    // A watcher that resumes reading has missed nothing.
    for watch in &mut paused {
        let mut versions = Vec::new();
        while versions.len() < VALUES as usize {
            let update = timeout(PATIENCE, watch.next()).await.expect("it goes on").expect("it is not over");
            versions
                .extend(update.response.events.into_iter().filter_map(|event| event.kv).map(|kv| kv.version));
        }
        assert_eq!(versions, (1..=VALUES).collect::<Vec<_>>());
    }
}

#[tokio::test]
async fn watches_and_leases_share_streams() {
    let members = Members::start_with(1, &["--max-concurrent-streams", "8"]).await;
    let client = client(&members).await;
    let mut watches: Vec<Watch> = (0..20).map(|_| client.watch(watch_of("k"))).collect();
    let mut leases = Vec::new();
    for _ in 0..20 {
        let granted = timeout(PATIENCE, client.lease_grant(LeaseGrantRequest { ttl: 60, id: 0 })).await;
        let id = granted.expect("there is room for a call").expect("the member is up").id;
        leases.push((id, client.keep_alive(id)));
    }
    timeout(PATIENCE, client.put(put_of("k", "v"))).await.expect("there is room").expect("the member is up");
    for watch in &mut watches {
        assert_eq!(next_event_key(watch).await, "k");
    }
    for (id, renewals) in &mut leases {
        let renewal = timeout(PATIENCE, renewals.next()).await.expect("renewed in time").expect("it lives");
        assert_eq!((renewal.id, renewal.ttl), (*id, 60));
    }
}
