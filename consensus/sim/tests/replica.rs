//! The replica under a small machine: sound as it is, and caught with each sabotage.
//!
//! `SIM_FIRST=<seed> SIM_SEEDS=1 SIM_TRACE=1` repeats a failed seed and prints every event.

use bytes::Bytes;
use oxetcd_consensus::internal::{Sabotage, Shortcut};
use oxetcd_sim::proptest::test_runner::{Config, RngSeed};
use oxetcd_sim::{Check, Command, Context, Counts, Machine, Random, Replicated, Seen, Simulation, mix_bytes};
use oxetcd_testkit::seeds;
use std::{collections::BTreeSet, env, io};

/// A digest of everything that was applied.
struct Chain(u64);

impl Machine for Chain {
    fn request(&mut self, context: &mut Context<'_>) -> Check {
        let length = context.random.pick(&[1, 1, 30, 700, 2500]).unwrap_or(1);
        // No zeros: a sector of them looks as if it was never written.
        let data = vec![context.random.number() as u8 | 1; length];
        match context.random.chance(600) {
            true => context.propose(data),
            false => context.read(),
        };
        Ok(())
    }

    fn apply(&mut self, command: Command, _: &mut Context<'_>) -> Check {
        self.0 = mix_bytes(self.0, &command.data);
        Ok(())
    }

    fn snapshot(&self) -> Check<Bytes> {
        Ok(self.0.to_be_bytes().to_vec().into())
    }

    fn restore(&mut self, snapshot: Bytes) -> Check {
        self.0 = u64::from_be_bytes(snapshot[..].try_into()?);
        Ok(())
    }
}

fn cluster() -> Simulation {
    Simulation::new(|| Chain(0)).verbose(env::var_os("SIM_TRACE").is_some())
}

#[test]
fn seeds() {
    let outcomes =
        seeds::map(seeds::selected(1000), |seed| cluster().run(seed).map(|outcome| outcome.counts));
    let count = outcomes.len() as u64;
    let mut counts = Counts::default();
    let mut failures = Vec::new();
    for outcome in outcomes {
        match outcome {
            Ok(of_seed) => counts.add(&of_seed),
            Err(violation) => failures.push(violation.to_string()),
        }
    }
    println!("{count} seeds: {counts}");
    assert!(
        failures.is_empty(),
        "{} fail:\n{}",
        failures.len(),
        failures[..failures.len().min(20)].join("\n")
    );
    assert!(counts.least() >= count / 50, "too little has happened");
    assert!(counts.of(Seen::Write) > 10 * count && counts.of(Seen::Read) > 10 * count);
}

#[test]
fn the_same_seed_gives_the_same_run() {
    for seed in 0..50 {
        assert_eq!(cluster().run(seed), cluster().run(seed));
    }
}

#[test]
#[ignore = "full tier"]
fn every_sabotage_is_caught() {
    for (sabotage, within) in [
        (Sabotage::SkipFsync, 100),
        (Sabotage::ReadWithoutLeader, 100),
        (Sabotage::ReadWithoutQuorum, 500),
        (Sabotage::ReadBeforeApply, 100),
        (Sabotage::PromiseBeforeFsync, 500),
        (Sabotage::ApplyUncommitted, 100),
        (Sabotage::ReuseReadIds, 500),
        (Sabotage::ForgetVote, 2000),
    ] {
        let run = |seed| cluster().with_replicas(move |replica| replica.sabotage(sabotage)).run(seed).err();
        let caught = (0..within).find_map(run).unwrap_or_else(|| panic!("{sabotage:?} goes unnoticed"));
        println!("{sabotage:?}: {caught}");
        cluster().run(caught.seed).expect("the seed is at fault, not the sabotage");
    }
}

fn drill() -> Simulation {
    cluster().failover_drill()
}

