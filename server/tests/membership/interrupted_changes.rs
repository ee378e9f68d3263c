//! Crashes and torn writes around changes of members.

use crate::harness::{
    ask,
    cluster::{Cluster, program},
    member::Member,
    verdict::ask_until,
};
use oxetcd_api::etcdserverpb::MemberRemoveRequest;
use oxetcd_consensus::{
    OsDisk, Wal, WalOptions,
    raftpb::{Entry, HardState},
    wal::Replay,
};
use std::{
    fs,
    sync::Arc,
    time::{Duration, Instant},
};

/// Keeps the engine from storing a change before the kill.
const RARE_COMMITS: &str = "--backend-batch-interval=1h";

fn read_log(member: &Member) -> Replay {
    Wal::read_newest(&OsDisk, &member.data_dir().join("member/wal")).expect("the log can be read")
}

/// Leaves a stopped member only a log with these entries, as a write that was torn before its hard state
/// does.
fn replace_files(member: &Member, entries: &[Entry], hard_state: Option<&HardState>) {
    let metadata = read_log(member).metadata;
    fs::remove_dir_all(member.data_dir().join("member")).expect("removed");
    let dir = member.data_dir().join("member/wal");
    let mut wal = Wal::create(Arc::new(OsDisk), &dir, &metadata, WalOptions::default()).expect("created");
    wal.append(entries, hard_state, true).expect("appended");
    wal.close().expect("closed");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full tier"]
async fn the_survivor_of_two_remembers_a_confirmed_removal() {
    let mut cluster = Cluster::start_steady(2, &[RARE_COMMITS, "--strict-reconfig-check=false"]).await;
    cluster.version_is_decided().await;
    let survivor = cluster.leader().await;
    let removed = cluster.others(&[survivor])[0];
    let id = cluster.id(removed).await;
    let url = cluster.member(survivor).url();
    ask::cluster(&url).await.unwrap().member_remove(MemberRemoveRequest { id }).await.unwrap();
    cluster.kill(survivor);
    cluster.discard(removed);
    cluster.member(survivor).launch();
    ask_until(|| ask::put(&url, "key", "value")).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full tier"]
async fn a_torn_catch_up_starts_with_all_changes_but_the_last() {
    let mut cluster = Cluster::start_with_short_timers(1, &["--strict-reconfig-check=false"]).await;
    let added = cluster.add(&program()).await;
    cluster.register(&program(), true).await;
    cluster.kill(added);
    cluster.kill(0);
    // With only the bootstrap committed, this member would be the sole voter.
    let log = read_log(cluster.member(0));
    replace_files(cluster.member(0), &log.entries, Some(&HardState { commit: Some(1), ..log.hard_state }));
    cluster.member(0).launch();
    cluster.member(0).logs("starting a new election", 1).await;
    cluster.kill(0);
    let restarted = read_log(cluster.member(0));
    assert_eq!(restarted.hard_state.term(), log.hard_state.term(), "it has elected itself");
    assert!(restarted.hard_state.commit() > 1);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full tier"]
async fn a_founder_repeats_a_torn_first_write() {
    let mut cluster = Cluster::start_with_short_timers(1, &[]).await;
    cluster.kill(0);
    let log = read_log(cluster.member(0));
    replace_files(cluster.member(0), &log.entries[..1], None);
    cluster.member(0).launch();
    let url = cluster.member(0).url();
    ask_until(|| ask::put(&url, "key", "value")).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full tier"]
async fn a_removed_leader_that_restarts_outlasts_the_last_voters_election_timeout() {
    let mut cluster = Cluster::start_steady(2, &["--strict-reconfig-check=false"]).await;
    let leader = cluster.leader().await;
    let survivor = cluster.others(&[leader])[0];
    // Only for its next start.
    cluster.member(leader).flags.push("--election-timeout=1000".into());
    let removed = cluster.remove(leader).await;
    cluster.kill(survivor);
    let started = Instant::now();
    removed.comes_back_and_is_told().await;
    assert!(started.elapsed() >= Duration::from_secs(3), "{:?}", started.elapsed());
}
