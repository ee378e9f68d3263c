//! The client, against a test member and a test cluster.

use futures::StreamExt;
use oxetcd_api::etcdserverpb::{
    Compare, MemberListRequest, PutRequest, RangeRequest, TxnRequest, WatchCreateRequest,
};
use oxetcd_client::{Client, Config, Error};
use oxetcd_server::{TestCluster, TestMember};

async fn read_write_and_watch(client: &Client) {
    for key in ["a/1", "a/2", "b/1"] {
        client.put(PutRequest::new(key, "old")).await.unwrap();
    }
    let swap = TxnRequest::when([Compare::value_eq("a/2", "old")]).and_then(PutRequest::new("a/2", "new"));
    assert!(client.txn(swap.clone()).await.unwrap().succeeded);
    assert!(!client.txn(swap).await.unwrap().succeeded);
    let found = client.range(RangeRequest::prefix("a/")).await.unwrap();
    let values: Vec<_> = found.kvs.into_iter().map(|kv| kv.value).collect();
    assert_eq!(values, ["old", "new"]);

    let watch = client.watch(WatchCreateRequest::key("watched"));
    client.put(PutRequest::new("watched", "seen")).await.unwrap();
    let mut events = watch.flat_map(|update| futures::stream::iter(update.response.events));
    assert_eq!(events.next().await.unwrap().kv.unwrap().value, "seen");
}

#[tokio::test]
async fn a_test_member_serves() {
    let member = TestMember::start().await.unwrap();
    let client = Client::connect(Config::new([member.client_url()])).await.unwrap();
    read_write_and_watch(&client).await;
}

#[tokio::test]
async fn a_cluster_of_three_serves() {
    let cluster = TestCluster::start(3).await.unwrap();
    let client = Client::connect(Config::new(cluster.client_urls())).await.unwrap();
    read_write_and_watch(&client).await;
    let list = client.member_list(MemberListRequest::default()).await.unwrap();
    assert_eq!(list.members.len(), 3);
}

#[tokio::test]
async fn a_connection_error_names_the_address() {
    let dir = tempfile::tempdir().unwrap();
    let socket = dir.path().join("absent").display().to_string();
    let client = Client::connect(Config::new([format!("unix:{socket}")])).await.unwrap();
    let error = client.ready().await.unwrap_err();
    assert!(matches!(error, Error::Unreachable(_)), "{error:?}");
    assert!(error.to_string().contains(&socket), "{error}");
}
