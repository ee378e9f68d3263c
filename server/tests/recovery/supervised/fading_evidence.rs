//! Refusals whose evidence is hard to get, or is gone at the next start.

use super::{DIVERGED, FLAGS, assert_refused, churn, grown};
use crate::{
    harness::{
        autopilot::until,
        cluster::{Cluster, program, require_ours},
        network::Fault,
    },
    recovery::{
        lost_entries::WAY_OUT,
        old_disks::{AHEAD, rolled_back},
    },
};
use std::fs;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full tier"]
async fn a_leader_that_the_survivor_does_not_know_overwrites_nothing() {
    if !require_ours() {
        return;
    }
    let mut cluster = Cluster::start_with(&program(), 3, &FLAGS).await;
    cluster.put_everywhere("precious", "value").await;
    cluster.member(2).terminate().await;
    for index in [0, 1] {
        cluster.wipe(index);
    }
    cluster.start_together(&[0, 1]).await;
    churn(&mut cluster, [0, 1]).await;
    let added = cluster.add_learner(&program()).await;
    cluster.promote(added).await;
    cluster.move_leader(added).await;
    assert_refused(&mut cluster, 2, DIVERGED).await;
    cluster.force_new(2).await;
    cluster.assert_everywhere("precious", Some("value")).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full tier"]
async fn a_dispute_outlasts_the_compaction_of_its_evidence() {
    if !require_ours() {
        return;
    }
    let mut cluster = rolled_back(Cluster::start_with(&program(), 3, &FLAGS).await).await;
    for _ in 0..20 {
        cluster.put_everywhere("other", "value").await;
    }
    cluster.kill(1);
    assert_refused(&mut cluster, AHEAD, DIVERGED).await;
    cluster.restart(1).await;
    churn(&mut cluster, [0, 1]).await;
    assert_refused(&mut cluster, AHEAD, DIVERGED).await;
    cluster.force_new(AHEAD).await;
    cluster.assert_everywhere("lost9", Some("value")).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full tier"]
async fn equal_hashes_settle_a_dispute_but_not_a_conflict_of_logs() {
    if !require_ours() {
        return;
    }
    let mut cluster = Cluster::start(3).await;
    cluster.put_everywhere("key", "value").await;
    cluster.stop_each(&[0, 1, 2]).await;
    for (index, marker) in
        ["refused.disputed", "refused.diverged", "refused.conflicting-log"].into_iter().enumerate()
    {
        fs::write(cluster.member(index).data_dir().join("member/snap").join(marker), "").unwrap();
    }
    cluster.start_together(&[0, 1]).await;
    assert_refused(&mut cluster, 2, "refused.conflicting-log").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full tier"]
async fn a_wiped_founder_that_has_served_alone_stays_out() {
    if !require_ours() {
        return;
    }
    let mut cluster = grown(&FLAGS).await;
    cluster.move_leader(1).await;
    cluster.wipe(0);
    cluster.isolate(0, Fault::Refused);
    cluster.restart(0).await;
    // With a snapshot, its log looks like a restored one.
    let founder = cluster.member(0);
    until(async || {
        let _ = crate::harness::ask::put(&founder.url(), "alone", "value").await;
        let files = fs::read_dir(founder.data_dir().join("member/snap")).unwrap();
        let snapshots =
            files.filter(|file| file.as_ref().unwrap().path().extension() == Some("snap".as_ref()));
        (snapshots.count() > 1).then_some(()).ok_or_else(|| "no snapshots".to_owned())
    })
    .await;
    cluster.heal();
    assert!(!cluster.member(0).end().await.success());
    cluster.assert_everywhere("alone", None).await;
    cluster.stop_each(&[1, 2]).await;
    assert_refused(&mut cluster, 0, WAY_OUT).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full tier"]
async fn a_lagging_member_settles_a_dispute_with_a_damaged_one() {
    if !require_ours() {
        return;
    }
    let [healthy, lagging, damaged] = [0, 1, 2];
    let mut cluster = Cluster::start(3).await;
    cluster.put_everywhere("key", "old").await;
    cluster.member(lagging).terminate().await;
    cluster.put_everywhere("key", "new").await;
    cluster.stop_each(&[healthy, damaged]).await;
    crate::recovery::corruption::damage(&cluster.member(damaged).data_dir());
    // Only the later of the two is sure to see the dispute: it may leave raft before it has sent the earlier
    // one a message.
    cluster.member(damaged).launch();
    cluster.member(damaged).logs("initial corruption checking passed", 1).await;
    cluster.member(healthy).launch();
    cluster.member(healthy).logs("refused.disputed", 1).await;
    for index in [healthy, damaged] {
        cluster.kill(index);
    }
    cluster.start_together(&[lagging, healthy]).await;
    cluster.assert_everywhere("key", Some("new")).await;
}
