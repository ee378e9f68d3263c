//! Runs the core in clusters whose members restart, lead, stall, install snapshots and differ in their
//! settings, with clocks that jump and a store that fails. [`oracle`] has what must hold throughout;
//! [`Cluster::recover`] what must hold at the end.
//!
//! `SIM_SEEDS` and `SIM_FIRST` select the seeds, and `SIM_TRACE=1` prints the store at a violation.

mod member;
mod oracle;
mod world;

use super::{Host, Keys, Object, Rule, SECOND, Settings, Target};
use member::{Member, spawn};
use oxetcd_testkit::seeds;
use std::{
    cell::Cell,
    rc::Rc,
    task::{Context, Waker},
};
use world::{Client, Entry, Faults, Running, STEP_US, World};

thread_local! {
    /// The rule that is switched off in this thread's runs.
    pub(super) static BROKEN: Cell<Option<Rule>> = const { Cell::new(None) };
}

const START_US: i64 = 1_900_000_000 * SECOND;
const DAY_US: i64 = 86_400 * SECOND;

/// The faults that a run may have.
#[derive(Clone, Copy)]
struct FaultKinds {
    /// Crashes, snapshots and overflows, which may leave gaps.
    has_gaps: bool,
    /// Whether the store loses objects.
    has_losses: bool,
    /// The clocks that jump. The archive needs either the members' or the store's to be right.
    jumps_members: bool,
    jumps_store: bool,
}

struct Cluster {
    world: Rc<World>,
    members: Vec<Member>,
    running: Vec<Running>,
    allowed: FaultKinds,
}

impl Cluster {
    fn new(seed: u64) -> Cluster {
        let mut rng = fastrand::Rng::with_seed(seed);
        let bootstrap =
            Entry { id: 0, revision: 1, is_change: false, is_large: false, committed_us: START_US };
        let world = Rc::new(World {
            is_sorted: rng.bool(),
            page: [3, 8, 1000][rng.usize(..3)],
            retention_us: [0, 15 * SECOND][rng.usize(..2)],
            faults: Faults { is_down: rng.u8(..4) == 0, is_slow: rng.bool(), ..Faults::default() }.into(),
            rng: rng.into(),
            now_us: START_US.into(),
            log: vec![bootstrap].into(),
            leader: 0.into(),
            objects: Default::default(),
            lost_us: 0.into(),
            wiped_us: 0.into(),
            spawned: Default::default(),
            violation: Default::default(),
        });
        world.faults.borrow_mut().lists_nothing = world.one_in(30);
        let mixed = [Keys::Recipients(1), Keys::Recipients(2), Keys::None];
        let keys: &[Keys] = world.pick(&[&mixed[2..], &mixed[2..], &mixed[..1], &mixed]);
        let member = |_| Member {
            settings: Settings {
                cluster_id: 1,
                interval_us: world.pick(&[SECOND / 2, SECOND, 2 * SECOND]),
                base_interval_us: world.pick(&[5 * SECOND, 20 * SECOND, DAY_US]),
                retention_us: world.retention_us * world.pick(&[1, 1, 2]),
                keys: world.pick(keys),
                is_forced: false,
            },
            process: None,
            applied: 0,
            saved: None,
            skew_us: Rc::default(),
        };
        let members = (0..world.pick(&[1, 3, 3])).map(member).collect();
        let clocks = world.below(4);
        let has_gaps = !world.one_in(3);
        let has_losses = world.one_in(3);
        let allowed =
            FaultKinds { has_gaps, has_losses, jumps_members: clocks < 2, jumps_store: clocks == 2 };
        let mut cluster = Cluster { world, members, running: Vec::new(), allowed };
        cluster.start_all();
        cluster
    }

    fn start_all(&mut self) {
        for (number, member) in
            self.members.iter_mut().enumerate().filter(|(_, member)| member.process.is_none())
        {
            member.start(&self.world, number);
        }
    }

