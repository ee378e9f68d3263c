//! Members and databases that belong to another cluster, or to this one before its restore.

use super::{DIVERGED, FLAGS, assert_refused, grow};
use crate::harness::{
    ask,
    cluster::{Cluster, copy_dir, program, require_ours},
    recovery::{BUMP, NO_RECONFIG_CHECK},
    verdict::ask_until,
};
use std::fs;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full tier"]
async fn an_old_member_with_a_later_term_does_not_undo_a_bumped_restore() {
    if !require_ours() {
        return;
    }
    let all = [0, 1, 2];
    let mut cluster = Cluster::start_with(&program(), 3, &FLAGS).await;
    cluster.put_everywhere("key", "in the backup").await;
    let backup = cluster.backup(0).await;
    for leader in [0, 1, 2, 0, 1, 2] {
        cluster.move_leader(leader).await;
        for _ in 0..5 {
            cluster.put_everywhere("key", "after the backup").await;
        }
    }
    cluster.kill(2);
    let dir = cluster.member(2).data_dir();
    copy_dir(&dir, &dir.with_extension("old"));
    cluster.restore(&backup, &all, &BUMP);
    cluster.start_together(&all).await;
    cluster.stop_each(&[2]).await;
    cluster.put_everywhere("other", "value").await;
    fs::remove_dir_all(&dir).unwrap();
    fs::rename(dir.with_extension("old"), &dir).unwrap();
    assert_refused(&mut cluster, 2, DIVERGED).await;
    cluster.assert_everywhere("key", Some("in the backup")).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full tier"]
async fn a_restored_member_that_grows_again_ignores_an_old_candidate() {
    if !require_ours() {
        return;
    }
    let mut cluster = Cluster::start_with(&program(), 1, &FLAGS).await;
    grow(&mut cluster).await;
    cluster.put_everywhere("key", "in the backup").await;
    let backup = cluster.backup(0).await;
    cluster.move_leader(2).await;
    cluster.put_everywhere("key", "after the backup").await;
    for index in [2, 1] {
        cluster.kill(index);
    }
    // Without a bump or a write, only the member lists tell the two histories apart.
    cluster.restore(&backup, &[0], &[]);
    cluster.restart(0).await;
    let added = cluster.register(&program(), false).await;
    cluster.member(2).launch();
    cluster.member(0).logs("it has never heard of a member of this cluster", 1).await;
    cluster.restart(added).await;
    let url = cluster.member(0).url();
    assert_eq!(ask_until(|| ask::get(&url, "key")).await.kvs[0].value, "in the backup");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full tier"]
async fn a_member_that_has_missed_a_replacement_votes_for_the_new_member() {
    if !require_ours() {
        return;
    }
    let mut cluster = Cluster::start_with(&program(), 3, &FLAGS).await;
    cluster.put_everywhere("key", "old").await;
    cluster.stop_each(&[0]).await;
    let added = cluster.add_learner(&program()).await;
    cluster.promote(added).await;
    cluster.remove(1).await;
    cluster.put_everywhere("key", "new").await;
    cluster.kill(2);
    cluster.restart(0).await;
    cluster.assert_everywhere("key", Some("new")).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full tier"]
async fn a_member_that_has_joined_refuses_the_database_of_another_cluster() {
    if !require_ours() {
        return;
    }
    let mut other = Cluster::start(1).await;
    let mut cluster = Cluster::start_with(&program(), 1, &[NO_RECONFIG_CHECK]).await;
    for _ in 0..5 {
        cluster.put_everywhere("key", "before the addition").await;
    }
    let joined = cluster.add(&program()).await;
    for _ in 0..20 {
        cluster.put_everywhere("key", "after the addition").await;
    }
    cluster.stop_each(&[joined]).await;
    // The other database ends before the entry that added this member, and then after it.
    for writes in [1, 12] {
        for _ in 0..writes {
            other.put_everywhere("key", "other").await;
        }
        other.stop_each(&[0]).await;
        let [from, to] =
            [other.member(0), cluster.member(joined)].map(|it| it.data_dir().join("member/snap/db"));
        fs::copy(from, to).unwrap();
        assert_refused(&mut cluster, joined, "the data of another cluster").await;
        other.restart(0).await;
    }
}
