//! Random membership changes from the bootstrap on, with power cuts and a bad network. `MEMBER_SEEDS` sets
//! the number of runs.

use oxetcd_consensus::{Member, Reply};
use rand_xoshiro::SplitMix64;
use rand_xoshiro::rand_core::{Rng, SeedableRng};

use super::cluster::{Change, Cluster, SECOND};

pub(super) fn dice(seed: u64) -> impl FnMut(u64) -> u64 {
    let mut random = SplitMix64::seed_from_u64(seed);
    move |bound| random.next_u64() % bound
}

/// Returns the number of removed members.
fn run(seed: u64) -> usize {
    let mut below = dice(seed);
    let mut last_id = 1 + below(4);
    let mut cluster = Cluster::unstarted(last_id);
    cluster.config.snapshot_entries = [3, 20, 1000][below(3) as usize];
    for id in 1..=last_id {
        cluster.start_with(id, vec![250 + id as u8]);
    }
    let mut network = dice(!seed);
    cluster.network = Box::new(move |_, now| (network(20) > 0).then(|| now + network(3) as u32));
    let mut acknowledged = Vec::new();
    for number in 0..250 {
        cluster.up.retain(|id, _| !cluster.removed.contains(id));
        let up = Vec::from_iter(cluster.up.keys().copied());
        let [at, other] = [(); 2].map(|()| up[below(up.len() as u64) as usize]);
        cluster.member(at).propose([number]).unwrap();
        let changes: [Change; 3] = [Member::add_learner, Member::promote, Member::remove];
        match below(20) {
            0 | 1 => cluster.start(other),
            2 => cluster.cut_off = Some(other),
            3..=5 => cluster.cut_off = None,
            6 | 7 if up.len() < 6 => {
                last_id += 1;
                cluster.start(last_id);
                for change in &changes[..2] {
                    _ = change(cluster.member(at), last_id);
                }
            }
            8..=12 => _ = changes[below(3) as usize](cluster.member(at), other),
            _ => {}
        }
        for _ in 0..below(12) {
            cluster.step();
        }
        acknowledged.extend(
            cluster.up.values_mut().flat_map(|process| std::mem::take(&mut process.replies).into_values()),
        );
    }
    cluster.heal();
    cluster.restart_all();
    for _ in 0..20 * SECOND {
        cluster.step();
    }
    cluster.up.retain(|id, _| !cluster.removed.contains(id));
    let leader = cluster.leader();
    let state = cluster.read(leader).unwrap();
    let members = cluster.member(leader).membership().clone();
    for &id in members.voters.union(&members.learners) {
        assert_eq!(cluster.read(id).as_ref(), Some(&state));
        assert_eq!(cluster.member(id).membership(), &members);
    }
    for reply in acknowledged {
        if let Reply::Applied(number) = reply {
            assert_eq!(state.iter().filter(|applied| **applied == number).count(), 1);
        }
    }
    members.removed.len()
}

#[test]
fn random_changes_and_faults_lose_no_acknowledged_command() {
    let seeds = std::env::var("MEMBER_SEEDS").map_or(20, |text| text.parse().unwrap());
    let removed: usize = (0..seeds).inspect(|seed| println!("seed {seed}")).map(run).sum();
    assert!(removed as u64 >= seeds, "too little has happened");
}