#[test]
fn drill_seeds_have_no_needless_election_and_no_slow_failover() {
    let seeds = seeds::selected(200);
    let failures: Vec<_> = seeds.filter_map(|seed| drill().run(seed).err()).take(20).collect();
    assert_eq!(failures, []);
}

#[test]
fn promotion_seeds_elect_a_successor_of_a_lost_leader() {
    let seeds = seeds::selected(200);
    let failures: Vec<_> =
        seeds.filter_map(|seed| cluster().promotion_drill().run(seed).err()).take(20).collect();
    assert_eq!(failures, []);
}

#[test]
fn busy_seeds_resend_no_entries_and_resume_promptly() {
    let seeds = seeds::selected(200);
    let failures: Vec<_> = seeds.filter_map(|seed| cluster().busy_drill().run(seed).err()).take(20).collect();
    assert_eq!(failures, []);
}

#[test]
fn replacement_seeds_lose_nothing_and_end_with_a_leader() {
    let runs = seeds::map(seeds::selected(3000), |seed| cluster().replacement_drill().run(seed).err());
    let failures: Vec<_> = runs.into_iter().flatten().map(|violation| violation.to_string()).collect();
    assert!(
        failures.is_empty(),
        "{} fail:\n{}",
        failures.len(),
        failures[..failures.len().min(20)].join("\n")
    );
}

