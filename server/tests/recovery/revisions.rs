//! No client sees a revision twice, after a restore or a forced start.

use crate::harness::{
    ask,
    cluster::{Cluster, program, require_ours},
    network::Index,
    recovery::NO_RECONFIG_CHECK,
    verdict::ask_until,
};

const MARGIN: i64 = 1_000_000_000;
/// APISIX's JSON library rounds numbers from here on.
const EXACT_BELOW: i64 = 100_000_000_000_000;

async fn revision(cluster: &mut Cluster, index: Index) -> i64 {
    let url = cluster.member(index).url();
    ask_until(|| ask::get(&url, "key")).await.header.unwrap().revision
}

async fn has_history(cluster: &mut Cluster, index: Index) -> bool {
    ask::hash_kv(&cluster.member(index).url(), 2).await.is_ok()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn each_restore_of_one_member_continues_above_the_last() {
    if !require_ours() {
        return;
    }
    let mut cluster = Cluster::start(1).await;
    cluster.put_everywhere("key", "old").await;
    cluster.put_everywhere("key", "saved").await;
    let mut file = cluster.backup(0).await;
    let first = file.with_extension("first");
    std::fs::copy(&file, &first).unwrap();
    for round in 0..4 {
        // The last two rounds restore a backup whose revision came from the clock.
        if round == 2 {
            file = cluster.backup(0).await;
        }
        cluster.put_everywhere("key", "lost").await;
        let seen = revision(&mut cluster, 0).await;
        cluster.restore(&file, &[0], &[]);
        cluster.restart(0).await;
        cluster.assert_everywhere("key", Some("saved")).await;
        assert!((seen + 1..EXACT_BELOW).contains(&revision(&mut cluster, 0).await));
        assert!(!has_history(&mut cluster, 0).await);
    }
    cluster.restore(&first, &[0], &["--bump-revision=0"]);
    cluster.restart(0).await;
    assert_eq!(revision(&mut cluster, 0).await, 3);
    assert!(has_history(&mut cluster, 0).await);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full tier"]
async fn restored_members_agree_and_one_with_another_bump_is_refused() {
    if !require_ours() {
        return;
    }
    let mut cluster = Cluster::start(3).await;
    cluster.put_everywhere("key", "saved").await;
    let (file, saved) = (cluster.backup(0).await, revision(&mut cluster, 0).await);
    for other_bump in [&["--bump-revision=0"][..], &["--bump-revision=2000000000", "--mark-compacted"]] {
        cluster.restore(&file, &[0, 1, 2], &[]);
        let initial = cluster.initial_cluster();
        let odd = cluster.member(2);
        std::fs::remove_dir_all(odd.data_dir()).unwrap();
        odd.restore(&file, &initial, other_bump);
        cluster.start_together(&[0, 1]).await;
        for index in [0, 1] {
            assert_eq!(revision(&mut cluster, index).await, saved + MARGIN);
        }
        let odd = cluster.member(2);
        odd.launch();
        assert!(odd.ready_or_ended().await.is_err(), "it serves: {}", odd.log());
        assert!(odd.log().contains("the same --bump-revision"), "{}", odd.log());
        cluster.put_everywhere("key", "later").await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full tier"]
async fn a_forced_start_bumps_the_revision_only_if_it_may_lack_writes() {
    if !require_ours() {
        return;
    }
    for size in [2, 3] {
        let mut cluster = Cluster::start_with(&program(), size, &[NO_RECONFIG_CHECK]).await;
        cluster.put_everywhere("key", "old").await;
        cluster.put_everywhere("key", "kept").await;
        let mut seen = revision(&mut cluster, 0).await;
        cluster.kill(0);
        if size == 3 {
            cluster.put_everywhere("key", "lost").await;
            seen = revision(&mut cluster, 1).await;
        }
        cluster.force_new(0).await;
        cluster.assert_everywhere("key", Some("kept")).await;
        let forced = revision(&mut cluster, 0).await;
        assert_eq!(has_history(&mut cluster, 0).await, size == 2);
        assert!(if size == 2 { forced == seen } else { (seen + MARGIN / 20..MARGIN / 2).contains(&forced) });

        // The bump is durable, and reaches a new member.
        cluster.kill(0);
        cluster.restart(0).await;
        let added = cluster.add(&program()).await;
        assert_eq!(revision(&mut cluster, added).await, forced);
        cluster.assert_equal_hashes().await;
    }
}