    fn stop(&self, number: usize) {
        let running =
            self.members[number].process.iter().filter(|process| process.stopping_us.get().is_none());
        for process in running {
            process.stopping_us.set(Some(self.world.now_us.get()));
        }
    }

    fn step(&mut self, writes: bool) {
        let world = &self.world.clone();
        world.now_us.set(world.now_us.get() + STEP_US);
        let is_serving = |member: &Member| {
            member.process.as_ref().is_some_and(|process| process.stopping_us.get().is_none())
        };
        if writes && self.members.iter().any(is_serving) && world.one_in(3) {
            let is_change = !world.one_in(8);
            world.commit(i64::from(is_change), is_change, self.allowed.has_gaps && world.one_in(12));
        }
        for member in &mut self.members {
            member.step(world);
        }
        self.running.append(&mut world.spawned.borrow_mut());
        self.running
            .retain_mut(|work| work.as_mut().poll(&mut Context::from_waker(Waker::noop())).is_pending());
        if world.one_in(6)
            && let Some(process) = &self.members[world.below(self.members.len())].process
        {
            oracle::check_age(world, process);
        }
    }

    fn run(&mut self, seconds: i64, writes: bool) {
        for _ in 0..seconds * SECOND / STEP_US {
            self.step(writes);
        }
    }

    /// Injects or ends one random fault, or starts a concurrent restore or verification.
    fn disturb(&mut self) {
        let world = self.world.clone();
        let allowed = self.allowed;
        let number = world.below(self.members.len());
        let jump_us = world.pick(&[0, 0, DAY_US, -DAY_US, 600 * SECOND]);
        let process =
            self.members[number].process.clone().filter(|process| process.stopping_us.get().is_none());
        match (world.below(18), process) {
            (0, _) => world.faults.borrow_mut().is_down = world.one_in(2),
            (1, _) => world.faults.borrow_mut().is_full = world.one_in(3),
            (2, _) => world.faults.borrow_mut().is_slow = world.one_in(2),
            (3, _) => self.stop(number),
            (4, _) => {
                for number in 0..self.members.len() {
                    self.stop(number);
                }
            }
            (5..=7, _) => self.start_all(),
            (8, _) => {
                // The number after the last member stands for an official etcd, which uploads nothing.
                world.leader.set(world.below(self.members.len() + 1));
                world.commit(0, false, false);
            }
            (9, Some(process)) => {
                process.stalled_until_us.set(world.now_us.get() + world.pick(&[2, 12]) * SECOND)
            }
            (10, _) if allowed.has_gaps => self.members[number].crash(&world),
            (11, _) if allowed.has_gaps => {
                for member in &mut self.members {
                    member.crash(&world);
                }
            }
            (12, Some(process)) if allowed.has_gaps => process.install_snapshot(),
            (13, _) if allowed.has_losses => self.lose_objects(world.one_in(3)),
            (14, _) if allowed.jumps_members => self.members[number].skew_us.set(jump_us),
            (14, _) if allowed.jumps_store => world.faults.borrow_mut().skew_us = jump_us,
            (15, _) => {
                let store = Client { world: world.clone(), is_ideal: false, is_far: world.one_in(2) };
                spawn(&world, async move { drop(oracle::verify(&store).await) }, || false);
            }
            _ => {
                let store = Client { world: world.clone(), is_ideal: false, is_far: world.one_in(2) };
                let target = self.target();
                spawn(&world, async move { drop(oracle::restore(&store, target).await) }, || false);
            }
        }
    }

    /// Draws a random target for a restore.
    fn target(&self) -> Target {
        let world = &self.world;
        let time_us = START_US + world.below((world.now_us.get() - START_US) as usize + 1) as i64;
        world.pick(&[
            Target::Newest,
            Target::Revision(world.revision_at(time_us)),
            Target::Time(time_us),
            Target::Time(time_us),
        ])
    }

