//! Failure points that take a cluster.

use crate::harness::{
    ask,
    cluster::{Cluster, LONG_ELECTION_TIMEOUT, program, require_ours},
    member::LIMIT,
    verdict::ask_until,
};
use oxetcd_api::etcdserverpb::{
    LeaseGrantRequest, LeaseKeepAliveRequest, LeaseTimeToLiveRequest, RangeRequest,
};
use oxetcd_grpc::etcdserverpb::{kv_client::KvClient, lease_client::LeaseClient};
use oxetcd_testkit::poll;
use std::time::{Duration, Instant};

const POLL: Duration = Duration::from_millis(10);

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full tier"]
async fn a_crash_anywhere_in_a_snapshots_installation_loses_nothing() {
    if !require_ours() {
        return;
    }
    let mut cluster =
        Cluster::start_limited(3, "small", &[LONG_ELECTION_TIMEOUT, "--snapshot-catchup-entries=5"]).await;
    let load = cluster.paced_load(Duration::from_millis(50));
    for point in oxetcd_hooks::failpoints::NAMES
        .iter()
        .filter(|name| name.contains("Snap") || name.contains("WALRelease"))
    {
        let leader = cluster.leader().await;
        let follower = cluster.others(&[leader])[0];
        let url = cluster.member(leader).url();
        cluster.kill(follower);
        let far_enough = ask::status(&url).await.unwrap().raft_applied_index + 100;
        let end = Instant::now() + LIMIT;
        while ask::status(&url).await.unwrap().raft_applied_index < far_enough {
            assert!(Instant::now() < end, "the log does not grow");
            let client = ask::maintenance(&url).await.unwrap();
            // Listing alarms takes an entry, and changes no key.
            let entry =
                async |_| client.clone().alarm(oxetcd_api::etcdserverpb::AlarmRequest::default()).await;
            futures::future::join_all((0..20).map(entry)).await;
        }
        let member = cluster.member(follower);
        member.env.push(("GOFAIL_FAILPOINTS", format!("{point}=panic")));
        member.launch();
        assert_eq!(member.end().await.code(), Some(2), "{point}");
        assert!(member.log().contains(&format!("failpoint panic: {point}")));
        member.env.pop();
        cluster.restart(follower).await;
    }
    cluster.verify(load).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn publish_stream_and_lease_forwarding_failpoints_are_hit() {
    const POINTS: [&str; 5] = [
        "beforePublishing",
        "raftDropHeartbeat",
        "beforeRangeStreamChunk",
        "beforeServeHTTPLeaseRenew",
        "beforeLookupWhenForwardLeaseTimeToLive",
    ];
    if !require_ours() {
        return;
    }
    let mut cluster = Cluster::planned(2).await;
    let controls = [(); 2].map(|()| format!("127.0.0.1:{}", oxetcd_testkit::free_port()));
    for (at, control) in controls.iter().enumerate() {
        cluster.member(at).flags.push(LONG_ELECTION_TIMEOUT.to_owned());
        let points = POINTS.map(|point| format!("{point}=sleep(1)")).join(";");
        cluster.member(at).env = vec![("GOFAIL_HTTP", control.clone()), ("GOFAIL_FAILPOINTS", points)];
    }
    cluster.start_together(&[0, 1]).await;
    let follower = 1 - cluster.leader().await;
    let channel = ask::connect(&cluster.member(follower).url()).await.unwrap();
    let mut pages = KvClient::new(channel.clone()).range_stream(RangeRequest::prefix("a")).await.unwrap();
    pages.get_mut().message().await.unwrap();
    let mut leases = LeaseClient::new(channel);
    leases.lease_time_to_live(LeaseTimeToLiveRequest { id: 1, keys: false }).await.unwrap();
    let mut renewals =
        leases.lease_keep_alive(tokio_stream::once(LeaseKeepAliveRequest { id: 1 })).await.unwrap();
    renewals.get_mut().message().await.unwrap();
    for point in POINTS {
        assert!(controls.iter().any(|control| hits(control, point) > 0), "{point}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full tier"]
async fn leases_are_renewed_while_the_apply_loop_hangs() {
    const POINT: &str = "beforeApplyOneEntryNormal";
    if !require_ours() {
        return;
    }
    let mut cluster = Cluster::start_with(&program(), 1, &[]).await;
    let control = format!("127.0.0.1:{}", oxetcd_testkit::free_port());
    cluster.kill(0);
    cluster.member(0).env = vec![("GOFAIL_HTTP", control.clone())];
    cluster.restart(0).await;
    let url = cluster.member(0).url();
    let mut leases = LeaseClient::new(ask::connect(&url).await.unwrap());
    let id = leases.lease_grant(LeaseGrantRequest::new(3600)).await.unwrap().into_inner().id;
    let mut renew = async || {
        let request = tokio_stream::once(LeaseKeepAliveRequest { id });
        let mut renewals = ask::within(ask::ANSWER_LIMIT, leases.lease_keep_alive(request)).await.unwrap();
        tokio::time::timeout(ask::ANSWER_LIMIT, renewals.message()).await.unwrap().unwrap().unwrap().ttl
    };
    assert_eq!(renew().await, 3600);
    // With a learner, a read barrier waits for the apply loop.
    let learner = oxetcd_api::etcdserverpb::MemberAddRequest {
        peer_ur_ls: vec![format!("http://127.0.0.1:{}", oxetcd_testkit::free_port())],
        is_learner: true,
    };
    ask::cluster(&url).await.unwrap().member_add(learner).await.unwrap();
    oxetcd_testkit::http::http(&control, "PUT", &format!("/{POINT}"), r#"sleep("1h")"#);
    tokio::spawn(async move { ask::put(&url, "hangs", "").await });
    assert!(poll::until_async(LIMIT, POLL, async || hits(&control, POINT) > 0).await, "{POINT} is not hit");
    // Long enough for the leader's confirmation to expire.
    let end = Instant::now() + Duration::from_secs(1);
    while Instant::now() < end {
        assert_eq!(renew().await, 3600);
    }
    cluster.kill(0);
}

#[cfg(target_os = "linux")]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full tier"]
async fn a_follower_that_applies_slowly_keeps_to_its_budget_and_catches_up() {
    const POINT: &str = "/beforeApplyOneEntryNormal";
    const MEGABYTES: u64 = 120;
    if !require_ours() {
        return;
    }
    let mut cluster = Cluster::start_steady(3, &["--memory-budget-bytes=16777216"]).await;
    let leader = cluster.leader().await;
    let slow = cluster.others(&[leader])[0];
    let control = format!("127.0.0.1:{}", oxetcd_testkit::free_port());
    cluster.kill(slow);
    cluster.member(slow).env = vec![("GOFAIL_HTTP", control.clone())];
    cluster.restart(slow).await;
    let url = cluster.member(leader).url();
    let slow_url = cluster.member(slow).url();
    let follower = &*cluster.member(slow);
    let held_mib = || (follower.metric("process_resident_memory_bytes", "") as u64) >> 20;
    let before = held_mib();
    let value = "v".repeat(1 << 20);
    oxetcd_testkit::http::http(&control, "PUT", POINT, r#"sleep("1s")"#);
    for _ in 0..MEGABYTES {
        // On a busy machine a put may time out.
        ask_until(|| ask::put(&url, "large", &value)).await;
    }
    assert!(held_mib() < before + MEGABYTES / 2, "{before} MiB have grown to {}", held_mib());
    assert!(follower.log().contains("dropping appends from the leader"));
    // The backlog and one window, and then at most a window for each entry that has made room.
    let received_mib = (follower.metric("etcd_network_peer_received_bytes_total", "") as u64) >> 20;
    let applied = hits(&control, &POINT[1..]);
    assert!(received_mib < 40 + 4 * applied, "{received_mib} MiB were sent for {applied} applied entries");
    oxetcd_testkit::http::http(&control, "DELETE", POINT, "");
    let caught_up = async {
        loop {
            if let Ok(response) = ask::get(&slow_url, "large").await {
                return response.kvs[0].version;
            }
        }
    };
    let version = tokio::time::timeout(Duration::from_secs(120), caught_up).await.unwrap();
    assert!(version >= MEGABYTES as i64);
}

pub(crate) fn hits(control: &str, point: &str) -> u64 {
    let (_, count) = oxetcd_testkit::http::http_get(control, &format!("/{point}/count"));
    count.trim_end().parse().unwrap()
}
