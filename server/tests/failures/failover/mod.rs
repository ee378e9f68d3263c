//! Clients do not wait for a failed leader, or for each other.
//!
//! These tests do not measure speed. They set timeouts longer than they wait, so that a call which depends on
//! a timeout is never answered. `cargo xtask failover` measures the waits.

mod dead_leader;
mod forwarded;
mod hung_disk;
mod overlap;
mod redirected;
mod redirected_watches;
mod repeated;
mod slow_disk;
mod witness;

use crate::harness::{
    ask, cluster::Cluster, failpoints::Failpoints, member::Member, network::Index, verdict::ask_until,
};
use oxetcd_testkit::poll;
use std::time::Duration;

/// The longest election timeout that is allowed. Requests then time out after 105 s.
const NO_TIMEOUTS: &str = "--election-timeout=50000";
/// The limit of each wait, which ends before [`NO_TIMEOUTS`] does.
const PATIENCE: Duration = Duration::from_secs(40);
const POLL: Duration = Duration::from_millis(20);
/// A member logs this twice for each peer that it has dialled.
const STREAM_OPENED: &str = "established TCP streaming connection with remote peer";
/// A member logs this when both streams from a peer have ended.
const PEER_LOST: &str = "peer became inactive";
/// The failure point before each sync of the WAL.
const SYNC: &str = "walBeforeSync";

/// Starts three members, each adjusted by `prepare`, and waits until all their streams are open.
async fn start(flags: &[&str], prepare: impl Fn(&mut Member)) -> Cluster {
    let mut cluster = Cluster::planned(3).await;
    for index in cluster.indices() {
        cluster.member(index).flags.extend(flags.iter().map(|flag| (*flag).to_owned()));
        prepare(cluster.member(index));
    }
    cluster.same_initial_cluster();
    cluster.start_together(&cluster.indices()).await;
    for index in cluster.indices() {
        cluster.member(index).logs(STREAM_OPENED, 4).await;
    }
    cluster.version_is_decided().await;
    cluster.put_everywhere("started", "").await;
    cluster
}

/// As [`start`], with the control of each member's failure points.
async fn start_controlled(flags: &[&str]) -> (Cluster, [Failpoints; 3]) {
    let controls = [(); 3].map(|()| Failpoints::new());
    let cluster = start(flags, |member| {
        let control = &controls[member.index];
        member.env.push(("GOFAIL_HTTP", control.address.clone()));
    })
    .await;
    (cluster, controls)
}

/// The leader, and then the two followers.
async fn roles(cluster: &mut Cluster) -> [Index; 3] {
    let leader = cluster.leader().await;
    let followers = cluster.others(&[leader]);
    [leader, followers[0], followers[1]]
}

/// The leader's id (0 for none) and the term, as `member` knows them.
async fn leader_and_term(member: &Member) -> (u64, u64) {
    let url = member.url();
    let status = ask_until(|| ask::status(&url)).await;
    (status.leader, status.raft_term)
}

async fn until(what: &str, holds: impl AsyncFnMut() -> bool) {
    assert!(poll::until_async(PATIENCE, POLL, holds).await, "timed out waiting until {what}");
}

async fn answered<T>(call: impl Future<Output = T>) -> T {
    tokio::time::timeout(PATIENCE, call).await.expect("the call waits for a timeout")
}
