//! Members on PostgreSQL whose data are ten times their cache.

#![expect(
    clippy::disallowed_methods,
    reason = "the database's programs block, and proxies share the runtime"
)]

use crate::harness::{
    ask,
    cluster::{Cluster, require_ours},
    verdict::ask_until,
};
use bytes::Bytes;
use futures::StreamExt;
use oxetcd_api::etcdserverpb::{RangeRequest, WatchCreateRequest, WatchRequest, watch_request::RequestUnion};
use oxetcd_grpc::etcdserverpb::{kv_client::KvClient, watch_client::WatchClient};
use oxetcd_testkit::Postgres;
use tokio::task::block_in_place;
use tonic::{Code, Status};

const CACHE: &str = "--datastore-cache-bytes=1048576";
const KEYS: usize = 160;
const VALUE_BYTES: usize = 64 << 10;

fn key(number: usize) -> String {
    format!("k{number:04}")
}

fn value(key: &str, round: usize) -> String {
    format!("{key}@{round:02}").repeat(VALUE_BYTES / 8)
}

/// Writes every key.
async fn write(url: &str, round: usize) {
    let put = |key: String| async move {
        let value = value(&key, round);
        ask_until(|| ask::put(url, &key, &value)).await;
    };
    futures::stream::iter((0..KEYS).map(key)).for_each_concurrent(8, put).await;
}

/// Reads every key.
async fn read(url: &str, serializable: bool) -> Result<Vec<Bytes>, Status> {
    let request = RangeRequest { key: "k".into(), range_end: "l".into(), serializable, ..Default::default() };
    let mut client = KvClient::new(ask::connect(url).await?).max_decoding_message_size(usize::MAX);
    Ok(client.range(request).await?.into_inner().kvs.into_iter().map(|kv| kv.value).collect())
}

async fn assert_round(url: &str, round: usize) {
    let values = ask_until(|| read(url, false)).await;
    assert!(values.into_iter().eq((0..KEYS).map(|number| value(&key(number), round))), "round {round}");
}

/// Reads the history from `start_revision` until it has shown round 1 of every key, after round 0.
async fn assert_previous_values(url: &str, start_revision: i64) {
    let key = "k".into();
    let range_end = "l".into();
    let create = WatchCreateRequest { key, range_end, start_revision, prev_kv: true, ..Default::default() };
    let request = WatchRequest { request_union: Some(RequestUnion::CreateRequest(create)) };
    let requests = futures::stream::iter([request]).chain(futures::stream::pending());
    let mut client = WatchClient::new(ask::connect(url).await.unwrap()).max_decoding_message_size(usize::MAX);
    let mut responses = client.watch(requests).await.unwrap().into_inner();
    let mut updated = 0;
    while updated < KEYS {
        for event in responses.message().await.unwrap().expect("the watch goes on").events {
            let kv = event.kv.unwrap();
            let previous = event.prev_kv.expect("a previous value");
            // A put may have been repeated.
            if kv.value != previous.value {
                let key = std::str::from_utf8(&kv.key).unwrap();
                assert!(previous.value == value(key, 0) && kv.value == value(key, 1), "{key}");
                updated += 1;
            }
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full tier"]
async fn members_serve_compact_and_restart_and_the_tables_stay_flat() {
    let Some(database) = require_ours().then(Postgres::any).flatten() else { return };
    let endpoint = database.url();
    let has_rows = |table: &str, expected: usize| {
        let query = format!("SELECT count(*) FROM {}.{table}", Postgres::schema_of(&endpoint));
        let rows: usize = block_in_place(|| database.sql(&query)).parse().unwrap();
        if rows == expected { Ok(()) } else { Err(Status::unknown(format!("{table} has {rows} rows"))) }
    };
    let (mut cluster, _route) = Cluster::start_on(&endpoint, 2, &[CACHE]).await;
    let urls = cluster.running_urls();
    write(&urls[0], 0).await;
    let revision = ask_until(|| ask::get(&urls[0], "any")).await.header.unwrap().revision;
    write(&urls[1], 1).await;
    assert_previous_values(&urls[0], revision + 1).await;

    for round in 2..5 {
        write(&urls[round % 2], round).await;
        ask_until(|| async { ask::compact(&urls[0]).await.and_then(|()| has_rows("records", KEYS)) }).await;
        ask_until(|| async { has_rows("log", 0) }).await;
        assert_round(&urls[(round + 1) % 2], round).await;
        if round == 3 {
            cluster.crash_and_restart_all().await;
        }
    }
    let fresh = cluster.start_empty_members(1).await[0];
    let url = cluster.member(fresh).url();
    assert_round(&url, 4).await;
    let size = ask_until(|| ask::status(&url)).await.db_size as usize;
    assert!((KEYS * VALUE_BYTES..(KEYS + 2) * VALUE_BYTES).contains(&size), "{size} bytes");
    cluster.assert_equal_hashes().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full tier"]
async fn in_an_outage_a_cache_miss_is_unavailable_and_stops_nothing() {
    let Some(database) = require_ours().then(Postgres::start).flatten() else { return };
    let endpoint = database.url();
    let (mut cluster, _route) = Cluster::start_on(&endpoint, 1, &[CACHE]).await;
    let url = cluster.member(0).url();
    write(&url, 0).await;
    // The log is deleted only after the member has learned of the flush, and evicted the records.
    let is_flushed = format!("SELECT count(*) = 0 FROM {}.log", Postgres::schema_of(&endpoint));
    block_in_place(|| database.wait_for(&is_flushed));
    block_in_place(|| database.stop());
    for status in [read(&url, true).await.unwrap_err(), ask::hash_kv(&url, 0).await.unwrap_err()] {
        assert_eq!(status.code(), Code::Unavailable, "{status:?}");
    }
    block_in_place(|| database.restart());
    assert_round(&url, 0).await;
}
