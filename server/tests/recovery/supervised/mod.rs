//! Members under a supervisor, which starts again whatever exits: a restart alone never turns a refusal into
//! service, and a member that is refused keeps its data.

mod disks;
mod fading_evidence;
mod force_flag;
mod interrupted_force;
mod old_members;
mod ways_out;

use crate::harness::{
    ask::{self, ANSWER_LIMIT, connect, within},
    cluster::{Cluster, program},
    network::Index,
    recovery::NO_RECONFIG_CHECK,
    verdict::ask_until,
};
use oxetcd_api::etcdserverpb::DeleteRangeRequest;
use oxetcd_grpc::etcdserverpb::kv_client::KvClient;
use oxetcd_testkit::READY;

/// A member that misses one [`churn`] is sent a snapshot.
const FLAGS: [&str; 3] = ["--snapshot-count=10", "--snapshot-catchup-entries=2", NO_RECONFIG_CHECK];
const DIVERGED: &str = "found data inconsistency with peers";
/// Makes a sole voter listen for long enough on a busy machine.
const SLOW_HEARTBEAT: [&str; 2] = ["--heartbeat-interval=600", "--election-timeout=3000"];

/// Three members, of which the first lists only itself in `--initial-cluster`, as under kubeadm.
async fn grown(flags: &[&str]) -> Cluster {
    let mut cluster = Cluster::start_with(&program(), 1, flags).await;
    grow(&mut cluster).await;
    cluster.member(0).flags.extend(SLOW_HEARTBEAT.map(str::to_owned));
    cluster
}

/// Adds two voters.
async fn grow(cluster: &mut Cluster) {
    for _ in 0..2 {
        let learner = cluster.add_learner(&program()).await;
        cluster.promote(learner).await;
    }
}

/// Starts a member that must exit without having served, and log `words`.
async fn assert_refused(cluster: &mut Cluster, index: Index, words: &str) {
    let member = cluster.member(index);
    member.launch();
    let outcome = member.ready_or_ended().await;
    let log = member.log();
    assert!(outcome.is_err_and(|status| !status.success()) && !log.contains(READY), "it has served: {log}");
    assert!(log.contains(words), "{log}");
}

/// Makes the `pair` write, delete all keys, compact, write the key `last`, and change its leader.
async fn churn(cluster: &mut Cluster, pair: [Index; 2]) {
    let url = cluster.member(pair[0]).url();
    for _ in 0..30 {
        ask_until(|| ask::put(&url, "churn", "value")).await;
    }
    let all = DeleteRangeRequest { key: "\0".into(), range_end: "\0".into(), ..Default::default() };
    ask_until(|| async {
        within(ANSWER_LIMIT, KvClient::new(connect(&url).await?).delete_range(all.clone())).await
    })
    .await;
    ask_until(|| ask::compact(&url)).await;
    ask_until(|| ask::put(&url, "last", "value")).await;
    let leader = cluster.leader_among(&pair).await;
    cluster.move_leader(if leader == pair[0] { pair[1] } else { pair[0] }).await;
}
