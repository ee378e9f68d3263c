//! Rules of the member that must hold whichever log it has. Each check runs on raft and on PostgreSQL.

use crate::harness::{
    ask::{self, ANSWER_LIMIT},
    cluster::{Cluster, LONG_ELECTION_TIMEOUT, require_ours},
    failpoints::Failpoints,
    network::Index,
    verdict::ask_until,
};
use oxetcd_api::etcdserverpb::{LeaseGrantRequest, LeaseRevokeRequest};
use oxetcd_grpc::etcdserverpb::lease_client::LeaseClient;
use std::{any::Any, time::Duration};
use tokio::time::timeout;
use tonic::Status;

/// A cluster, with the control of each member's failure points.
struct Controlled {
    cluster: Cluster,
    controls: Vec<Failpoints>,
    /// The external database and the route to it, if there is one.
    _database: Box<dyn Any>,
}

/// Starts a cluster on raft. Its members get `limits` as `OXETCD_LIMITS`.
async fn on_raft(size: usize, flags: &[&str], limits: Option<&str>) -> Option<Controlled> {
    require_ours().then_some(())?;
    let mut cluster = Cluster::planned(size).await;
    if let Some(limits) = limits {
        cluster.set_env("OXETCD_LIMITS", limits);
    }
    let controls: Vec<_> = (0..size).map(|_| Failpoints::new()).collect();
    for (index, control) in controls.iter().enumerate() {
        cluster.member(index).flags.extend(flags.iter().map(|flag| (*flag).to_owned()));
        cluster.member(index).env.push(("GOFAIL_HTTP", control.address.clone()));
    }
    cluster.launch_all().await;
    cluster.version_is_decided().await;
    Some(Controlled { cluster, controls, _database: Box::new(()) })
}

#[cfg(feature = "postgres")]
async fn on_postgres(size: usize, flags: &[&str]) -> Option<Controlled> {
    let database = crate::postgres::members::any_database()?;
    let (mut cluster, route) = Cluster::planned_on(&database.url(), flags).await;
    let controls: Vec<_> = (0..size).map(|_| Failpoints::new()).collect();
    for control in &controls {
        cluster.set_env("GOFAIL_HTTP", &control.address);
        cluster.start_empty_members(1).await;
    }
    cluster.version_is_decided().await;
    Some(Controlled { cluster, controls, _database: Box::new((route, database)) })
}

#[cfg(not(feature = "postgres"))]
async fn on_postgres(_: usize, _: &[&str]) -> Option<Controlled> {
    None
}

const APPLY: &str = "beforeApplyOneEntryNormal";
const TTL_S: i64 = 600;
const KEPT: i64 = 1;
const REVOKED: i64 = 2;
/// How long a renewal that must wait is given to show that it does not.
const WRONG_ANSWER_LIMIT: Duration = Duration::from_millis(500);

async fn renew(url: &str, id: i64) -> Result<i64, Status> {
    ask::renew(ask::connect(url).await?, id).await
}

async fn revoke(url: String, id: i64) -> Result<(), Status> {
    let mut leases = LeaseClient::new(ask::connect(&url).await?);
    ask::within(ANSWER_LIMIT, leases.lease_revoke(LeaseRevokeRequest { id })).await.map(drop)
}

/// Grants both leases. Returns the leader, its URL and a follower's.
async fn with_leases(cluster: &mut Cluster) -> (Index, String, String) {
    let leader = cluster.leader().await;
    let [url, other] = [leader, cluster.others(&[leader])[0]].map(|index| cluster.member(index).url());
    let mut leases = LeaseClient::new(ask::connect(&url).await.unwrap());
    for id in [KEPT, REVOKED] {
        leases.lease_grant(LeaseGrantRequest { id, ttl: TTL_S }).await.unwrap();
        assert_eq!(ask_until(|| renew(&url, id)).await, TTL_S);
    }
    (leader, url, other)
}

