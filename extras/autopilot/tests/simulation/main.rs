//! Autopilot on real raft replicas, in one thread and from one seed. Processes crash, stall, start late,
//! move, and lose or damage their data; links are cut and disks slow down. The reports of one round are taken
//! at different times. Another cluster shares addresses with this one. After the faults, an operator does a
//! routine job.
//!
//! * No member applies to the other cluster, or advises the operator to change it.
//! * No acknowledged write is lost, and data is set aside only after its id's removal has committed.
//! * While one founder keeps its data, there is no second cluster.
//! * No change leaves a majority of voters that is down, or fewer members than the cluster needs.
//! * If a majority has kept its data, the cluster is whole again after the faults, and its leader is the
//!   right one for good.
//!
//! `SIM_SEEDS` and `SIM_FIRST` select the seeds, and `SIM_TRACE` prints the events.

mod faults;
mod json_names;
mod leadership;
mod member;
mod neighbour;
mod oracle;
mod rounds;
mod routine;
mod standbys;
mod strangers;
mod traces;
mod unknown_size;
mod world;

use oxetcd_testkit::seeds;
use world::{Sabotage, World};

#[test]
fn seeds() {
    let runs = seeds::map(seeds::selected(300), |seed| {
        let mut world = World::new(seed, None);
        world.run().unwrap_or_else(|violation| panic!("seed {seed}: {violation}"));
        world.oracle.counts
    });
    let count = runs.len();
    let mut seen = std::collections::BTreeMap::<&str, u64>::new();
    for (kind, count) in runs.into_iter().flatten() {
        *seen.entry(kind).or_default() += count;
    }
    eprintln!("{seen:?}");
    for kind in ["add", "promote", "replace", "remove_silent", "move", "slow_disk", "priority", "set_aside"]
        .into_iter()
        .chain(routine::JOBS)
    {
        assert!(count < 300 || seen.contains_key(kind), "no run has had {kind}");
    }
}

#[test]
#[ignore = "full tier"]
fn each_safety_rule_is_needed() {
    // Each search starts near a seed known to fail, because some violations take thousands of seeds.
    for (sabotage, violation, first) in [
        (Sabotage::SilenceIsEmpty, "a second cluster", 50),
        (Sabotage::DamagedIsEmpty, "a second cluster", 160),
        (Sabotage::InitialMembersAgree, "a second cluster", 3145),
        (Sabotage::ReuseId, "acknowledged", 0),
        (Sabotage::SetAsideAtOnce, "before its removal", 0),
        (Sabotage::AllAreHealthy, "too few healthy voters", 4815),
        (Sabotage::TokensAgree, "the other cluster", 0),
        (Sabotage::MissingTokenIsOwn, "the other cluster", 0),
        (Sabotage::SeedNamesAgree, "the other cluster", 0),
        (Sabotage::DialersAreSeeds, "the other cluster", 0),
        (Sabotage::DialsAreIgnored, "while it is dialed", 0),
        (Sabotage::DialsLast, "does not run", 0),
        (Sabotage::TokenOutranksId, "does not run", 370),
        (Sabotage::DeadVotersStay, "too many members", 0),
        (Sabotage::ThreeAreEnough, "shrinks the cluster", 160),
        (Sabotage::ReadyAtOnce, "a rolling move", 50),
        (Sabotage::LearnersAlwaysFit, "successor cannot be added", 0),
    ] {
        let finds = |seed: &u64| {
            World::new(*seed, Some(sabotage)).run().is_err_and(|found| found.contains(violation))
        };
        let seed =
            (first..first + 10_000).find(finds).unwrap_or_else(|| panic!("{sabotage:?} goes unnoticed"));
        eprintln!("{sabotage:?}: seed {seed}");
    }
}
