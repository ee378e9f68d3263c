//! A backup is restored in the place of a data dir whose member still runs.

use crate::harness::{
    ask,
    cluster::{Cluster, program, require_ours},
    network::{Fault, Index},
    recovery::etcdutl,
};
use oxetcd_api::etcdserverpb::DefragmentRequest;
use std::{fs, path::PathBuf};

/// Returns the path and the contents of the restored database.
async fn restore_under(cluster: &mut Cluster, index: Index) -> (PathBuf, Vec<u8>) {
    let backup = cluster.backup(index).await;
    let dir = cluster.member(index).data_dir();
    let restored = dir.with_extension("new");
    etcdutl(&program(), &["snapshot", "restore", &backup.to_string_lossy()], &restored);
    let contents = fs::read(restored.join("member/snap/db")).expect("read");
    fs::rename(&dir, dir.with_extension("old")).expect("moved aside");
    fs::rename(&restored, &dir).expect("moved in");
    (dir.join("member/snap/db"), contents)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_defragmentation_and_a_stop_leave_the_restored_database_alone() {
    if !require_ours() {
        return;
    }
    let mut cluster = Cluster::start_with(&program(), 1, &["--backend", "lmdb"]).await;
    cluster.put_everywhere("key", "value").await;
    let (path, restored) = restore_under(&mut cluster, 0).await;
    let mut maintenance = ask::maintenance(&cluster.member(0).url()).await.expect("connected");
    let refused = maintenance.defragment(DefragmentRequest {}).await.expect_err("the directory is another's");
    assert!(refused.message().contains("was removed or replaced"), "{refused}");
    cluster.member(0).terminate().await;
    assert!(fs::read(path).expect("read") == restored);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full tier"]
async fn a_snapshot_from_the_leader_leaves_the_restored_database_alone() {
    if !require_ours() {
        return;
    }
    let flags = ["--backend", "bolt", "--snapshot-count", "5", "--snapshot-catchup-entries", "1"];
    let mut cluster = Cluster::start_with(&program(), 3, &flags).await;
    let leader = cluster.leader().await;
    let follower = cluster.others(&[leader])[0];
    cluster.put_everywhere("key", "value").await;
    cluster.isolate(follower, Fault::Refused);
    cluster.write_until_log_is_trimmed(leader).await;
    let (path, restored) = restore_under(&mut cluster, follower).await;
    cluster.heal();
    assert!(!cluster.member(follower).end().await.success());
    assert!(fs::read(path).expect("read") == restored);
    assert!(cluster.member(follower).log().contains("was removed or replaced"));
}