/// While the leader at `url` is stopped at `point`, it renews only the lease that is kept.
async fn assert_only_kept_lease_is_renewed(url: &str, control: &Failpoints, point: &str) {
    assert_eq!(ask_until(|| renew(url, KEPT)).await, TTL_S);
    let early = timeout(WRONG_ANSWER_LIMIT, renew(url, REVOKED)).await;
    assert!(!matches!(early, Ok(Ok(1..))), "{early:?}");
    control.resume(point);
}

async fn check_revoked_lease(mut started: Option<Controlled>) {
    let Some(Controlled { cluster, controls, .. }) = &mut started else { return };
    let (leader, url, follower) = with_leases(cluster).await;
    controls[leader].pause(APPLY);
    revoke(follower, REVOKED).await.unwrap();
    assert_only_kept_lease_is_renewed(&url, &controls[leader], APPLY).await;
    assert_eq!(ask_until(|| renew(&url, REVOKED)).await, 0);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full tier"]
async fn a_stalled_leader_renews_no_revoked_lease_on_raft() {
    check_revoked_lease(on_raft(3, &[LONG_ELECTION_TIMEOUT], None).await).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full tier"]
async fn a_stalled_leader_renews_no_revoked_lease_on_postgres() {
    check_revoked_lease(on_postgres(2, &[LONG_ELECTION_TIMEOUT]).await).await;
}

/// The raft loop tells the followers of a commit before its own apply loop, and can block in between.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full tier"]
async fn a_revocation_holds_renewals_back_from_its_append_on() {
    const SYNC: &str = "walBeforeSync";
    let mut started = on_raft(3, &["--election-timeout=50000"], None).await;
    let Some(Controlled { cluster, controls, .. }) = &mut started else { return };
    let (leader, url, follower) = with_leases(cluster).await;
    controls[leader].pause(SYNC);
    let _revoking = tokio::spawn(revoke(follower, REVOKED));
    controls[leader].reached(SYNC).await;
    assert_only_kept_lease_is_renewed(&url, &controls[leader], SYNC).await;
}

const COMMIT: &str = "beforeCommit";

/// Makes the leader's database hang, and expects a warning that has `location`. Returns that member.
async fn check_hung_database(Controlled { cluster, controls, .. }: &mut Controlled, location: &str) -> Index {
    let leader = cluster.leader().await;
    let url = cluster.member(leader).url();
    controls[leader].pause(COMMIT);
    // The response may wait for the commit.
    tokio::spawn(async move { ask::put(&url, "key", "").await });
    cluster.member(leader).logs("a commit to the database has not finished", 1).await;
    let log = cluster.member(leader).log();
    assert!(log.lines().any(|line| line.contains("has not finished") && line.contains(location)), "{log}");
    leader
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full tier"]
async fn a_leader_whose_database_hangs_names_it_and_hands_over_on_raft() {
    let Some(mut started) = on_raft(3, &[], Some("write_buffer_bytes=1024")).await else { return };
    let hung = check_hung_database(&mut started, "member/snap").await;
    let Controlled { cluster, controls, .. } = &mut started;
    let url = cluster.member(cluster.others(&[hung])[0]).url();
    let hung_url = cluster.member(hung).url();
    let id = ask_until(|| ask::status(&hung_url)).await.header.unwrap().member_id;
    ask_until(|| async {
        ask::put(&url, "key", &"v".repeat(4096)).await?;
        let is_replaced = ![0, id].contains(&ask::status(&url).await?.leader);
        is_replaced.then_some(()).ok_or(Status::unknown("it still leads"))
    })
    .await;
    controls[hung].resume(COMMIT);
    cluster.member(hung).logs("the commit to the database has finished", 1).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full tier"]
async fn a_member_whose_database_hangs_names_it_on_postgres() {
    let Some(mut started) = on_postgres(1, &[]).await else { return };
    check_hung_database(&mut started, "--datastore-endpoint").await;
}
