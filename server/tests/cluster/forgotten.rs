//! Members that have forgotten what they confirmed. None of them may vote: each ends, says why, and what to do.

use crate::harness::{
    ask,
    cluster::{Cluster, copy_dir, is_ours},
    member::LIMIT,
    network::Index,
    verdict::ask_until,
};
use oxetcd_api::etcdserverpb::SnapshotRequest;
use oxetcd_datadir::{Member, Restore};
use std::{fs, path::Path, time::Duration};
use tokio::time::{Instant, sleep};

const WRITES: usize = 20;
const POLL: Duration = Duration::from_millis(50);
/// What every one of them says.
pub(crate) const WAY_OUT: &str = "has forgotten what it confirmed to the others, so it must not vote";

/// Three members, and one of them that does not lead.
async fn cluster_and_victim() -> (Cluster, Index) {
    let mut cluster = Cluster::start(3).await;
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

/// It ends by itself, with words, and the others go on.
async fn ends(cluster: &mut Cluster, victim: Index, words: &str) {
    assert!(!cluster.member(victim).end().await.success());
    let log = cluster.member(victim).log();
    assert!(log.contains(words), "{log}");
    let other = cluster.others(&[victim])[0];
    write(cluster, other, "afterwards").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_member_without_its_data_is_told_to_join_anew() {
    if !is_ours() {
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
    // The way out that it names.
    cluster.remove(victim).await;
    let program = crate::harness::cluster::program();
    cluster.add(&program).await;
    cluster.assert_equal_hashes().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_member_with_an_older_copy_of_its_data_ends() {
    if !is_ours() {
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
        // What it acknowledges itself is in its log.
        write(&mut cluster, victim, "later").await;
        cluster.kill(victim);
        fs::remove_dir_all(&data_dir).expect("removed");
        copy_dir(&old, &data_dir);
        cluster.member(victim).launch();
        let end = Instant::now() + LIMIT;
        while cluster.member(victim).is_running() && !cluster.member(victim).log().contains("ready to serve")
        {
            assert!(Instant::now() < end, "it neither serves nor ends");
            sleep(POLL).await;
        }
        if !cluster.member(victim).is_running() {
            return ends(&mut cluster, victim, WAY_OUT).await;
        }
        // A leader of a later term has no word of it, and gives it all that it lacks.
        assert!(term(&mut cluster, victim).await > before, "it serves, under the leader that counts on it");
    }
}

async fn term(cluster: &mut Cluster, index: Index) -> u64 {
    let url = cluster.member(index).url();
    ask_until(|| ask::status(&url)).await.raft_term
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_copy_beside_the_original_does_not_start() {
    if !is_ours() {
        return;
    }
    let (mut cluster, victim) = cluster_and_victim().await;
    cluster.member(victim).terminate().await;
    let copy = cluster.copy_of(victim).await;
    cluster.restart(victim).await;
    cluster.member(copy).launch();
    ends(&mut cluster, copy, "two members of one id would vote twice").await;
    assert!(cluster.member(victim).is_running(), "the original is harmed");
    cluster.assert_equal_hashes().await;
}

/// Saves a snapshot file of a member.
async fn save(url: &str, to: &Path) {
    let mut member = ask::maintenance(url).await.expect("a member that serves");
    let mut pieces = member.snapshot(SnapshotRequest {}).await.expect("a snapshot").into_inner();
    let mut bytes = Vec::new();
    while let Some(piece) = pieces.message().await.expect("all of it") {
        bytes.extend_from_slice(&piece.blob);
    }
    fs::write(to, bytes).expect("written");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_snapshot_restored_into_one_member_of_a_running_cluster_does_not_start() {
    if !is_ours() {
        return;
    }
    let (mut cluster, victim) = cluster_and_victim().await;
    write(&mut cluster, victim, "before").await;
    let url = cluster.member(victim).url();
    let members = ask_until(|| ask::members(&url, true)).await;
    let me = cluster.id(victim).await;
    let data_dir = cluster.member(victim).data_dir();
    let file = data_dir.with_file_name("snapshot.db");
    save(&url, &file).await;
    write(&mut cluster, victim, "after").await;
    cluster.member(victim).terminate().await;
    fs::remove_dir_all(&data_dir).expect("removed");
    let member = |member: oxetcd_api::etcdserverpb::Member| Member {
        id: member.id,
        name: member.name,
        peer_urls: member.peer_ur_ls,
        ..Member::default()
    };
    let restore = Restore {
        snapshot: file,
        data_dir: data_dir.clone(),
        wal_dir: data_dir.join("member/wal"),
        members: members.into_iter().map(member).collect(),
        me,
        skip_hash_check: false,
        bump_revision: 0,
        backend: None,
    };
    restore.run(&mut |_| {}).expect("restored");
    // The leader's word would end it too, once it is connected: it does not come to that.
    cluster.member(victim).launch();
    ends(&mut cluster, victim, "restore and start all of its members").await;
}
