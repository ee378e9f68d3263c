//! The memory budget and the threads for long reads, with greedy and stuck clients.

use crate::support::{Server, http_get};
use bytes::Bytes;
use futures::{FutureExt, future::join_all};
use http_body_util::Full;
use oxetcd_api::etcdserverpb::{
    PutRequest, RangeRequest, TxnRequest,
    range_request::{SortOrder, SortTarget},
};
use oxetcd_grpc::etcdserverpb::kv_client::KvClient;
use oxetcd_testkit::{poll, usage};
use prost::Message;
use std::time::Duration;
use tonic::{Status, body::Body, transport::Channel};
use tower::ServiceExt;

const PATIENCE: Duration = Duration::from_secs(120);

static MEGABYTE: [u8; 1 << 20] = [7; 1 << 20];

async fn connect(server: &Server) -> Channel {
    Channel::from_shared(server.url()).unwrap().initial_stream_window_size(1 << 16).connect().await.unwrap()
}

/// Retries as clients do: on a busy machine, even a willing one can be too slow for an exhausted budget.
async fn persist<T>(server: &Server, call: impl AsyncFn(KvClient<Channel>) -> Result<T, Status>) -> T {
    let retries = async {
        loop {
            if let Ok(response) = call(KvClient::new(connect(server).await)).await {
                return response;
            }
        }
    };
    tokio::time::timeout(PATIENCE, retries).await.expect("served in the end")
}

/// Asks for all large values, and never reads them.
async fn get_stuck(server: &Server) -> Option<http::Response<Body>> {
    let message = RangeRequest::prefix("large").encode_to_vec();
    let framed = Bytes::from([&[0, 0, 0, 0, message.len() as u8], &message[..]].concat());
    let request = http::Request::post("/etcdserverpb.KV/Range").header("content-type", "application/grpc");
    connect(server).await.oneshot(request.body(Body::new(Full::new(framed))).unwrap()).await.ok()
}

fn metric(server: &Server, series: &str) -> Option<u64> {
    server.scrape().get(series).map(|value| value as u64)
}

