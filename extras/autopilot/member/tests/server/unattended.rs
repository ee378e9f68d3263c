//! Under load, with TLS and users, three members become five and three again, and are wiped, damaged and
//! moved. Only `member remove` is typed, and `--initial-cluster` never changes.
//!
//! The short form gives the leader each fault once. With `OXETCD_AUTOPILOT_S`, each member in turn then gets
//! each fault for that many seconds, and kills and partitions interrupt the repairs. `OXETCD_SEED` selects
//! those.

use super::{
    data::{assert_set_aside, copies, damage, member_dir},
    users::enable_auth,
};
use crate::harness::{
    ask::{self, connect, within},
    autopilot::{OWN_TOKEN, until},
    cluster::{Cluster, require_ours},
    load::Endpoints,
    network::{Fault, Index},
    timers,
    tls::Pki,
    verdict::ask_until,
};
use fastrand::Rng;
use oxetcd_api::etcdserverpb::{LeaseGrantRequest, LeaseKeepAliveRequest, PutRequest};
use oxetcd_grpc::etcdserverpb::{kv_client::KvClient, lease_client::LeaseClient};
use oxetcd_testkit::env_number;
use std::time::Duration;
use tokio::time::{Instant, sleep, timeout};
use tonic::Status;

/// A log this short makes new members start from a snapshot.
const FLAGS: [&str; 4] =
    [OWN_TOKEN, "--snapshot-count=500", "--snapshot-catchup-entries=200", "--bcrypt-cost=4"];
/// Calls that must be answered after every step.
const CALLS: u64 = 100;
const LEASED_KEY: &str = "leased";
const TTL_S: i64 = 20;
const RENEWAL_PAUSE: Duration = Duration::from_millis(200);
const RENEWAL_LIMIT: Duration = Duration::from_secs(2);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Mishap {
    Wiped,
    Damaged,
    Moved,
}

/// The wipe also deletes the copy of the last damage.
const MISHAPS: [Mishap; 3] = [Mishap::Wiped, Mishap::Damaged, Mishap::Moved];

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full tier"]
async fn unattended_churn_and_repairs_lose_no_data() {
    if !require_ours() {
        return;
    }
    let pki = Pki::shared();
    let tls = pki.flags();
    let mut cluster =
        Cluster::planned_on_autopilot(3, &tls.iter().map(String::as_str).chain(FLAGS).collect::<Vec<_>>())
            .await;
    // The long form spreads its interruptions over the real duration of a repair.
    cluster.set_timers(if env_number::<u64>("OXETCD_AUTOPILOT_S").is_some() {
        timers::REAL
    } else {
        timers::SHORT_UNDER_LOAD
    });
    cluster.launch_stopped();
    cluster.whole().await;
    let url = cluster.member(0).url();
    enable_auth(&url).await;
    let renewals = tokio::spawn(renew(lease_with_key(&url).await, cluster.endpoints()));
    let mut load = cluster.paced_load(Duration::from_millis(10));

    load.more(CALLS).await;
    grow_and_shrink(&mut cluster).await;
    for mishap in MISHAPS {
        load.more(CALLS).await;
        let leader = cluster.leader().await;
        repair(&mut cluster, leader, mishap, None).await;
    }

    let end = Instant::now() + Duration::from_secs(env_number::<u64>("OXETCD_AUTOPILOT_S").unwrap_or(0));
    let mut rng = Rng::with_seed(env_number::<u64>("OXETCD_SEED").unwrap_or(1));
    let turns = cluster.indices().into_iter().cycle().flat_map(|index| MISHAPS.map(|mishap| (index, mishap)));
    for (index, mishap) in turns.take_while(|_| Instant::now() < end) {
        if rng.bool() {
            cluster.move_leader(index).await;
        }
        repair(&mut cluster, index, mishap, Some(&mut rng)).await;
        load.more(CALLS).await;
    }

    load.more(CALLS).await;
    cluster.verify(load).await;
    cluster.assert_everywhere(LEASED_KEY, Some(LEASED_KEY)).await;
    assert!(!renewals.is_finished(), "the lease has expired");
    renewals.abort();
}

