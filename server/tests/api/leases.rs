//! Leases in a cluster: renewed through any member, expired only by the current leader.

use crate::harness::{
    ask::{ANSWER_LIMIT, connect, get, status, within},
    cluster::Cluster,
};
use oxetcd_api::etcdserverpb::{
    LeaseGrantRequest, LeaseKeepAliveRequest, LeaseKeepAliveResponse, LeaseLeasesRequest, LeaseRevokeRequest,
    LeaseTimeToLiveRequest, MemberRemoveRequest, PutRequest,
};
use oxetcd_grpc::etcdserverpb::{
    cluster_client::ClusterClient, kv_client::KvClient, lease_client::LeaseClient,
};
use oxetcd_testkit::poll;
use std::time::Duration;
use tokio::{sync::mpsc, time::Instant};
use tokio_stream::wrappers::ReceiverStream;
use tonic::Streaming;

const ID: i64 = 7;
/// As long as one call may take, so that a slow response does not cost the lease.
const TTL_S: i64 = ANSWER_LIMIT.as_secs().cast_signed();
const TTL: Duration = Duration::from_secs(TTL_S as u64);
const KEY: &str = "leased";
/// Pause between two renewals, and between two polls.
const PAUSE: Duration = Duration::from_millis(100);
const LIMIT: Duration = Duration::from_secs(60);

/// A client that keeps the lease alive over one stream to one member.
struct Renewals {
    requests: mpsc::Sender<LeaseKeepAliveRequest>,
    answers: Streaming<LeaseKeepAliveResponse>,
}

impl Renewals {
    /// Grants the lease, attaches a key, and opens the stream.
    async fn of_new_lease(url: &str) -> Renewals {
        let channel = connect(url).await.expect("a member that serves");
        let mut leases = LeaseClient::new(channel.clone());
        let grant = LeaseGrantRequest { ttl: TTL_S, id: ID };
        within(ANSWER_LIMIT, leases.lease_grant(grant)).await.expect("granted");
        let put = PutRequest { key: KEY.into(), lease: ID, ..Default::default() };
        within(ANSWER_LIMIT, KvClient::new(channel).put(put)).await.expect("written");
        let (requests, sent) = mpsc::channel(1);
        // Queue a request first: the response headers may wait for the first message.
        requests.send(LeaseKeepAliveRequest { id: ID }).await.expect("open");
        let answers = within(ANSWER_LIMIT, leases.lease_keep_alive(ReceiverStream::new(sent))).await;
        let mut renewals = Renewals { requests, answers: answers.expect("a stream") };
        renewals.renewed().await;
        renewals
    }

    async fn renewed(&mut self) {
        let answer = tokio::time::timeout(ANSWER_LIMIT, self.answers.message()).await;
        let answer = answer.expect("in time").expect("no error").expect("no end");
        assert_eq!((answer.id, answer.ttl), (ID, TTL_S));
    }

    /// Renews the lease again and again for some time.
    async fn go_on(&mut self, time: Duration) {
        let end = Instant::now() + time;
        while Instant::now() < end {
            self.requests.send(LeaseKeepAliveRequest { id: ID }).await.expect("open");
            self.renewed().await;
            tokio::time::sleep(PAUSE).await;
        }
    }
}

async fn is_there(url: &str) -> bool {
    get(url, KEY).await.expect("a member that answers").count == 1
}