    /// Deletes all objects, or about a quarter of them.
    fn lose_objects(&self, is_all: bool) {
        let world = &self.world;
        world.objects.borrow_mut().retain(|_, _| !is_all && !world.one_in(4));
        world.lost_us.set(world.now_us.get());
        world.wiped_us.set(if is_all { world.now_us.get() } else { 0 });
    }

    /// Runs until all members have an age of 0 and the newest revision restores, which must take no more than
    /// minutes.
    fn settle(&mut self, after: &str) {
        let world = self.world.clone();
        let is_current = |member: &Member| {
            member.process.as_ref().is_some_and(|process| process.tail().age_us(process.now()).is_none())
        };
        for _ in 0..100 {
            self.start_all();
            self.run(3, false);
            let revision = world.revision_at(i64::MAX);
            if self.members.iter().all(is_current)
                && oracle::restore_now(&world, Target::Newest).contains(&revision)
            {
                return;
            }
        }
        world.require(false, || format!("the archive does not recover after {after}"));
    }

    /// Restarts the members one by one with other recipients.
    fn rotate_recipients(&mut self, key: u16) {
        for number in 0..self.members.len() {
            self.stop(number);
            self.members[number].settings.keys = Keys::Recipients(key);
            while self.members[number].process.is_some() {
                self.step(true);
            }
            self.start_all();
        }
        self.settle("a change of recipients");
        let needs_no_other = oracle::restores_with(&self.world, key);
        self.world
            .require(needs_no_other, || "the new key alone does not restore the newest state".to_owned());
    }

    /// Ends all faults, and checks that the archive then does its job.
    fn recover(&mut self) {
        let world = self.world.clone();
        let listed_nothing = world.faults.take().lists_nothing;
        for member in &self.members {
            member.skew_us.set(0);
        }
        let keys = self.members[0].settings.keys;
        if self.members.iter().any(|member| member.settings.keys != keys) || world.one_in(4) {
            self.rotate_recipients(3);
        }
        self.settle("the faults");
        if !self.allowed.has_gaps
            && world.lost_us.get() == 0
            && world.retention_us == 0
            && self.members.len() == 1
        {
            let revisions: Vec<_> =
                oracle::restorable(&world).iter().map(|index| world.entry(*index).revision).collect();
            // The archive must reach back at least to the member's last start.
            let started_us = self.members[0].process.as_ref().map_or(0, |process| process.born_us);
            let first = revisions.iter().copied().fold(world.revision_at(started_us), i64::min);
            let gap = (first..=world.revision_at(i64::MAX)).find(|revision| !revisions.contains(revision));
            world.require(gap.is_none() || listed_nothing, || {
                format!("revision {gap:?} is in a gap without a cause")
            });
        }
        for _ in 0..8 {
            drop(oracle::restore_now(&world, self.target()));
        }

        self.run(15, true);
        self.settle("writes");
        self.run(8, true);
        let time_us = world.now_us.get() - 3 * SECOND;
        self.settle("writes");
        let exact = world.revision_at(time_us - SECOND)..=world.revision_at(time_us + SECOND);
        let restored = oracle::restore_now(&world, Target::Time(time_us));
        let is_exact = restored.iter().any(|revision| exact.contains(revision));
        let may_have_expired = world.now_us.get() - time_us > world.retention_us && world.retention_us > 0;
        world.require(is_exact || may_have_expired, || "earlier faults spoil a restore to a time".to_owned());

        if world.retention_us > 0 {
            self.check_retention_in_full_store();
        } else if self.allowed.has_losses {
            self.lose_objects(false);
            self.settle("a loss in an idle cluster");
        } else if self.members.len() > 1 && world.one_in(2) {
            self.check_crash_during_outage();
        }
    }

