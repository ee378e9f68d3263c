//! The v2 tree in a cluster: the same on every member, whichever was killed, cut off, or given a snapshot.

use crate::harness::{
    cluster::{Cluster, program},
    member::{LIMIT, SNAPSHOTS_RECEIVED},
    network::Fault,
    v2::{self, Answer},
};
use oxetcd_testkit::{http::Streamed, poll};

/// Frequent snapshots, with few log entries kept after each.
const FLAGS: [&str; 4] = ["--snapshot-count", "50", "--snapshot-catchup-entries", "5"];

/// Returns a member's v2 index and whole tree, by a quorum read. Remaining TTLs are left out, because they
/// change with time.
async fn held(url: &str) -> (u64, String) {
    let tree = answered(url, "GET", "/v2/keys?recursive=true&sorted=true&quorum=true").await;
    let mut shown: serde_json::Value = serde_json::from_str(&tree.body).expect("JSON");
    forget_ttl(&mut shown);
    (tree.index, shown.to_string())
}

fn forget_ttl(value: &mut serde_json::Value) {
    match value {
        serde_json::Value::Object(fields) => {
            fields.remove("ttl");
            for value in fields.values_mut() {
                forget_ttl(value);
            }
        }
        serde_json::Value::Array(nodes) => {
            for value in nodes.iter_mut() {
                forget_ttl(value);
            }
        }
        _ => {}
    }
}

/// Sends a request, and retries while the member is unavailable.
pub(crate) async fn answered(url: &str, method: &str, path: &str) -> Answer {
    let attempt = async || match v2::ask(url, method, path).await {
        // "Not a file" can have a 5xx status, but is a final response.
        Ok(answer) if answer.status < 500 || answer.body.contains("Not a file") => Ok(answer),
        other => Err(other),
    };
    let answer = poll::retry_async(LIMIT, std::time::Duration::from_millis(50), attempt).await;
    answer.unwrap_or_else(|other| panic!("{method} {path} at {url}: {other:?}"))
}

/// Asserts that all members have the same tree and history. Retries, because keys may expire between reads.
pub(crate) async fn assert_same(cluster: &mut Cluster) {
    let compare = async || {
        let mut trees = Vec::new();
        for url in cluster.running_urls() {
            trees.push(held(&url).await);
        }
        let histories = histories(cluster).await;
        if trees.windows(2).all(|two| two[0] == two[1]) && histories.windows(2).all(|two| two[0] == two[1]) {
            return Ok(());
        }
        Err((trees, histories))
    };
    if let Err((trees, histories)) =
        poll::retry_async(LIMIT, std::time::Duration::from_millis(200), compare).await
    {
        panic!("trees differ: {trees:#?}\nor what happened: {histories:#?}");
    }
}

