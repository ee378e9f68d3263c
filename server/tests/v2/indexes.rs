//! Members that count v2 changes from different indexes, as they do after etcd 3.6 or later has run.

use super::replication::{answered, assert_same};
use crate::harness::{
    cluster::{Cluster, require_ours},
    network::Index,
};
use oxetcd_storage::{Batch, Durability, Engine, Table};
use oxetcd_storage_bolt::Bolt;

/// Restarts a member with another value for a record in table `meta`.
pub(crate) async fn restart_with_record(
    cluster: &mut Cluster,
    index: Index,
    key: &'static str,
    value: &[u8],
) {
    cluster.member(index).terminate().await;
    let dir = cluster.member(index).data_dir().join("member");
    let mut batch = Batch::new();
    batch.put(Table::Meta, key, value.to_vec());
    Bolt::open(dir.join("snap/db")).unwrap().commit(&batch, Durability::Synced).unwrap();
    std::fs::remove_file(dir.join("checksum")).unwrap();
    cluster.restart(index).await;
}

/// Creates a key, and replaces it by its index. Every member must then have the new value, and the same tree.
pub(crate) async fn assert_swap_succeeds_everywhere(cluster: &mut Cluster) {
    let urls = cluster.running_urls();
    let created = answered(&urls[0], "PUT", "/v2/keys/k?value=old").await.index;
    answered(&urls[0], "PUT", &format!("/v2/keys/k?value=new&prevIndex={created}")).await;
    for url in &urls {
        let found = answered(url, "GET", "/v2/keys/k?quorum=true").await.body;
        assert!(found.contains(r#""value":"new""#), "{url}: {found}");
    }
    assert_same(cluster).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full tier"]
async fn the_first_write_aligns_all_members_also_one_that_is_down() {
    if !require_ours() {
        return;
    }
    let mut cluster = Cluster::start(3).await;
    restart_with_record(&mut cluster, 1, "memberChanges", &50_u64.to_be_bytes()).await;
    restart_with_record(&mut cluster, 2, "memberChanges", &90_u64.to_be_bytes()).await;
    // The proposer must have heard from the member that will be down.
    cluster.move_leader(0).await;
    cluster.put_everywhere("key", "value").await;
    cluster.kill(2);
    let first = answered(&cluster.member(0).url(), "POST", "/v2/keys/queue?value=1").await;
    assert!(first.index > 50, "the index of a running member went back: {first:?}");
    cluster.restart(2).await;
    assert_swap_succeeds_everywhere(&mut cluster).await;
}
