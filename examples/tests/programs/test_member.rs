//! An etcd for a test, in one line.

use crate::Outcome;
use oxetcd_api::etcdserverpb::{PutRequest, RangeRequest};
use oxetcd_client::{Client, Config};
use oxetcd_server::{TestCluster, TestMember};
use std::time::Instant;

#[tokio::test]
async fn each_member_has_its_own_keys() -> Outcome {
    let mut running = Vec::new();
    for _ in 0..5 {
        let began = Instant::now();
        let member = TestMember::start().await?;
        println!("started in {:?}", began.elapsed());
        let client = Client::connect(Config::new([member.client_url()])).await?;
        client.put(PutRequest::new("greeting", "hello")).await?;
        assert_eq!(client.range(RangeRequest::key("greeting")).await?.kvs[0].version, 1);
        running.push(member);
    }
    Ok(())
}

#[tokio::test]
async fn cluster_of_three_survives_member_stop() -> Outcome {
    // Spawned, to show that a start can move between threads.
    let mut cluster = tokio::spawn(TestCluster::start(3)).await??;
    let first = cluster.members.remove(0);
    Client::connect(Config::new([first.client_url()]))
        .await?
        .put(PutRequest::new("greeting", "hello"))
        .await?;
    tokio::spawn(first.stop()).await??;
    let client = Client::connect(Config::new(cluster.client_urls())).await?;
    assert_eq!(client.range(RangeRequest::key("greeting")).await?.kvs[0].value, "hello");
    Ok(())
}

#[tokio::test]
async fn a_wrong_flag_is_named() {
    let error = TestMember::with_flags(&["--no-such-flag"]).await.err().unwrap();
    assert!(error.to_string().contains("no-such-flag"), "{error}");
}
