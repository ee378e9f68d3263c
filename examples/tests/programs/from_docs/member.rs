//! An embedded member on port 0, stopped and started again.

use std::path::Path;

use oxetcd_api::etcdserverpb::{PutRequest, RangeRequest};
use oxetcd_client::Client;
use oxetcd_server::{Member, config::Config};

pub(crate) fn config(dir: &Path) -> Config {
    Config::parse_flags([
        format!("--data-dir={}", dir.display()).as_str(),
        "--listen-client-urls=http://127.0.0.1:0",
        "--advertise-client-urls=http://127.0.0.1:0",
        "--listen-peer-urls=http://127.0.0.1:0",
        "--initial-advertise-peer-urls=http://127.0.0.1:0",
        "--initial-cluster=default=http://127.0.0.1:0",
    ])
    .unwrap()
}

pub(crate) async fn connect(member: &Member) -> Client {
    let address = member.addresses().client[0];
    assert_ne!(address.port(), 0);
    Client::connect(oxetcd_client::Config::new([address.to_string()])).await.unwrap()
}

#[tokio::test]
async fn a_restarted_member_has_its_keys() {
    let dir = tempfile::tempdir().unwrap();
    let member = Member::launch(config(dir.path())).await.unwrap();
    connect(&member).await.put(PutRequest::new("key", "kept")).await.unwrap();
    member.shutdown().await.unwrap();

    let member = Member::launch(config(dir.path())).await.unwrap();
    let found = connect(&member).await.range(RangeRequest::key("key")).await.unwrap();
    assert_eq!(found.kvs[0].value, "kept");
    member.shutdown().await.unwrap();
}
