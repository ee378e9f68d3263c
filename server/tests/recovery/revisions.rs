//! No client sees a revision twice, after a restore or a forced start.

use crate::harness::{
    ask,
    cluster::{Cluster, copy_dir, program, require_ours},
    network::Index,
    recovery::{BUMP, NO_RECONFIG_CHECK},
    verdict::ask_until,
};

/// APISIX's JSON library rounds numbers from here on.
const EXACT_BELOW: i64 = 100_000_000_000_000;

pub(super) async fn revision(cluster: &mut Cluster, index: Index) -> i64 {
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
    for round in 0..5 {
        // Two rounds restore a backup whose revision came from the clock, and the last one goes back before it.
        match round {
            2 => file = cluster.backup(0).await,
            4 => file.clone_from(&first),
            _ => {}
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
async fn each_restore_of_three_members_continues_above_the_last() {
    if !require_ours() {
        return;
    }
    let mut cluster = Cluster::start(3).await;
    cluster.put_everywhere("key", "saved").await;
    let mut file = cluster.backup(0).await;
    for round in 0..4 {
        if round == 2 {
            file = cluster.backup(0).await;
        }
        cluster.put_everywhere("key", "lost").await;
        let seen = revision(&mut cluster, 0).await;
        cluster.restore(&file, &[0, 1, 2], &[]);
        // A member that waits for a majority can be killed at any time.
        cluster.member(0).launch();
        cluster.member(0).logs("waiting for a majority of the restored members", 1).await;
        cluster.kill(0);
        cluster.start_together(if round == 0 { &[0, 1, 2] } else { &[0, 1] }).await;
        let restored = revision(&mut cluster, 0).await;
        assert!((seen + 1..EXACT_BELOW).contains(&restored), "{restored} after {seen}");
        if round > 0 {
            cluster.restart(2).await;
        }
        cluster.assert_everywhere("key", Some("saved")).await;
        assert_eq!(revision(&mut cluster, 2).await, restored);
        assert!(!has_history(&mut cluster, 2).await);
        cluster.put_everywhere("other", "new").await;
        cluster.assert_equal_hashes().await;
    }
    let last = revision(&mut cluster, 0).await;
    cluster.crash_and_restart_all().await;
    assert_eq!(revision(&mut cluster, 1).await, last);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full tier"]
async fn a_restored_member_waits_for_nobody_after_an_interrupted_forced_start() {
    if !require_ours() {
        return;
    }
    let mut cluster = Cluster::start(2).await;
    cluster.put_everywhere("key", "saved").await;
    let file = cluster.backup(0).await;
    cluster.restore(&file, &[0, 1], &[]);

    // The missing key ends the startup after the bump, and before the first election.
    let member = cluster.member(0);
    let usual_flags = member.flags.len();
    member.flags.push("--force-new-cluster".to_owned());
    member.flags.push("--auth-token=jwt,priv-key=/missing,sign-method=HS256".to_owned());
    member.launch();
    assert!(!member.end().await.success());
    assert!(member.log().contains("bumped the revision"), "{}", member.log());

    member.flags.truncate(usual_flags);
    cluster.restart(0).await;
    cluster.assert_everywhere("key", Some("saved")).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full tier"]
async fn a_member_that_is_forced_before_its_restore_is_complete_stays_behind_the_clock() {
    if !require_ours() {
        return;
    }
    let mut cluster = Cluster::start(3).await;
    cluster.put_everywhere("key", "saved").await;
    let file = cluster.backup(0).await;
    cluster.restore(&file, &[0, 1, 2], &[]);
    cluster.start_together(&[0, 1, 2]).await;
    // This backup's revision came from the clock, so the provisional one after it is a day ahead.
    let saved = revision(&mut cluster, 0).await;
    let file = cluster.backup(0).await;
    cluster.restore(&file, &[0, 1, 2], &[]);
    cluster.force_new(0).await;
    cluster.assert_everywhere("key", Some("saved")).await;
    let forced = revision(&mut cluster, 0).await;
    assert!((saved + 1..saved + 1_000_000_000).contains(&forced), "{forced} after {saved}");
    cluster.kill(0);
    cluster.restart(0).await;
    assert_eq!(revision(&mut cluster, 0).await, forced);
}

/// Restores all members with `options`, except that the last one gets `odd_options`, and starts the others.
pub(super) async fn restore_with_odd_member(cluster: &mut Cluster, options: &[&str], odd_options: &[&str]) {
    cluster.put_everywhere("key", "saved").await;
    let file = cluster.backup(0).await;
    cluster.restore(&file, &[0, 1, 2], options);
    let initial = cluster.initial_cluster();
    let odd = cluster.member(2);
    std::fs::remove_dir_all(odd.data_dir()).unwrap();
    odd.restore(&file, &initial, odd_options);
    cluster.start_together(&[0, 1]).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full tier"]
async fn a_member_with_another_bump_gets_the_agreed_data_or_is_refused() {
    if !require_ours() {
        return;
    }
    let mut cluster = Cluster::start(3).await;
    restore_with_odd_member(&mut cluster, &[], &["--bump-revision=0"]).await;
    cluster.restart(2).await;
    assert_eq!(revision(&mut cluster, 2).await, revision(&mut cluster, 0).await);

    // An explicit bump is exact, so the members cannot replace it.
    for odd_options in [&["--bump-revision=0"][..], &[]] {
        let saved = revision(&mut cluster, 0).await + 1;
        restore_with_odd_member(&mut cluster, &BUMP, odd_options).await;
        assert_eq!(revision(&mut cluster, 1).await, saved + 1_000_000);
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
        assert!(if size == 2 {
            forced == seen
        } else {
            (seen + 1_000_000_000..EXACT_BELOW).contains(&forced)
        });

        // The bump is durable, and reaches a new member.
        cluster.kill(0);
        cluster.restart(0).await;
        let added = cluster.add(&program()).await;
        assert_eq!(revision(&mut cluster, added).await, forced);
        cluster.assert_equal_hashes().await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full tier"]
async fn a_forced_start_that_overrules_a_refusal_bumps_the_revision() {
    if !require_ours() {
        return;
    }
    // The leader must outlast the other voter's restarts, because only it remembers what that voter acknowledged.
    let mut cluster = Cluster::start_with(&program(), 2, &["--election-timeout=50000"]).await;
    cluster.put_everywhere("key", "kept").await;
    let leader = cluster.leader().await;
    let victim = cluster.others(&[leader])[0];
    let data_dir = cluster.member(victim).data_dir();
    let old = data_dir.with_file_name("old");
    cluster.kill(victim);
    copy_dir(&data_dir, &old);
    cluster.restart(victim).await;
    cluster.put_everywhere("key", "lost").await;
    let seen = revision(&mut cluster, leader).await;

    cluster.kill(victim);
    std::fs::remove_dir_all(&data_dir).unwrap();
    std::fs::rename(&old, &data_dir).unwrap();
    cluster.member(victim).launch();
    assert!(!cluster.member(victim).end().await.success());
    cluster.force_new(victim).await;
    cluster.assert_everywhere("key", Some("kept")).await;
    assert!((seen + 1..EXACT_BELOW).contains(&revision(&mut cluster, victim).await));
}