fn held_back(server: &Server, client: &str, reason: &str) -> Option<u64> {
    metric(server, &format!(r#"oxetcd_held_back_total{{client="{client}",reason="{reason}"}}"#))
}

#[tokio::test]
#[ignore = "full tier"]
async fn stuck_readers_and_large_writers_stay_within_the_budget_and_starve_nobody() {
    const CLIENTS: usize = 100;
    let dir = tempfile::tempdir().unwrap();
    let server = Server::start(dir.path(), &["--memory-budget-bytes=67108864", "--unsafe-no-fsync"]);
    let put = async |key: String| {
        let request = PutRequest::new(key, Bytes::from_static(&MEGABYTE));
        persist(&server, async |mut kv| kv.put(request.clone()).await).await;
    };
    join_all((0..3).map(|number| put(format!("large{number}")))).await;
    let before_mib = usage::peak_resident_kib(server.pid()).unwrap() >> 10;

    let stuck = join_all((0..CLIENTS).map(|_| get_stuck(&server))).then(|unread| async {
        let _unread = unread;
        std::future::pending::<()>().await;
    });
    let others = async {
        while held_back(&server, "127.0.0.1", "memory").is_none() {
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
        join_all((0..CLIENTS).map(|_| put("written".to_owned()))).await;
        persist(&server, async |mut kv| kv.range(RangeRequest::key("large0")).await).await
    };
    let found = tokio::select! {
        () = stuck => unreachable!(),
        found = tokio::time::timeout(PATIENCE, others) => found.unwrap(),
    };
    assert_eq!(found.into_inner().kvs[0].value, MEGABYTE[..]);

    let grown_mib = (usage::peak_resident_kib(server.pid()).unwrap() >> 10).saturating_sub(before_mib);
    println!("grew by {grown_mib} MiB");
    assert!(grown_mib < 256, "400 MiB of requests and responses took {grown_mib} MiB");
    let is_released = poll::until_async(PATIENCE, Duration::from_millis(10), async || {
        metric(&server, "oxetcd_memory_connections_bytes") == Some(0)
    })
    .await;
    assert!(is_released, "every charge is released");
}

#[tokio::test]
#[ignore = "full tier"]
async fn small_puts_that_keep_a_large_value_take_bounded_memory() {
    let dir = tempfile::tempdir().unwrap();
    let server = Server::start(dir.path(), &["--memory-budget-bytes=67108864", "--unsafe-no-fsync"]);
    let mut kv = KvClient::new(connect(&server).await);
    kv.put(PutRequest::new("large", Bytes::from_static(&MEGABYTE))).await.unwrap();
    let before_mib = usage::peak_resident_kib(server.pid()).unwrap() >> 10;
    let keep =
        async |_| kv.clone().put(PutRequest { ignore_value: true, ..PutRequest::new("large", "") }).await;
    // Some may time out on a slow disk.
    assert!(join_all((0..400).map(keep)).await.iter().any(Result::is_ok));
    let grown_mib = (usage::peak_resident_kib(server.pid()).unwrap() >> 10).saturating_sub(before_mib);
    assert!(grown_mib < 200, "400 MiB of writes took {grown_mib} MiB");
}

#[tokio::test]
#[ignore = "full tier"]
async fn throttled_user_appears_in_log_but_not_metrics() -> Result<(), etcd_client::Error> {
    use etcd_client::{Client, ConnectOptions};
    let dir = tempfile::tempdir()?;
    let server = Server::start(dir.path(), &["--bcrypt-cost=4", "--memory-budget-bytes=16777216"]);
    let mut admin = Client::connect([server.url()], None).await?;
    admin.role_add("root").await?;
    for user in ["root", "greedy"] {
        admin.user_add(user, "secret", None).await?;
        admin.user_grant_role(user, "root").await?;
    }
    admin.auth_enable().await?;
    let mut greedy =
        Client::connect([server.url()], Some(ConnectOptions::new().with_user("greedy", "secret"))).await?;
    greedy.put("greedy", "", None).await?;
    let floods = async {
        while held_back(&server, "127.0.0.1", "memory").is_none() {
            join_all((0..20).map(async |_| greedy.kv_client().put("greedy", &MEGABYTE[..], None).await))
                .await;
        }
    };
    tokio::time::timeout(PATIENCE, floods).await.expect("held back");
    let line = server.wait_for_log(r#""reason":"memory""#);
    assert!(line.contains("held back a client") && line.contains(r#""user":"greedy""#), "{line}");
    assert!(!http_get(server.endpoint(), "/metrics").1.contains("greedy"));
    Ok(())
}

#[tokio::test]
async fn idle_client_does_not_throttle_a_writer() {
    let dir = tempfile::tempdir().unwrap();
    let server = Server::start(dir.path(), &["--memory-budget-bytes=1073741824", "--unsafe-no-fsync"]);
    let writer = KvClient::new(connect(&server).await);
    let mut prober = KvClient::new(connect(&server).await);
    prober.range(RangeRequest::key("health")).await.unwrap();
    let put = async |_| writer.clone().put(PutRequest::new("k", &MEGABYTE[..100_000])).await.unwrap();
    join_all((0..200).map(put)).await;
    assert!(!http_get(server.endpoint(), "/metrics").1.contains("oxetcd_held_back_total{"));
}

#[tokio::test]
#[ignore = "full tier"]
async fn short_scans_do_not_wait_for_long_scans() {
    let dir = tempfile::tempdir().unwrap();
    let server = Server::start(dir.path(), &["--unsafe-no-fsync"]);
    let mut polite = KvClient::new(connect(&server).await);
    for batch in 0..200 {
        let puts = (0..100).map(|number| PutRequest::new(format!("k{batch}/{number}"), ""));
        polite.txn(puts.fold(TxnRequest::default(), TxnRequest::and_then)).await.unwrap();
    }
    let sort = RangeRequest { sort_target: SortTarget::Value.into(), limit: 1, ..RangeRequest::prefix("k") };
    let sort = RangeRequest { sort_order: SortOrder::Ascend.into(), ..sort };
    let long = std::iter::repeat_n(sort, 128).fold(TxnRequest::default(), TxnRequest::and_then);
    let greedy = [connect(&server).await, connect(&server).await, connect(&server).await];
    let longs = greedy.map(|channel| Box::pin(async { KvClient::new(channel).txn(long.clone()).await }));
    let shorts = async {
        for _ in 0..10 {
            let found =
                polite.range(RangeRequest { limit: 1100, ..RangeRequest::prefix("k") }).await.unwrap();
            assert_eq!(found.into_inner().kvs.len(), 1100);
        }
    };
    tokio::select! {
        biased;
        (ended, ..) = futures::future::select_all(longs) => panic!("200 times the work ended first: {:?}", ended.err()),
        () = shorts => {}
    }
}