async fn grow_and_shrink(cluster: &mut Cluster) {
    let newcomers = [cluster.launch_newcomer().await, cluster.launch_newcomer().await];
    let mut ids = cluster.whole().await;
    // Also a founder, whom `--initial-cluster` still names.
    for index in [newcomers[1], 0] {
        let log = cluster.remove(index).await.comes_back_and_is_told().await;
        assert!(log.contains("removed from the cluster") && !log.contains("autopilot acted"), "{log}");
        ids.remove(&index);
        assert_eq!(cluster.whole().await, ids);
    }
}

/// Lets a mishap befall a member, and waits until the cluster is whole again.
async fn repair(cluster: &mut Cluster, index: Index, mishap: Mishap, rng: Option<&mut Rng>) {
    let before = cluster.whole().await;
    let began = Instant::now();
    let dir = member_dir(cluster, index);
    let mut data = None;
    match mishap {
        Mishap::Wiped => cluster.wipe(index),
        Mishap::Damaged => data = Some(damage(cluster, index)),
        Mishap::Moved => {
            cluster.kill(index);
            cluster.member(index).relocate().await;
        }
    }
    eprintln!("m{index}: {mishap:?}");
    cluster.launch_stopped();
    if let Some(rng) = rng {
        interrupt(cluster, rng).await;
    }
    if data.is_some() {
        until(async || copies(&dir).pop().ok_or_else(|| "nothing is set aside".to_owned())).await;
        let other = cluster.others(&[index])[0];
        let url = cluster.member(other).url();
        let listed = ask_until(|| ask::members(&url, true)).await;
        assert!(listed.iter().all(|member| member.id != before[&index]), "set aside before the removal");
    }
    for (member, id) in cluster.whole().await {
        assert_eq!(id != before[&member], member == index && mishap != Mishap::Moved, "the id of m{member}");
    }
    if let Some(data) = data {
        assert_set_aside(&dir, &data);
    }
    eprintln!("whole after {:.1?}", began.elapsed());
}

/// Kills or isolates any member at a random moment of a repair, for a random time.
async fn interrupt(cluster: &mut Cluster, rng: &mut Rng) {
    let index = rng.choice(cluster.indices()).expect("a member");
    let fault = [None, Some(Fault::Silent), Some(Fault::Refused)][rng.usize(..3)];
    let [after, lasting] = [rng.u64(..5000), rng.u64(..4000)].map(Duration::from_millis);
    eprintln!("m{index}: {} after {after:?}, for {lasting:?}", fault.map_or("killed", |_| "isolated"));
    sleep(after).await;
    assert_eq!(cluster.running_urls().len(), cluster.indices().len(), "a member has exited");
    match fault {
        Some(fault) => cluster.isolate(index, fault),
        None => cluster.kill(index),
    }
    sleep(lasting).await;
    cluster.heal();
    if fault.is_none() {
        cluster.member(index).launch();
    }
}

/// Grants a lease, and attaches [`LEASED_KEY`].
async fn lease_with_key(url: &str) -> i64 {
    let channel = ask_until(|| connect(url)).await;
    let grant = || async {
        let request = LeaseGrantRequest { ttl: TTL_S, id: 0 };
        within(ask::ANSWER_LIMIT, LeaseClient::new(channel.clone()).lease_grant(request)).await
    };
    let lease = ask_until(grant).await.id;
    // The final check requires each value to be written once, so read before each attempt.
    ask_until(|| async {
        if ask::get(url, LEASED_KEY).await?.kvs.is_empty() {
            let put =
                PutRequest { key: LEASED_KEY.into(), value: LEASED_KEY.into(), lease, ..Default::default() };
            within(ask::ANSWER_LIMIT, KvClient::new(channel.clone()).put(put)).await?;
        }
        Ok(())
    })
    .await;
    lease
}

/// Renews a lease through each member in turn. Returns only if one says that it has expired.
async fn renew(id: i64, endpoints: Endpoints) {
    for turn in 0_usize.. {
        let urls = endpoints.borrow().clone();
        let renewal = async {
            let mut client = LeaseClient::new(connect(&urls[turn % urls.len()]).await?);
            let responses = client.lease_keep_alive(tokio_stream::once(LeaseKeepAliveRequest { id })).await?;
            Ok::<_, Status>(responses.into_inner().message().await?.map(|response| response.ttl))
        };
        if matches!(timeout(RENEWAL_LIMIT, renewal).await, Ok(Ok(Some(..=0)))) {
            return;
        }
        sleep(RENEWAL_PAUSE).await;
    }
}
