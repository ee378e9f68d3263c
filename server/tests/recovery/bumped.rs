//! Clusters once restored with `--bump-revision`, in which an earlier release compacts the bump marker away.

use crate::harness::{
    ask,
    cluster::{Cluster, program, require_ours},
    recovery::BUMP,
};
use oxetcd_storage::{Batch, Durability, Engine, Table};
use std::{
    ops::ControlFlow,
    path::{Path, PathBuf},
};

/// All three corruption checks, the periodic ones at short intervals.
pub(crate) const CHECKS: [&str; 3] = [
    "--corrupt-check-time=300ms",
    "--compact-hash-check-time=300ms",
    "--feature-gates=InitialCorruptCheck=true,CompactHashCheck=true",
];

async fn bumped_cluster(program: &Path) -> Cluster {
    let mut cluster = Cluster::start_with(program, 3, &CHECKS).await;
    cluster.put_everywhere("key", "value").await;
    let file = cluster.backup(0).await;
    let all = cluster.indices();
    cluster.restore(&file, &all, &BUMP);
    cluster.start_together(&all).await;
    cluster
}

fn remove_marker(data_dir: &Path) {
    let engine = oxetcd_storage_bolt::Bolt::open(data_dir.join("member/snap/db")).expect("not in use");
    let mut batch = Batch::new();
    let visit = &mut |key: &[u8], value: &[u8]| {
        if value.is_empty() {
            batch.delete(Table::Key, key.to_vec());
        }
        ControlFlow::Continue(())
    };
    engine.scan(Table::Key, &[], None, visit).expect("readable");
    assert_eq!(batch.ops().len(), 1, "the marker did not survive the compaction");
    engine.commit(&batch, Durability::Synced).expect("writable");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full tier"]
async fn members_without_the_marker_raise_no_alarm_and_restore_it() {
    if !require_ours() {
        return;
    }
    let mut cluster = bumped_cluster(&program()).await;
    cluster.compact_and_compare().await;
    cluster.stop_each(&[0, 1, 2]).await;
    for index in [0, 1] {
        remove_marker(&cluster.member(index).data_dir());
    }
    // Members 0 and 1 start while the only member with the marker is down.
    cluster.start_together(&[0, 1]).await;
    cluster.restart(2).await;
    for leader in [0, 2] {
        cluster.move_leader(leader).await;
        cluster.compact_and_compare().await;
    }
    for index in [0, 1] {
        cluster.member(index).terminate().await;
        cluster.restart(index).await;
    }
    cluster.compact_and_compare().await;
    cluster.assert_equal_hashes().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs an earlier release: cargo xtask mixed --upgrade-from FOLDER"]
async fn a_rolling_upgrade_under_load_raises_no_alarm_external() {
    let release =
        PathBuf::from(std::env::var_os("OXETCD_RELEASE").expect("a folder of programs")).join("etcd");
    for past in ["plain", "bumped", "bumped and compacted"] {
        let mut cluster = match past {
            "plain" => Cluster::start_with(&release, 3, &CHECKS).await,
            _ => bumped_cluster(&release).await,
        };
        let mut load = cluster.load();
        if past == "bumped and compacted" {
            cluster.compact_and_compare().await;
        }
        for index in cluster.indices() {
            cluster.member(index).terminate().await;
            cluster.member(index).program = program();
            cluster.restart(index).await;
            // The last member checks the upgraded ones at its start, too.
            cluster.member(2).terminate().await;
            cluster.restart(2).await;
            for leader in cluster.indices() {
                cluster.move_leader(leader).await;
                load.more(100).await;
                cluster.compact_and_compare().await;
            }
        }
        load.finish().await.history.assert_linearizable();
        cluster.assert_equal_hashes().await;
        assert_eq!(ask::alarms(&cluster.member(0).url()).await, [], "{past}");
    }
}