    /// A member that crashes in an outage and is the first to reach the store must cause no gap: the others
    /// hold the entries.
    fn check_crash_during_outage(&mut self) {
        let world = self.world.clone();
        let first = self.world.last_index();
        world.faults.borrow_mut().is_down = true;
        for _ in 0..12 {
            world.commit(1, true, false);
        }
        self.run(3, false);
        self.members[0].crash(&world);
        let until_us = world.now_us.get() + world.pick(&[5, 70]) * SECOND;
        for other in self.members.iter().flat_map(|member| &member.process) {
            other.paused_until_us.set(until_us);
        }
        self.start_all();
        self.run(3, false);
        world.faults.borrow_mut().is_down = false;
        self.settle("a crash in an outage");
        let restorable = oracle::restorable(&world);
        let gap = (first + 1..=first + 12).find(|index| !restorable.contains(index));
        world.require(gap.is_none(), || format!("entry {gap:?} was released, but never uploaded"));
    }

    /// A store that refuses all writes must still have its expired bases deleted.
    fn check_retention_in_full_store(&mut self) {
        let world = self.world.clone();
        world.leader.set(0);
        world.faults.borrow_mut().is_full = true;
        self.run(90, false);
        let objects = world.objects.borrow();
        let is_past = |time_us| (START_US..world.now_us.get()).contains(&time_us);
        let all =
            || objects.values().map(|content| content.stored).filter(|stored| is_past(stored.modified_us));
        let heads =
            all().filter_map(|stored| if let Object::Head(head) = stored.object { Some(head) } else { None });
        let Some(head) = heads.max_by_key(|head| head.last.index) else { return };
        let mut bases: Vec<_> = all()
            .filter_map(|stored| if let Object::Part(part) = stored.object { Some(part) } else { None })
            .filter(|part| {
                part.chain == head.chain && part.number == part.count && is_past(part.mark.time_us)
            })
            .map(|part| part.mark.index)
            .collect();
        bases.dedup();
        world.require(bases.len() <= 1 || world.lost_us.get() > 0, || {
            format!("a full store keeps the bases {bases:?}")
        });
    }
}

/// The first violation in the run of `seed`.
fn violation(seed: u64) -> Option<String> {
    let mut cluster = Cluster::new(seed);
    let mut writes = true;
    for _ in 0..50 {
        writes ^= cluster.world.one_in(if writes { 10 } else { 4 });
        let seconds = cluster.world.pick(&[0, 1, 2, 4]);
        cluster.run(seconds, writes);
        cluster.disturb();
    }
    cluster.recover();
    // Breaks the reference cycle between the world and its tasks.
    drop(cluster.world.spawned.take());
    cluster.world.violation.take()
}

#[test]
fn invariants_hold_for_all_seeds() {
    let failure = |seed| Some(format!("SIM_FIRST={seed} {}", violation(seed)?));
    let failed: Vec<_> = seeds::map(seeds::selected(300), failure).into_iter().flatten().collect();
    assert!(failed.is_empty(), "{} seeds fail:\n{}", failed.len(), failed[..failed.len().min(30)].join("\n"));
}

#[test]
#[ignore = "full tier"]
fn disabling_any_rule_causes_a_violation() {
    let rules = [
        Rule::KeepLiveChains,
        Rule::ArchiveSnapshots,
        Rule::HoldFirstView,
        Rule::SaveTail,
        Rule::ListAsOfHead,
        Rule::DeleteWhenFull,
        Rule::AskStoreClock,
        Rule::SeeInListing,
        Rule::CheckPeriodically,
        Rule::RecordLag,
        Rule::RecordSkew,
        Rule::RefuteStamps,
        Rule::RefusePlaintext,
        Rule::ChainPerKeys,
        Rule::CloseChain,
        Rule::DropUnusedView,
    ];
    let is_unnoticed = |rule: &Rule| {
        BROKEN.set(Some(*rule));
        let found = (0..3000).find_map(|seed| Some((seed, violation(seed)?)));
        eprintln!("without {rule:?}: {found:?}");
        found.is_none()
    };
    assert_eq!(rules.into_iter().filter(is_unnoticed).collect::<Vec<_>>(), []);
}
