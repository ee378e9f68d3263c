//! The protocol under random faults, and single scenarios.

mod cluster;
mod database;
mod history;
mod scenarios;

use cluster::{Cluster, TIMEOUT_MS};
use database::Sabotage;
use history::Verdict;
use oxetcd_datastore::Stop;

const SEEDS: u64 = 10_000;

fn inject_fault(cluster: &mut Cluster) {
    let size = cluster.members.len();
    let any = cluster.rng.usize(..size);
    let at = cluster.leader().filter(|_| cluster.rng.bool()).unwrap_or(any);
    let member = &mut cluster.members[at];
    match cluster.rng.u8(..9) {
        0 => cluster.restart(at),
        1 => member.paused_until_ms = cluster.now_ms + cluster.rng.u64(..3 * TIMEOUT_MS),
        2 => member.is_cut_from_peers ^= true,
        3 => member.is_cut_from_database ^= true,
        4 => member.replica.transfer(any as u64 + 1),
        5 => cluster.database.is_down ^= true,
        6 => {
            let stays = cluster.rng.bool();
            (member.is_on_replaced, member.was_on_replaced) = (stays, member.was_on_replaced || stays);
            cluster.database.promote_standby();
        }
        7 => {
            // In the middle of a batch too.
            cluster.flushed = cluster.rng.u64(cluster.flushed..=cluster.history.log.len() as u64);
            let needed =
                cluster.members.iter().map(|member| member.delivered).fold(cluster.flushed, u64::min);
            cluster.database.trim(needed);
        }
        _ => heal(cluster),
    }
}

fn heal(cluster: &mut Cluster) {
    cluster.database.is_down = false;
    for member in &mut cluster.members {
        (member.is_cut_from_peers, member.is_cut_from_database, member.is_on_replaced) =
            (false, false, false);
    }
}

/// Restarts the members that saw a replaced primary and stopped. Nothing else justifies a stop.
fn restart_stopped(cluster: &mut Cluster) -> Verdict {
    for at in 0..cluster.members.len() {
        match &cluster.members[at].stop {
            Some(Stop::RolledBack { .. }) if cluster.members[at].was_on_replaced => cluster.restart(at),
            Some(stop) => return Err(format!("member {at} stopped: {stop}")),
            None => {}
        }
    }
    Ok(())
}

fn run(seed: u64, sabotage: Option<Sabotage>) -> Result<Cluster, String> {
    let size = 1 + seed as usize % 4;
    let mut cluster = Cluster::new(seed, size);
    (cluster.sabotage, cluster.fault_percent) = (sabotage, [0, 2, 10][seed as usize % 3]);
    for _ in 0..120 {
        let at = cluster.rng.usize(..size);
        match cluster.rng.u8(..10) {
            0 => inject_fault(&mut cluster),
            1 => _ = cluster.propose(at, Some(cluster.members[at].leader.1)),
            2..=5 => _ = cluster.propose(at, None),
            _ => cluster.read(at),
        }
        let pause_ms = if cluster.rng.bool() { cluster.rng.u64(..5) } else { cluster.rng.u64(..250) };
        cluster.run_for(pause_ms)?;
        restart_stopped(&mut cluster)?;
    }
    heal(&mut cluster);
    cluster.fault_percent = 0;
    for _ in 0..2 {
        cluster.run_for(3 * TIMEOUT_MS)?;
        restart_stopped(&mut cluster)?;
    }
    let (ids, reads): (Vec<u64>, _) =
        ((0..size).map(|at| cluster.propose(at, None)).collect(), cluster.history.reads);
    (0..size).for_each(|at| cluster.read(at));
    cluster.run_for(TIMEOUT_MS / 2)?;
    let end = cluster.history.log.len() as u64;
    let has_recovered = ids.iter().all(|id| cluster.history.committed.contains(id))
        && cluster.history.reads >= reads + size as u64
        && cluster.members.iter().all(|member| member.delivered == end);
    if has_recovered { Ok(cluster) } else { Err("the cluster does not recover".into()) }
}

#[test]
fn ten_thousand_clusters_agree_and_recover() {
    let (mut entries, mut terms) = (0, 0);
    for seed in 0..SEEDS {
        let cluster = run(seed, None).unwrap_or_else(|violation| panic!("seed {seed}: {violation}"));
        entries += cluster.history.committed.len() as u64;
        terms += cluster.database.primary.head.term;
    }
    assert!(
        entries > 20 * SEEDS && terms > 2 * SEEDS,
        "{entries} entries in {terms} terms are too few to judge"
    );
}

fn violations(sabotage: Sabotage) -> impl Iterator<Item = String> {
    (0..SEEDS).filter_map(move |seed| run(seed, Some(sabotage)).err())
}

#[test]
fn an_append_without_its_fence_is_caught() {
    assert!(violations(Sabotage::AppendIsUnconditional).any(|violation| violation.contains("is both")));
}

#[test]
fn a_claim_without_its_fence_is_caught() {
    assert!(violations(Sabotage::ClaimIgnoresBeat).any(|violation| violation.contains("stale read")));
}