/// Each member's recent v2 events.
async fn histories(cluster: &mut Cluster) -> Vec<Vec<String>> {
    let urls = cluster.running_urls();
    // A final write that every watcher sees, so that no watch blocks.
    let last = answered(&urls[0], "PUT", "/v2/keys/last?value=").await.index;
    let mut all = Vec::new();
    for url in &urls {
        answered(url, "GET", "/v2/keys/last?quorum=true").await;
        let mut history = Vec::new();
        let mut at = last.saturating_sub(20).max(1);
        while at <= last {
            let path = format!("/v2/keys?wait=true&recursive=true&waitIndex={at}");
            let event = v2::first_line(url, &path).await.expect("an answer").expect("a change");
            let event: serde_json::Value = serde_json::from_str(&event).expect("JSON");
            at = event["node"]["modifiedIndex"].as_u64().expect("an index") + 1;
            history.push(event.to_string());
        }
        all.push(history);
    }
    all
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full tier"]
async fn a_member_that_was_away_for_long_gets_the_tree_in_a_snapshot() {
    let mut cluster = Cluster::start_with(&program(), 3, &FLAGS).await;
    let leader = cluster.leader().await;
    let follower = cluster.others(&[leader])[0];
    let url = cluster.member(leader).url();
    answered(&url, "PUT", "/v2/keys/before?value=1").await;
    assert_same(&mut cluster).await;
    cluster.kill(follower);
    for at in 0..500 {
        answered(&url, "PUT", &format!("/v2/keys/d{}?value={at}&ttl=1000", at % 9)).await;
    }
    answered(&url, "DELETE", "/v2/keys/before").await;
    cluster.write_until_log_is_trimmed(leader).await;
    cluster.restart(follower).await;
    assert_same(&mut cluster).await;
    assert!(cluster.member(follower).metric(SNAPSHOTS_RECEIVED, "") > 0.0, "it caught up without a snapshot");
    cluster.kill(follower);
    cluster.restart(follower).await;
    assert_same(&mut cluster).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full tier"]
async fn a_wait_gets_a_change_from_a_snapshot_or_fails() {
    let mut cluster = Cluster::start_with(&program(), 3, &FLAGS).await;
    let leader = cluster.leader().await;
    let follower = cluster.others(&[leader])[0];
    let url = cluster.member(leader).url();
    let behind = cluster.member(follower).url();
    // The history keeps 1,000 changes.
    for (others_per_writer, is_in_history) in [(10, true), (55, false)] {
        answered(&behind, "GET", "/v2/keys?quorum=true").await;
        let address = behind.trim_start_matches("http://").parse().unwrap();
        let mut wait = Streamed::open(address, ("GET", "/v2/keys/k?wait=true"), &[], "", LIMIT).unwrap();
        let received = cluster.member(follower).metric(SNAPSHOTS_RECEIVED, "");
        cluster.isolate(follower, Fault::Refused);
        answered(&url, "PUT", "/v2/keys/k?value=new").await;
        for _ in 0..others_per_writer {
            futures::future::join_all((0..20).map(|_| answered(&url, "PUT", "/v2/keys/other?value=1"))).await;
        }
        cluster.write_until_log_is_trimmed(leader).await;
        cluster.heal();
        answered(&behind, "GET", "/v2/keys?quorum=true").await;
        let has_snapshot = async || cluster.member(follower).metric(SNAPSHOTS_RECEIVED, "") > received;
        poll::wait_until("it has received a snapshot", has_snapshot).await;
        match wait.rest() {
            Ok(body) => assert!(body.contains(r#""value":"new""#), "{body:?}"),
            Err(error) => {
                assert!(!is_in_history && error.kind() != std::io::ErrorKind::WouldBlock, "{error}")
            }
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_first_write_does_not_need_a_member_that_is_down() {
    let mut cluster = Cluster::start(3).await;
    let leader = cluster.leader().await;
    cluster.kill(cluster.others(&[leader])[0]);
    let url = cluster.member(leader).url();
    let answer = answered(&url, "PUT", "/v2/keys/first?value=1").await;
    assert!(answer.body.contains(r#""key":"/first""#), "{answer:?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_migrated_cluster_and_its_new_members_refuse_the_first_v2_write() {
    use crate::harness::{cluster::program, recovery::NO_RECONFIG_CHECK, v2::ask};
    let mut cluster = Cluster::start_with(&program(), 1, &[NO_RECONFIG_CHECK]).await;
    cluster.put_everywhere("key", "value").await;
    cluster.member(0).terminate().await;
    // A copy lacks oxetcd's signature, like a database that etcd has written last.
    let db = cluster.member(0).data_dir().join("member/snap/db");
    let reader = oxetcd_storage_bolt::Reader::open_alone(&db).unwrap();
    oxetcd_datadir::Altered::new(&reader).unwrap().write_to(&db, &mut |_| {}).unwrap();
    drop(reader);
    std::fs::remove_file(cluster.member(0).data_dir().join("member/checksum")).unwrap();
    cluster.restart(0).await;
    cluster.member(0).terminate().await;
    cluster.restart(0).await;
    let added = cluster.add(&program()).await;
    for url in cluster.running_urls() {
        let answer = ask(&url, "PUT", "/v2/keys/stray?value=1").await.unwrap();
        assert!(answer.status >= 400 && answer.body.contains("--enable-v2"), "{answer:?}");
    }
    cluster.member(added).terminate().await;
    cluster.member(added).flags.push("--enable-v2".to_owned());
    cluster.restart(added).await;
    for index in [added, 0] {
        let answer = ask(&cluster.member(index).url(), "PUT", "/v2/keys/wanted?value=1").await.unwrap();
        assert!(answer.status < 300, "{answer:?}");
    }
}
