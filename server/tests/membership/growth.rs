//! Clusters that grow and shrink under load, learners, and members that are replaced.

use crate::harness::{
    ask,
    cluster::{Cluster, LONG_ELECTION_TIMEOUT, program},
    network::Fault,
};
use oxetcd_api::etcdserverpb::{MemberAddRequest, MemberRemoveRequest};

const CALLS: u64 = 50;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full tier"]
async fn cluster_grows_to_five_and_shrinks_to_three() {
    let mut cluster = Cluster::start_with_short_timers(1, &[]).await;
    let mut load = cluster.load();
    load.more(CALLS).await;
    for _ in 0..4 {
        cluster.add(&program()).await;
        load.more(CALLS).await;
    }
    // A follower first, then the leader.
    let leader = cluster.leader().await;
    let follower = cluster.others(&[leader])[0];
    cluster.remove(follower).await;
    load.more(CALLS).await;
    let leader = cluster.leader().await;
    cluster.remove(leader).await;
    load.more(CALLS).await;
    assert_eq!(cluster.indices().len(), 3);
    cluster.verify(load).await;
}

/// A sole leader needs no quorum check before a read; once it has peers, it does.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full tier"]
async fn a_leader_that_was_alone_asks_the_others_before_it_answers_a_read() {
    let mut cluster = Cluster::start_with_short_timers(1, &[LONG_ELECTION_TIMEOUT]).await;
    let founder = cluster.leader().await;
    let url = cluster.member(founder).url();
    // As the sole voter, the founder serves reads without a quorum check.
    ask::put(&url, "key", "old").await.expect("a lone member writes");
    ask::get(&url, "key").await.expect("a lone member reads");
    for _ in 0..2 {
        cluster.add(&program()).await;
    }
    cluster.isolate(founder, Fault::Silent);
    // The isolated founder cannot see later writes, so it must not serve this read.
    let answer = ask::get(&url, "key").await;
    assert!(answer.is_err(), "a linearizable read was answered without the others: {answer:?}");
    let others = cluster.others(&[founder]);
    let leader = cluster.leader_among(&others).await;
    let url = cluster.member(leader).url();
    ask::put(&url, "key", "new").await.expect("the majority writes");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full tier"]
async fn a_dead_member_is_replaced_by_a_new_one() {
    let mut cluster = Cluster::start_with_short_timers(3, &[]).await;
    let mut load = cluster.load();
    load.more(CALLS).await;
    for _ in 0..2 {
        let leader = cluster.leader().await;
        cluster.kill(leader);
        load.more(CALLS).await;
        let removed = cluster.remove(leader).await;
        cluster.add(&program()).await;
        // The member was down during its removal, and learns of it on restart.
        removed.comes_back_and_is_told().await;
        load.more(CALLS).await;
    }
    cluster.verify(load).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full tier"]
async fn a_learner_catches_up_and_gets_a_vote() {
    let mut cluster = Cluster::start_with_short_timers(3, &[]).await;
    let mut load = cluster.load();
    load.more(CALLS).await;
    let learner = cluster.add_learner(&program()).await;
    load.more(CALLS).await;
    cluster.promote(learner).await;
    load.more(CALLS).await;
    // The quorum is now three of four, so it needs the promoted member once a follower is killed.
    let leader = cluster.leader().await;
    let follower = cluster.others(&[leader, learner])[0];
    cluster.kill(follower);
    load.more(CALLS).await;
    cluster.restart(follower).await;
    cluster.move_leader(learner).await;
    load.more(CALLS).await;
    cluster.verify(load).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full tier"]
async fn changes_that_would_cost_the_quorum_are_refused() {
    let mut cluster = Cluster::start(3).await;
    let id = cluster.id(0).await;
    cluster.put_everywhere("key", "value").await;
    cluster.kill(2);
    // The new process has never been connected to the dead member, so it needs no time to notice the death.
    cluster.kill(0);
    cluster.restart(0).await;
    let mut members = ask::cluster(&cluster.member(0).url()).await.unwrap();
    let peer_ur_ls = vec![format!("http://{}", oxetcd_testkit::free_address())];
    let refusal = members.member_add(MemberAddRequest { peer_ur_ls, is_learner: false }).await.unwrap_err();
    assert_eq!(refusal.message(), "etcdserver: unhealthy cluster");
    let refusal = members.member_remove(MemberRemoveRequest { id }).await.unwrap_err();
    assert_eq!(refusal.message(), "etcdserver: unhealthy cluster");
}
