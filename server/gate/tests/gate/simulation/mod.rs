//! The gate on real raft replicas, in one thread and from one seed. `docs/design/gate.md` says what happens,
//! and what is checked.
//!
//! `SIM_SEEDS` and `SIM_FIRST` select the seeds, and `SIM_TRACE` prints the events.

mod host;
mod member;
mod oracle;
mod recovery;
mod store;
mod story;
mod traces;
mod world;

use oxetcd_testkit::seeds;
use std::collections::BTreeSet;

const SEEDS: u64 = 1000;
const RECOVERY_SEEDS: u64 = 360;

#[test]
#[ignore = "full tier"]
fn seeds() {
    let runs = seeds::map(seeds::selected(SEEDS), |seed| (seed, story::run(seed)));
    let failed =
        runs.iter().filter_map(|(seed, run)| Some(format!("seed {seed}: {}", run.violation.as_ref()?)));
    assert_eq!(Vec::from_iter(failed), [""; 0]);
    let seen: BTreeSet<&str> = runs.iter().flat_map(|(_, run)| &run.seen).map(String::as_str).collect();
    let refusals = [
        "Wiped",
        "LostEntries",
        "UnlistedPeer",
        "ConflictingLog",
        "Disputed",
        "OtherHistory",
        "DiffersFromMajority",
    ];
    let others = ["lifts its refusal", "raises the alarm", "installs a snapshot"].map(str::to_owned);
    for event in refusals.map(|refusal| format!("stores {refusal}")).into_iter().chain(others) {
        assert!((runs.len() as u64) < SEEDS || seen.contains(&*event), "no member {event}");
    }
}

#[test]
#[ignore = "full tier"]
fn recovery_seeds() {
    let runs = seeds::map(seeds::selected(RECOVERY_SEEDS), |seed| (seed, recovery::run(seed)));
    let failed =
        runs.iter().filter_map(|(seed, run)| Some(format!("seed {seed}: {}", run.violation.as_ref()?)));
    assert_eq!(Vec::from_iter(failed), [""; 0]);
}
