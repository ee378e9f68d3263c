//! `GET /timeline`: times are right or unknown, through restarts, outages and replaced data.

mod authors;

use crate::{
    harness::{ask, cluster::Cluster, network::Fault},
    support::{Server, http, http_get, wait_until},
};
use futures::future::join_all;
use oxetcd_api::etcdserverpb::PutRequest;
use oxetcd_grpc::etcdserverpb::kv_client::KvClient;
use oxetcd_testkit::relay::Relay;
use serde_json::Value;
use std::{
    fs,
    process::Command,
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering::SeqCst},
    },
};

fn timeline(endpoint: &str, query: &str) -> Value {
    let (status, body) = http_get(endpoint, &format!("/timeline?{query}"));
    assert_eq!(status, 200, "{body}");
    serde_json::from_str(&body).expect("JSON")
}

fn time_of(endpoint: &str, revision: i64) -> Option<i64> {
    timeline(endpoint, &format!("revisions={revision}"))["times_ms"][0].as_i64()
}

fn revision_at(endpoint: &str, time_ms: i64) -> Option<i64> {
    timeline(endpoint, &format!("at={time_ms}"))["at"]["revision"].as_i64()
}

fn now_ms() -> i64 {
    jiff::Timestamp::now().as_millisecond()
}

/// Writes a key until the member at `endpoint` knows the time of the write, which it may not on a busy machine.
/// Returns the revision and its time.
async fn timed_write(endpoint: &str) -> (i64, i64) {
    let url = format!("http://{endpoint}");
    let mut timed = None;
    wait_until("a write has a time", async || {
        let before_ms = now_ms();
        ask::put(&url, "key", "value").await.expect("a put");
        let revision = ask::get(&url, "key").await.expect("a range").kvs[0].mod_revision;
        timed = time_of(endpoint, revision).map(|time_ms| (revision, time_ms));
        assert!(timed.is_none_or(|(_, time_ms)| (before_ms..=now_ms()).contains(&time_ms)));
        timed.is_some()
    })
    .await;
    timed.expect("a time")
}

#[tokio::test]
async fn times_survive_a_restart_but_not_a_replacement_of_the_data() {
    let dir = tempfile::tempdir().expect("a directory");
    let before_ms = now_ms();
    let server = Server::start(dir.path(), &["--listen-client-http-urls=http://127.0.0.1:0"]);
    let (revision, time_ms) = timed_write(server.endpoint()).await;
    assert_eq!(revision_at(server.http().expect("an HTTP port"), time_ms), Some(revision));
    assert_eq!(revision_at(server.endpoint(), before_ms), None);
    assert_eq!(revision_at(server.endpoint(), i64::MIN), None);
    let too_many = format!("revisions={}", ["1"; 501].join(","));
    for query in ["", "at=noon", "revisions=1,,2", &too_many] {
        assert_eq!(http(server.endpoint(), "GET", &format!("/timeline?{query}"), "").status, 400, "{query}");
    }
    assert!(server.terminate().success());

    // The directory may be an old copy, so the member cannot know what was written while it was down.
    let down_ms = now_ms() + 2001;
    wait_until("the downtime exceeds the tolerance", async || now_ms() > down_ms).await;
    for _restart in 0..2 {
        let server = Server::start(dir.path(), &[]);
        wait_until("the present is known", async || {
            revision_at(server.endpoint(), now_ms()) == Some(revision)
        })
        .await;
        assert_eq!(time_of(server.endpoint(), revision), Some(time_ms));
        assert_eq!(revision_at(server.endpoint(), down_ms), None);
        assert!(server.terminate().success());
    }

    // The new cluster has the ids of the old one.
    for name in ["member/snap", "member/wal"] {
        fs::remove_dir_all(dir.path().join(name)).expect("removed");
    }
    let server = Server::start(dir.path(), &[]);
    wait_until("the old times are gone", async || revision_at(server.endpoint(), time_ms).is_none()).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "full tier"]
async fn a_member_that_catches_up_does_not_take_the_time_of_applying_for_that_of_the_commit() {
    let mut cluster = Cluster::start(3).await;
    let leader = cluster.leader().await;
    let follower = cluster.others(&[leader])[0];
    let [healthy, lagging] = [leader, follower].map(|index| cluster.member(index).client.to_string());
    let (early, early_ms) = timed_write(&lagging).await;

    cluster.member(follower).pause();
    let (missed, missed_ms) = timed_write(&healthy).await;
    wait_until("the outage exceeds the tolerance", async || now_ms() > missed_ms + 3500).await;
    cluster.member(follower).resume();

    timed_write(&lagging).await;
    assert_eq!(time_of(&lagging, early), Some(early_ms));
    assert_eq!(time_of(&lagging, missed), None);
    assert_eq!(revision_at(&lagging, missed_ms + 3000), None);
    assert_eq!(revision_at(&healthy, missed_ms + 3000), Some(missed));
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "full tier"]
async fn a_member_that_is_stopped_while_cut_off_claims_no_time_of_the_outage() {
    let mut cluster = Cluster::start(3).await;
    let leader = cluster.leader().await;
    let follower = cluster.others(&[leader])[0];
    let [healthy, cut_off] = [leader, follower].map(|index| cluster.member(index).client.to_string());
    let (early, early_ms) = timed_write(&cut_off).await;

    cluster.isolate(follower, Fault::Silent);
    let (_, missed_ms) = timed_write(&healthy).await;
    let outage_ms = missed_ms + 2500;
    wait_until("the outage exceeds the tolerance", async || now_ms() > outage_ms).await;
    cluster.member(follower).terminate().await;
    cluster.heal();
    cluster.restart(follower).await;

    timed_write(&cut_off).await;
    assert_eq!(time_of(&cut_off, early), Some(early_ms));
    assert_eq!(revision_at(&cut_off, outage_ms), None);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "full tier"]
async fn history_asks_a_cut_off_member_for_times_at_most_once() {
    /// Three times what one question about times can hold.
    const CHANGES: usize = 1500;
    let mut cluster = Cluster::start_steady(3, &[]).await;
    let leader = cluster.leader().await;
    let follower = cluster.others(&[leader])[0];
    cluster.isolate(follower, Fault::Silent);
    let healthy = cluster.member(leader).url();
    let kv = KvClient::new(ask::connect(&healthy).await.expect("a connection"));
    for _ in 0..CHANGES / 100 {
        for put in join_all((0..100).map(async |_| kv.clone().put(PutRequest::new("key", "")).await)).await {
            put.expect("a put");
        }
    }

    let questions = Arc::new(AtomicUsize::new(0));
    let counter = questions.clone();
    let relay = Relay::start_on_thread(move |connection| {
        let counter = counter.clone();
        async move {
            let (mut requests, mut responses) = connection.dial().await.expect("the member listens");
            let mut start = [0; 13];
            if requests.from.peek(&mut start).await.is_ok() && &start == b"GET /timeline" {
                counter.fetch_add(1, SeqCst);
            }
            tokio::select! { () = requests.forward() => {}, () = responses.forward() => {} }
        }
    });
    relay.set_target(cluster.member(follower).client);
    let mut history = Command::new(oxetcd_testkit::beside("oxetcd-cli", "etcdctl"));
    history.args(["--endpoints", &format!("{},{healthy}", relay.address()), "history", "key"]);
    let output =
        tokio::task::spawn_blocking(move || history.output()).await.expect("no panic").expect("it starts");
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    assert_eq!(String::from_utf8_lossy(&output.stdout).lines().count(), CHANGES);
    assert!(questions.load(SeqCst) <= 1, "{questions:?}");
}
