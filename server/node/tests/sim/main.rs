//! Whole members in the simulator: the replica, the state machine, the write buffer, the watch hub and the
//! cores of `oxetcd_node::protocol` that the server runs, over an engine that loses what was not synced.
//! Clients write, read, watch, and hold leases and a lock.
//!
//! `SIM_FIRST=<seed> SIM_SEEDS=1 SIM_TRACE=1` repeats a failed seed and prints every event.

mod clients;
mod engine;
mod lease_host;
mod leases;
mod member;
mod model;
mod order;
mod promises;
mod scripted;
mod watchers;

use clients::{Clients, Flaw};
use member::Member;
use oxetcd_consensus::internal::Sabotage;
use oxetcd_sim::{Counts, Simulation};
use oxetcd_testkit::seeds;
use std::{cell::RefCell, collections::BTreeMap, env, rc::Rc};

/// Steps of a run in which leases outlive several leaders.
const LONG: u64 = 4000;

fn cluster(flaw: Option<Flaw>) -> (Simulation, Rc<RefCell<Clients>>) {
    let clients = Rc::new(RefCell::new(Clients { flaw, ..Clients::default() }));
    let shared = clients.clone();
    let simulation = Simulation::new(move || Member::new(shared.clone()).unwrap());
    (simulation.verbose(env::var_os("SIM_TRACE").is_some()), clients)
}

#[test]
fn seeds() {
    let runs = seeds::map(seeds::selected(300), |seed| {
        let (simulation, clients) = cluster(None);
        let outcome = if seed % 9 == 0 { simulation.steps(LONG) } else { simulation }.run(seed);
        (outcome.map(|outcome| outcome.counts), clients.take().seen)
    });
    let count = runs.len() as u64;
    let mut counts = Counts::default();
    let mut seen = BTreeMap::<_, u64>::new();
    let mut failures = Vec::new();
    for (outcome, by_clients) in runs {
        for (what, count) in by_clients {
            *seen.entry(what).or_default() += count;
        }
        match outcome {
            Ok(of_seed) => counts.add(&of_seed),
            Err(violation) => failures.push(violation.to_string()),
        }
    }
    println!("{count} seeds: {counts}; {seen:?}");
    assert!(
        failures.is_empty(),
        "{} fail:\n{}",
        failures.len(),
        failures[..failures.len().min(20)].join("\n")
    );
    assert!(counts.least() >= count / 50, "too few faults");
    for what in
        ["ranges", "events", "renewals", "checkpoints", "expiries", "locks", "denials", "v2 writes", "hashes"]
    {
        assert!(seen.get(what).copied().unwrap_or(0) >= count / 50, "too few {what}");
    }
}

#[test]
fn the_same_seed_gives_the_same_run() {
    for seed in 0..30 {
        assert_eq!(cluster(None).0.run(seed), cluster(None).0.run(seed));
    }
}

fn is_caught(broken: impl Fn() -> Simulation, by: &str) {
    let caught = (0..400).find_map(|seed| broken().run(seed).err()).expect("it goes unnoticed");
    println!("{caught}");
    assert!(caught.what.contains(by), "{caught}");
    cluster(None).0.steps(LONG).run(caught.seed).expect("the seed is at fault, not the flaw");
}

/// `server/tests/failures/sabotage.rs` catches the same one with real processes.
#[test]
fn a_replica_that_reads_without_its_leader_is_caught() {
    is_caught(
        || cluster(None).0.with_replicas(|replica| replica.sabotage(Sabotage::ReadWithoutLeader)),
        "stale read",
    );
}

#[test]
fn an_engine_that_does_not_sync_is_caught() {
    is_caught(|| cluster(Some(Flaw::EngineSkipsSync)).0, "the engine has lost");
}

#[test]
#[ignore = "full tier"]
fn a_renewal_without_a_quorum_is_caught() {
    is_caught(|| cluster(Some(Flaw::RenewWithoutQuorum)).0.steps(LONG), "deposed leader");
}

#[test]
fn a_renewal_before_its_checkpoint_is_cleared_is_caught() {
    is_caught(|| cluster(Some(Flaw::RenewBeforeClearing)).0.steps(LONG), "beyond its checkpoint");
}

#[test]
fn a_lease_that_expires_early_is_caught() {
    is_caught(|| cluster(Some(Flaw::ExpireEarly)).0.steps(LONG), "ended early");
}

#[test]
fn a_checkpoint_from_before_an_official_leader_is_caught() {
    is_caught(|| cluster(Some(Flaw::TrustAllCheckpoints)).0.steps(LONG), "trusts checkpoints");
}

#[test]
fn a_watcher_that_misses_events_is_caught() {
    is_caught(|| cluster(Some(Flaw::ResumeAtCurrentRevision)).0, "a watcher");
}
