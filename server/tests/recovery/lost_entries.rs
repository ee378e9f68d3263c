//! Members that have lost acknowledged entries must not vote. Each exits, and logs the cause and the remedy.

use crate::harness::{
    ask,
    cluster::{Cluster, copy_dir, program, require_ours},
    member::LIMIT,
    network::Index,
    recovery::etcdutl,
    verdict::ask_until,
};
use oxetcd_testkit::poll;
use std::{fs, time::Duration};

const WRITES: usize = 20;
const POLL: Duration = Duration::from_millis(50);
/// The message that each such member logs.
pub(crate) const WAY_OUT: &str = "has lost acknowledged log entries, so it must not vote";

/// Three members, and one of them that does not lead.
async fn cluster_and_victim() -> (Cluster, Index) {
    let mut cluster = Cluster::start_with_short_timers(3, &[]).await;
    let leader = cluster.leader().await;
    let victim = cluster.others(&[leader])[0];
    (cluster, victim)
}

async fn write(cluster: &mut Cluster, through: Index, round: &str) {
    let url = cluster.member(through).url();
    for number in 0..WRITES {
        let key = format!("{round}/{number}");
        ask_until(|| ask::put(&url, &key, "value")).await;
    }
}

/// Asserts that `victim` exits with an error and logs `words`, and that the others still accept writes.
async fn ends(cluster: &mut Cluster, victim: Index, words: &str) {
    assert!(!cluster.member(victim).end().await.success());
    let log = cluster.member(victim).log();
    assert!(log.contains(words), "{log}");
    let other = cluster.others(&[victim])[0];
    write(cluster, other, "afterwards").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full tier"]
async fn wiped_member_exits_with_advice_to_rejoin() {
    if !require_ours() {
        return;
    }
    let (mut cluster, victim) = cluster_and_victim().await;
    let id = cluster.id(victim).await;
    cluster.kill(victim);
    fs::remove_dir_all(cluster.member(victim).data_dir()).expect("removed");
    for state in ["existing", "new"] {
        cluster.member(victim).initial.1 = state;
        cluster.member(victim).launch();
        ends(&mut cluster, victim, WAY_OUT).await;
        assert!(cluster.member(victim).log().contains(&format!("etcdctl member remove {id:x}")));
        assert!(!cluster.member(victim).data_dir().join("member/wal").exists(), "it has begun a log");
    }
    cluster.replace_as_advised(victim).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full tier"]
async fn member_with_stale_data_dir_exits() {
    if !require_ours() {
        return;
    }
    let (mut cluster, victim) = cluster_and_victim().await;
    let data_dir = cluster.member(victim).data_dir();
    let old = data_dir.with_file_name("old");
    loop {
        cluster.member(victim).terminate().await;
        let _ = fs::remove_dir_all(&old);
        copy_dir(&data_dir, &old);
        cluster.restart(victim).await;
        let before = term(&mut cluster, victim).await;
        // Write through the victim, so that its log has the entries.
        write(&mut cluster, victim, "later").await;
        cluster.kill(victim);
        fs::remove_dir_all(&data_dir).expect("removed");
        copy_dir(&old, &data_dir);
        cluster.member(victim).launch();
        let member = cluster.member(victim);
        let in_time = poll::until_async(LIMIT, POLL, async || {
            !member.is_running() || member.log().contains("ready to serve")
        })
        .await;
        assert!(in_time, "it neither serves nor ends");
        if !cluster.member(victim).is_running() {
            ends(&mut cluster, victim, WAY_OUT).await;
            return cluster.replace_as_advised(victim).await;
        }
        // A leader of a later term has no record of the victim's acknowledgements, and resends the lost
        // entries.
        assert!(term(&mut cluster, victim).await > before, "it serves, under the leader that counts on it");
    }
}

async fn term(cluster: &mut Cluster, index: Index) -> u64 {
    let url = cluster.member(index).url();
    ask_until(|| ask::status(&url)).await.raft_term
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full tier"]
async fn clone_of_running_member_does_not_start() {
    if !require_ours() {
        return;
    }
    let (mut cluster, victim) = cluster_and_victim().await;
    cluster.member(victim).terminate().await;
    let copy = cluster.copy_of(victim).await;
    cluster.restart(victim).await;
    cluster.member(copy).launch();
    ends(&mut cluster, copy, "two members with one id would vote twice").await;
    assert!(cluster.member(victim).is_running(), "the original is harmed");
    assert!(cluster.discard(copy).log().contains("run `etcdctl member add`"));
    cluster.add(&program()).await;
    cluster.assert_equal_hashes().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full tier"]
async fn a_snapshot_restored_into_one_member_of_a_running_cluster_does_not_start() {
    if !require_ours() {
        return;
    }
    let (mut cluster, victim) = cluster_and_victim().await;
    write(&mut cluster, victim, "before").await;
    let file = cluster.backup(victim).await;
    write(&mut cluster, victim, "after").await;
    let member = cluster.member(victim);
    member.terminate().await;
    fs::remove_dir_all(member.data_dir()).expect("removed");
    member.restore_as_configured(&file);
    // The start-up check stops the member before the leader's heartbeat would.
    member.launch();
    ends(&mut cluster, victim, "restore and start all of its members").await;
    let all = cluster.indices();
    cluster.restore(&file, &all, &[]);
    cluster.start_together(&all).await;
    cluster.assert_everywhere("before/0", Some("value")).await;
    cluster.assert_everywhere("after/0", None).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full tier"]
async fn a_member_restored_into_a_new_cluster_starts_beside_the_old_one() {
    let (mut cluster, restored) = cluster_and_victim().await;
    cluster.put_everywhere("key", "value").await;
    let file = cluster.backup(restored).await;
    cluster.restore(&file, &[restored], &[]);
    cluster.restart(restored).await;
    cluster.assert_everywhere("key", Some("value")).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full tier"]
async fn the_advice_to_a_wiped_majority_recovers_the_cluster() {
    if !require_ours() {
        return;
    }
    let (mut cluster, survivor) = cluster_and_victim().await;
    cluster.put_everywhere("key", "value").await;
    let wiped = cluster.others(&[survivor]);
    for index in &wiped {
        cluster.kill(*index);
    }
    let member = cluster.member(wiped[0]);
    fs::remove_dir_all(member.data_dir()).expect("removed");
    member.initial.1 = "existing";
    member.launch();
    assert!(!member.end().await.success());
    let log = member.log();
    assert!(log.contains("`etcdutl recover --dry-run`") && log.contains("--force-new-cluster"), "{log}");
    cluster.member(survivor).terminate().await;
    etcdutl(&program(), &["recover", "--dry-run"], &cluster.member(survivor).data_dir());
    cluster.force_new(survivor).await;
    cluster.add(&program()).await;
    cluster.assert_everywhere("key", Some("value")).await;
}
