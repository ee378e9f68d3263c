//! A running member whose database loses a page stops at the first read that finds it.

use crate::harness::{
    ask,
    cluster::{Cluster, program, require_ours},
    network::Index,
    recovery::NO_RECONFIG_CHECK,
    verdict::ask_until,
};
use oxetcd_api::etcdserverpb::{DefragmentRequest, HashRequest, SnapshotRequest};
use std::{fs, os::unix::fs::FileExt};
use tonic::Status;

const PAGE_BYTES: usize = 4096;
pub(crate) const KEY: &str = "on-the-damaged-page";

/// Writes some pages of keys, and zeroes the one with [`KEY`] in the file of member `index`.
pub(crate) async fn lose_page(cluster: &mut Cluster, index: Index) {
    let url = cluster.member(index).url();
    let value = "v".repeat(1000);
    for number in 0..40 {
        let key = if number == 20 { KEY.to_owned() } else { number.to_string() };
        ask_until(|| ask::put(&url, &key, &value)).await;
    }
    // A hash commits the write buffer.
    ask::maintenance(&url).await.expect("connected").hash(HashRequest {}).await.expect("a hash");
    let path = cluster.member(index).data_dir().join("member/snap/db");
    let file = fs::File::options().write(true).open(&path).expect("opened");
    for (number, page) in fs::read(&path).expect("read").chunks(PAGE_BYTES).enumerate() {
        if page.windows(KEY.len()).any(|bytes| bytes == KEY.as_bytes()) {
            file.write_all_at(&[0; PAGE_BYTES], (number * PAGE_BYTES) as u64).expect("written");
        }
    }
}

async fn read(kind: &str, url: &str) -> Result<(), Status> {
    let mut maintenance = ask::maintenance(url).await?;
    match kind {
        "range" => ask::get(url, KEY).await.map(drop),
        "watch" => ask::events(url, 41).await.map(drop),
        "hash" => maintenance.hash(HashRequest {}).await.map(drop),
        "hashkv" => ask::hash_kv(url, 0).await.map(drop),
        "snapshot" => maintenance.snapshot(SnapshotRequest {}).await?.into_inner().message().await.map(drop),
        _ => maintenance.defragment(DefragmentRequest {}).await.map(drop),
    }
}

async fn assert_stops(cluster: &mut Cluster, index: Index, kind: &str) {
    lose_page(cluster, index).await;
    let member = cluster.member(index);
    assert!(read(kind, &member.url()).await.is_err(), "the {kind} succeeded");
    assert!(!member.end().await.success(), "{kind}");
    assert!(member.log().contains("cannot read its database: storage is damaged"), "{kind}");
    assert!(!member.log().contains(r#""level":"fatal""#), "a script would delete the data");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full tier"]
async fn every_kind_of_read_stops_a_damaged_member() {
    if !require_ours() {
        return;
    }
    for kind in ["range", "watch", "hash", "hashkv", "snapshot", "defragmentation"] {
        assert_stops(&mut Cluster::start(1).await, 0, kind).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full tier"]
async fn damaged_leader_stops_and_is_replaced() {
    if !require_ours() {
        return;
    }
    let mut cluster = Cluster::start_with(&program(), 3, &[NO_RECONFIG_CHECK]).await;
    let leader = cluster.leader().await;
    assert_stops(&mut cluster, leader, "snapshot").await;
    cluster.replace_as_advised(leader).await;
    cluster.assert_everywhere(KEY, Some(&"v".repeat(1000))).await;
}
