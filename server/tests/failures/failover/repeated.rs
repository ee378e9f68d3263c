//! Repeated failures of leaders and links, at random moments. `cargo xtask failover` runs the long forms.

use super::{NO_TIMEOUTS, PEER_LOST, STREAM_OPENED, leader_and_term, roles, start, until, witness::Witness};
use crate::harness::{
    cluster::{Cluster, program},
    member::Member,
    network::{Fault, Index},
};
use oxetcd_testkit::env_number;
use std::{
    env,
    path::PathBuf,
    time::{Duration, Instant},
};
use tokio::time::sleep;

/// Puts at each member just before a failure, and again after it.
const BURST: usize = 4;

#[derive(Clone, Copy, Debug)]
enum Failure {
    Kill,
    Freeze,
    /// To its peers the leader seems dead, but its clients still reach it.
    Firewall,
}

impl Failure {
    async fn begin(self, cluster: &mut Cluster, leader: Index) {
        match self {
            Failure::Kill => cluster.kill(leader),
            Failure::Freeze => cluster.member(leader).pause(),
            Failure::Firewall => {
                cluster.member(leader).refuse_dials(true).await;
                cluster.isolate(leader, Fault::Refused);
            }
        }
    }

    async fn end(self, cluster: &mut Cluster, leader: Index) {
        match self {
            Failure::Kill => cluster.restart(leader).await,
            Failure::Freeze => cluster.member(leader).resume(),
            Failure::Firewall => {
                cluster.heal();
                cluster.member(leader).refuse_dials(false).await;
            }
        }
    }
}

fn up_to_ms(limit_ms: u64) -> Duration {
    Duration::from_millis(fastrand::u64(..limit_ms))
}

/// Makes the leader fail in each of these ways, or `OXETCD_FAILOVERS` times. The load is concentrated around
/// the failures.
async fn fail_leaders(mut cluster: Cluster, failures: &[Failure]) {
    let all = cluster.indices();
    let mut witness = Witness::new(cluster.running_urls());
    for round in 0..env_number::<u64>("OXETCD_FAILOVERS").unwrap_or(failures.len() as u64) {
        // Strict turns could always kill one member and freeze another.
        let failure = *failures.get(round as usize).or(fastrand::choice(failures)).unwrap();
        for at in &all {
            witness.start_lease(round, *at, up_to_ms(4000)).await;
        }
        let [leader, followers @ ..] = roles(&mut cluster).await;
        // The last renewals of this lease are those of which the successor knows nothing.
        witness.start_lease(round, leader, Duration::from_secs(1)).await;
        for _ in 0..BURST {
            witness.start_puts(round, &all, leader);
            sleep(up_to_ms(4)).await;
        }
        failure.begin(&mut cluster, leader).await;
        let failed = Instant::now();
        for _ in 0..BURST {
            witness.start_puts(round, &followers, leader);
            sleep(up_to_ms(40)).await;
        }
        let successor = cluster.leader_among(&followers).await;
        println!(
            "round {round}: {failure:?} of m{leader}; m{successor} leads within {:.1?}",
            failed.elapsed()
        );
        witness.start_puts(round, &all, leader);
        sleep(up_to_ms(1000)).await;
        if matches!(failure, Failure::Freeze) && cluster.member(leader).program != program() {
            witness.foreign_leader_thaws();
        }
        failure.end(&mut cluster, leader).await;
        // Each election extends all leases, so they end only if a leader lasts.
        if round % 4 == 3 {
            sleep(Duration::from_secs(3)).await;
        }
    }
    witness.verify().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full tier"]
async fn kills_and_freezes_keep_puts_and_leases() {
    fail_leaders(start(&[], Member::bypass_proxy).await, &[Failure::Kill, Failure::Freeze]).await;
}

/// The first `count` members run the program in `OXETCD_BESIDE`.
async fn kill_and_freeze_beside(count: usize) {
    let other = PathBuf::from(env::var_os("OXETCD_BESIDE").expect("OXETCD_BESIDE names a server program"));
    let prepare = |member: &mut Member| {
        member.bypass_proxy();
        if member.index < count {
            member.program.clone_from(&other);
        }
    };
    fail_leaders(start(&[], prepare).await, &[Failure::Kill, Failure::Freeze]).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs another server: cargo xtask failover kills --beside"]
async fn kills_and_freezes_beside_one_other_member_external() {
    kill_and_freeze_beside(1).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs another server: cargo xtask failover kills --beside"]
async fn kills_and_freezes_beside_two_other_members_external() {
    kill_and_freeze_beside(2).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full tier"]
async fn firewall_before_a_live_leader_keeps_puts_and_leases() {
    fail_leaders(start(&[], |_| {}).await, &[Failure::Firewall]).await;
}

/// Nothing is written while a link is broken, so the follower's log is long enough to win an election.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full tier"]
async fn broken_links_of_one_follower_cause_no_election() {
    let seconds = env_number::<u64>("OXETCD_LINKS_S");
    // The long form has the default timeouts, and faults that outlast them. A starved machine can fail it.
    let (flags, longest_ms) = if seconds.is_some() { (&[][..], 2500) } else { (&[NO_TIMEOUTS][..], 500) };
    let mut cluster = start(flags, |_| {}).await;
    let [leader, follower, _] = roles(&mut cluster).await;
    let before = leader_and_term(cluster.member(leader)).await;
    let end = Instant::now() + Duration::from_secs(seconds.unwrap_or(0));
    for round in (0..).take_while(|round| *round < 2 || Instant::now() < end) {
        let refuses = round % 2 == 0;
        let log = cluster.member(follower).log();
        // The other follower keeps its streams, and so does not notice the refusals.
        cluster.member(leader).refuse_dials(refuses).await;
        cluster.network.split(&[leader], &[follower], Fault::Refused);
        let member = &*cluster.member(follower);
        member.logs(PEER_LOST, log.matches(PEER_LOST).count() + 1).await;
        if refuses {
            until("the follower forgets the leader", async || leader_and_term(member).await.0 != before.0)
                .await;
        }
        sleep(up_to_ms(longest_ms)).await;
        // For a while only the leader can dial.
        cluster.heal();
        sleep(up_to_ms(longest_ms)).await;
        cluster.member(leader).refuse_dials(false).await;
        cluster.member(follower).logs(STREAM_OPENED, log.matches(STREAM_OPENED).count() + 2).await;
        cluster.put_everywhere("round", &round.to_string()).await;
        for index in cluster.indices() {
            assert_eq!(leader_and_term(cluster.member(index)).await, before, "m{index} in round {round}");
        }
        println!("round {round}: no election");
    }
}