#[test]
#[ignore = "full tier"]
fn every_shortcut_is_caught() {
    const TWICE: &str = "applied a second time";
    for (shortcut, simulation, harm) in [
        (Shortcut::IgnoreStamp, cluster as fn() -> Simulation, TWICE),
        (Shortcut::RepeatInNewTerm, cluster, TWICE),
        (Shortcut::RepeatInNewTerm, cluster, "reported as failed, and applied"),
        (Shortcut::RepeatAfterSnapshot, cluster, TWICE),
        (Shortcut::KeepUndeliveredRecord, cluster, TWICE),
        (Shortcut::CampaignOnEveryRefusal, drill, "a needless election"),
        (Shortcut::ForceVotes, drill, "a needless election"),
        (Shortcut::ApplyBeforeAppend, cluster, "applied before it is logged"),
        (Shortcut::ServeLaterRounds, cluster, "a stale read"),
    ] {
        let run =
            |seed| simulation().with_replicas(move |replica| replica.take_shortcut(shortcut)).run(seed).err();
        let caught = (0..2000).filter_map(run).find(|violation| violation.what.contains(harm));
        let caught = caught.unwrap_or_else(|| panic!("{shortcut:?} goes unnoticed"));
        println!("{shortcut:?}: {caught}");
        simulation().run(caught.seed).expect("the seed is at fault, not the shortcut");
    }
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum Mistake {
    IgnoresSnapshots,
    MergesSnapshots,
    ForgetsTicket,
}

/// A command takes or frees a seat, unless it is empty, and gets the next ticket.
#[derive(Default)]
struct Seats {
    taken: BTreeSet<u8>,
    ticket: u8,
    mistake: Option<Mistake>,
}

impl Replicated for Seats {
    type Output = u8;

    fn apply(&mut self, command: &[u8]) -> io::Result<u8> {
        assert!(command.iter().all(|seat| *seat < 8));
        self.taken = &self.taken ^ &command.iter().copied().collect();
        self.ticket = self.ticket.wrapping_add(1);
        Ok(self.ticket)
    }

    fn snapshot(&self) -> io::Result<Vec<u8>> {
        let ticket = if self.mistake == Some(Mistake::ForgetsTicket) { 0 } else { self.ticket };
        Ok([ticket].iter().chain(&self.taken).copied().collect())
    }

    fn restore(&mut self, snapshot: &[u8]) -> io::Result<()> {
        match self.mistake {
            Some(Mistake::IgnoresSnapshots) => return Ok(()),
            Some(Mistake::MergesSnapshots) => {}
            _ => self.taken.clear(),
        }
        self.ticket = snapshot[0];
        self.taken.extend(&snapshot[1..]);
        Ok(())
    }
}

fn any_seat(_: &Seats, random: &mut Random) -> Vec<u8> {
    vec![random.below(8) as u8]
}

#[test]
fn a_sound_state_passes_and_has_a_member_replaced_in_every_run() {
    let seeds = seeds::selected(1000);
    for seed in seeds.clone().take(seeds.count().div_ceil(20)) {
        let outcome = Simulation::replicated_with_outputs(Seats::default, any_seat).run(seed).unwrap();
        assert!(outcome.counts.of(Seen::MemberChange) >= 3, "seed {seed}");
    }
}

#[test]
fn mistakes_in_snapshots_are_caught_in_every_run() {
    let seats = |mistake| move || Seats { mistake: Some(mistake), ..Seats::default() };
    for seed in 0..50 {
        for (simulation, advice) in [
            (Simulation::replicated(seats(Mistake::IgnoresSnapshots), |_, _| Vec::new()), "must replace"),
            (Simulation::replicated(seats(Mistake::MergesSnapshots), any_seat), "must replace"),
            (Simulation::replicated_with_outputs(seats(Mistake::ForgetsTicket), any_seat), "omits a field"),
        ] {
            let violation = simulation.run(seed).unwrap_err();
            assert!(violation.what.contains(advice), "{violation}");
        }
    }
}

#[test]
#[ignore = "full tier"]
fn scripts_pass_on_sound_machines() {
    oxetcd_sim::check(Config::with_cases(100), cluster).unwrap();
    oxetcd_sim::check(Config::with_cases(30), || {
        Simulation::replicated_with_outputs(Seats::default, any_seat)
    })
    .unwrap();
}

#[test]
fn a_failure_shrinks_to_the_commands_that_cause_it() {
    let simulation = || {
        Simulation::replicated_with_outputs(Seats::default, |seats, random| {
            assert!(!seats.taken.is_superset(&[3, 5].into()), "seats 3 and 5 are both taken");
            any_seat(seats, random)
        })
    };
    let config = || Config { rng_seed: RngSeed::Fixed(7), ..Config::default() };
    let failure = oxetcd_sim::check(config(), simulation).unwrap_err();
    let report = failure.to_string();
    println!("{report}");
    for part in [r#"propose "\x03""#, r#"propose "\x05""#, "both taken", "PROPTEST_RNG_SEED=7"] {
        assert!(report.contains(part), "no {part} in: {report}");
    }
    assert!(failure.steps.len() <= 6, "{report}");
    assert_eq!(oxetcd_sim::check(config(), simulation), Err(failure));
}

/// Keeps its state through a crash but forgets its applied index, so it applies the log a second time.
struct ForgetsIndex(Chain);

impl Machine for ForgetsIndex {
    fn request(&mut self, context: &mut Context<'_>) -> Check {
        self.0.request(context)
    }

    fn apply(&mut self, command: Command, context: &mut Context<'_>) -> Check {
        self.0.apply(command, context)
    }

    fn snapshot(&self) -> Check<Bytes> {
        self.0.snapshot()
    }

    fn restore(&mut self, snapshot: Bytes) -> Check {
        self.0.restore(snapshot)
    }

    fn recover(&mut self, _: bool, _: &mut Random) -> Check<Option<u64>> {
        Ok(Some(0))
    }
}

#[test]
fn a_failure_shrinks_to_the_faults_that_cause_it() {
    let config = Config { rng_seed: RngSeed::Fixed(7), ..Config::default() };
    let failure = oxetcd_sim::check(config, || Simulation::new(|| ForgetsIndex(Chain(1)))).unwrap_err();
    println!("{failure}");
    let is_crash = |step: &String| ["crash", "killed", "will fail"].iter().any(|word| step.contains(word));
    assert!(failure.steps.len() <= 5 && failure.steps.iter().any(is_crash), "{failure}");
}