/// The lease's remaining and granted TTL, according to the member at `url`.
async fn left(url: &str) -> (i64, i64) {
    let mut leases = LeaseClient::new(connect(url).await.expect("a member that serves"));
    let request = LeaseTimeToLiveRequest { id: ID, keys: true };
    let answer = within(ANSWER_LIMIT, leases.lease_time_to_live(request)).await.expect("an answer");
    assert!(answer.ttl < 0 || answer.keys == [KEY.as_bytes()], "{answer:?}");
    (answer.ttl, answer.granted_ttl)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full tier"]
async fn a_lease_is_kept_alive_through_a_follower_while_leaders_change() {
    let mut cluster = Cluster::start(3).await;
    let leader = cluster.leader().await;
    let follower = cluster.others(&[leader])[0];
    let url = cluster.member(follower).url();
    let mut renewals = Renewals::of_new_lease(&url).await;
    renewals.go_on(TTL + PAUSE).await;
    cluster.kill(leader);
    renewals.go_on(2 * TTL).await;
    assert!(is_there(&url).await);
    for url in cluster.running_urls() {
        let (left_s, granted_s) = left(&url).await;
        assert!((0..=TTL_S).contains(&left_s) && granted_s == TTL_S, "{left_s} of {granted_s} s at {url}");
    }
    let has_expired = poll::until_async(LIMIT, PAUSE, async || !is_there(&url).await).await;
    assert!(has_expired, "a lease that nobody renews does not end");
    for url in cluster.running_urls() {
        assert_eq!(left(&url).await, (-1, 0), "at {url}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full tier"]
async fn paused_ex_leader_expires_no_live_lease() {
    let mut cluster = Cluster::start(3).await;
    let leader = cluster.leader().await;
    let others = cluster.others(&[leader]);
    let url = cluster.member(others[0]).url();
    let mut renewals = Renewals::of_new_lease(&url).await;
    cluster.member(leader).pause();
    cluster.leader_among(&others).await;
    // By the paused leader's clock, the lease has long expired when that leader resumes.
    renewals.go_on(2 * TTL).await;
    cluster.member(leader).resume();
    renewals.go_on(TTL).await;
    assert!(is_there(&url).await);
    let woken = cluster.member(leader).url();
    assert!(is_there(&woken).await);
    assert_eq!(left(&woken).await.1, TTL_S);
}

/// Leases that are revoked while the old leader is paused.
const ENDED: std::ops::Range<i64> = 100..150;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full tier"]
async fn paused_ex_leader_renews_no_revoked_lease() {
    let mut cluster = Cluster::start_steady(3, &[]).await;
    let leader = cluster.leader().await;
    let others = cluster.others(&[leader]);
    let leases =
        LeaseClient::new(connect(&cluster.member(leader).url()).await.expect("a member that serves"));
    for id in ENDED {
        let grant = LeaseGrantRequest { ttl: 600, id };
        within(ANSWER_LIMIT, leases.clone().lease_grant(grant)).await.expect("granted");
    }
    cluster.member(leader).pause();
    let next = cluster.leader_among(&others).await;
    let successor =
        LeaseClient::new(connect(&cluster.member(next).url()).await.expect("a member that serves"));
    for id in ENDED {
        within(ANSWER_LIMIT, successor.clone().lease_revoke(LeaseRevokeRequest { id })).await.expect("ended");
    }
    // These requests race with the successor's messages when the old leader resumes.
    let asked: Vec<_> = ENDED
        .map(|id| {
            let mut told = leases.clone();
            let mut renewed = leases.clone();
            tokio::spawn(async move {
                let left = told.lease_time_to_live(LeaseTimeToLiveRequest { id, keys: false }).await;
                let requests = tokio_stream::iter([LeaseKeepAliveRequest { id }]);
                let answers = renewed.lease_keep_alive(requests).await;
                let renewed = answers.expect("a stream").into_inner().message().await;
                (
                    left.expect("an answer").into_inner().ttl,
                    renewed.expect("no error").expect("an answer").ttl,
                )
            })
        })
        .collect();
    tokio::task::yield_now().await;
    cluster.member(leader).resume();
    for asked in asked {
        let answers = tokio::time::timeout(LIMIT, asked).await.expect("in time").expect("no panic");
        assert_eq!(answers, (-1, 0), "what is left, and what a renewal gives");
    }
}

/// Short leases whose ids are granted again at the moment of expiry.
const REUSED: std::ops::Range<i64> = 1000..1400;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full tier"]
async fn regranted_lease_id_ignores_old_expiry() {
    let mut cluster = Cluster::start(1).await;
    let leader = cluster.leader().await;
    let url = cluster.member(leader).url();
    let leases = LeaseClient::new(connect(&url).await.expect("a member that serves"));
    let reused: Vec<_> = REUSED
        .map(|id| {
            let mut leases = leases.clone();
            tokio::spawn(async move {
                let short = leases.lease_grant(LeaseGrantRequest { ttl: 2, id }).await.expect("granted");
                let end = Instant::now() + Duration::from_secs(short.into_inner().ttl.unsigned_abs());
                // Wake between 30 ms before and 10 ms after the lease expires.
                let early = Duration::from_millis(id.unsigned_abs() % 40);
                tokio::time::sleep_until(end + Duration::from_millis(10) - early).await;
                // The lease may have expired already.
                let _ = leases.lease_revoke(LeaseRevokeRequest { id }).await;
                leases.lease_grant(LeaseGrantRequest { ttl: 600, id }).await.expect("granted again");
            })
        })
        .collect();
    for task in reused {
        tokio::time::timeout(LIMIT, task).await.expect("in time").expect("no panic");
    }
    // This grant is applied after all revocations in flight.
    let last = LeaseGrantRequest { ttl: 600, id: REUSED.end };
    within(ANSWER_LIMIT, leases.clone().lease_grant(last)).await.expect("granted");
    let list =
        within(ANSWER_LIMIT, leases.clone().lease_leases(LeaseLeasesRequest {})).await.expect("a list");
    assert_eq!(list.leases.len(), REUSED.count() + 1, "some have ended that live for 600 s");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full tier"]
async fn a_removed_leader_renews_nothing() {
    let began = Instant::now();
    let mut cluster = Cluster::start_steady(3, &[]).await;
    let leader = cluster.leader().await;
    let url = cluster.member(leader).url();
    let channel = connect(&url).await.expect("a member that serves");
    let mut leases = LeaseClient::new(channel.clone());
    within(ANSWER_LIMIT, leases.lease_grant(LeaseGrantRequest { ttl: 600, id: ID })).await.expect("granted");
    let id = status(&url).await.expect("a member that answers").header.expect("a header").member_id;
    let mut members = ClusterClient::new(channel);
    // Refused until the others have been connected for a while.
    let remove = async || members.member_remove(MemberRemoveRequest { id }).await;
    poll::retry_async(LIMIT, PAUSE, remove).await.expect("it is not removed");
    assert!(began.elapsed() > Duration::from_secs(5), "removed before its peers counted as healthy");
    let requests = tokio_stream::iter([LeaseKeepAliveRequest { id: ID }]);
    let renewed = match tokio::time::timeout(ANSWER_LIMIT, leases.lease_keep_alive(requests)).await {
        Ok(Ok(answers)) => answers.into_inner().message().await.ok().flatten(),
        _ => None,
    };
    assert_eq!(renewed, None, "its successor will not hear of that");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full tier"]
async fn a_leader_that_stops_last_does_not_wait_until_its_checkpoints_time_out() {
    let mut cluster = Cluster::start_steady(3, &[]).await;
    let leader = cluster.leader().await;
    let url = cluster.member(leader).url();
    let mut leases = LeaseClient::new(connect(&url).await.expect("a member that serves"));
    within(ANSWER_LIMIT, leases.lease_grant(LeaseGrantRequest { ttl: 600, id: ID })).await.expect("granted");
    // A lease that has all of its time needs no checkpoint.
    let request = LeaseTimeToLiveRequest { id: ID, keys: false };
    let has_aged = async || {
        within(ANSWER_LIMIT, leases.lease_time_to_live(request)).await.expect("an answer").ttl <= 597
    };
    assert!(poll::until_async(LIMIT, PAUSE, has_aged).await, "the lease does not age");
    drop(leases);
    for follower in cluster.others(&[leader]) {
        cluster.kill(follower);
    }
    cluster.member(leader).terminate().await;
    let log = cluster.member(leader).log();
    let given_up = log.lines().find(|line| line.contains("failed to checkpoint the remaining TTLs"));
    println!("{given_up:?}");
    assert!(given_up.is_none_or(|line| !line.contains("request timed out")), "{log}");
}
