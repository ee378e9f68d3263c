//! One run: a cluster is bootstrapped and used, some disks have an accident, the members return in any order,
//! and then the faults end.

use super::{
    member::change,
    oracle::Oracle,
    store::{Command, Disk, Store},
    world::{Cluster, STEP, World},
};
use oxetcd_consensus::{raftpb::ConfChangeType, replica::Input};
use oxetcd_sim::Random;
use std::{collections::BTreeMap, time::Duration};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Accident {
    Wiped,
    RolledBack,
    Restored,
    Damaged,
}

/// How often things happen, in thousandths of the steps.
#[derive(Clone, Copy)]
pub(super) struct Rates {
    pub(super) writes: u64,
    pub(super) compactions: u64,
    pub(super) faults: u64,
}

pub(super) const CALM: Rates = Rates { writes: 10, compactions: 0, faults: 0 };

pub(super) struct Story {
    pub(super) cluster: Cluster,
    pub(super) random: Random,
}

/// Runs `seed`.
pub(super) fn run(seed: u64) -> Oracle {
    let mut random = Random::new(seed);
    let size = random.pick(&[2, 3, 3, 3, 3, 5]).unwrap();
    // Under kubeadm, the first member bootstraps the cluster alone.
    let founders = if random.chance(250) { 1 } else { size };
    let cluster = Cluster::new(random.number(), size, founders, random.chance(200));
    let mut story = Story { cluster, random };
    story.bootstrap();
    story.pass_some(8);
    let old_disks = story.copy_disks();
    story.pass_some(12);
    let accident = story.random.pick(&[
        None,
        Some(Accident::Wiped),
        Some(Accident::RolledBack),
        Some(Accident::RolledBack),
        Some(Accident::Restored),
        Some(Accident::Damaged),
    ]);
    let real_disks =
        accident.flatten().map(|accident| story.strike(accident, &old_disks)).unwrap_or_default();
    story.pass_some(30);
    if story.random.chance(300) {
        story.copy_back(real_disks);
    }
    story.end();
    std::mem::take(&mut story.cluster.world().oracle)
}

impl Story {
    pub(super) fn bootstrap(&mut self) {
        let ids = self.cluster.world().ids();
        let founders = self.cluster.world().founders.clone();
        for id in &founders {
            self.cluster.world().kill(*id, 1000);
        }
        for id in ids {
            if !founders.contains(&id) {
                let change = change(ConfChangeType::ConfChangeAddNode, id);
                self.cluster.world().process(1).unwrap().inbox.push(Input::ConfChange(change));
                assert!(self.pass_until(|world| world.store(1).members.contains_key(&id)));
                self.cluster.world().kill(id, 100);
            }
            assert!(self.pass_until(|world| world.serves(id)), "{id} never serves");
        }
        self.cluster.world().propose(1, Command::Put);
        assert!(self.pass_until(|world| world.ids().iter().all(|id| world.store(*id).revision() > 1)));
    }

    pub(super) fn pass_until(&mut self, is_done: impl Fn(&World) -> bool) -> bool {
        (0..6000).any(|_| {
            self.step(CALM);
            is_done(&self.cluster.world())
        })
    }

    /// Lets up to `most_s` pass, under a load and faults that differ from one call to the next.
    pub(super) fn pass_some(&mut self, most_s: u64) {
        let rates = Rates {
            writes: self.random.pick(&[0, 20, 200]).unwrap(),
            compactions: self.random.pick(&[0, 0, 5]).unwrap(),
            faults: self.random.pick(&[0, 2, 8]).unwrap(),
        };
        let steps = self.random.between(most_s * 250, most_s * 1000) / STEP.as_millis() as u64;
        for _ in 0..steps {
            self.step(rates);
        }
    }

    pub(super) fn step(&mut self, rates: Rates) {
        self.cluster.step();
        let world = &mut *self.cluster.world();
        let random = &mut self.random;
        world.check_recovered();
        let id = random.pick(&world.ids()).unwrap();
        if world.serves(id) && random.chance(rates.writes) {
            world.propose(id, if random.chance(700) { Command::Put } else { Command::Other });
        }
        if world.serves(id) && random.chance(rates.compactions) {
            let revision = world.store(id).revision() - random.pick(&[0, 0, 3]).unwrap();
            world.propose(id, Command::Compact(revision));
        }
        if world.serves(id) && random.chance(rates.writes / 10) {
            world.disk(id).release_log();
            let applied = world.store(id).applied.0;
            world.process(id).unwrap().inbox.push(Input::Applied(applied));
        }
        if world.process(id).is_some() && random.chance(rates.faults) {
            let until = world.now + Duration::from_millis(random.between(100, 8000));
            let fault = random.pick(&["crashes", "is cut off", "freezes", "crashes with all"]).unwrap();
            world.trace(format_args!("{id} {fault} until {until:?}"));
            match fault {
                "crashes" => world.kill(id, 8000),
                "is cut off" => world.machine(id).cut_until = until,
                "freezes" => world.machine(id).frozen_until = until,
                _ => {
                    let running: Vec<_> =
                        world.ids().into_iter().filter(|id| world.process(*id).is_some()).collect();
                    for id in running {
                        world.kill(id, 3000);
                    }
                }
            }
        }
    }

    /// Takes snapshots of all disks, at once or one after another.
    fn copy_disks(&mut self) -> BTreeMap<u64, Disk> {
        let ids = self.cluster.world().ids();
        let steps = self.random.pick(&[0, 30]).unwrap();
        let copy = |id| {
            for _ in 0..steps {
                self.step(Rates { writes: 200, ..CALM });
            }
            (id, self.cluster.world().disk(id).clone())
        };
        ids.into_iter().map(copy).collect()
    }

    /// Lets some disks have `accident`, and returns them as they were. The survivors may be down or cut off
    /// for a while.
    fn strike(&mut self, accident: Accident, old_disks: &BTreeMap<u64, Disk>) -> BTreeMap<u64, Disk> {
        let world = &mut *self.cluster.world();
        let random = &mut self.random;
        let mut ids = world.ids();
        ids.sort_by_cached_key(|_| random.number());
        let most = if accident == Accident::Damaged { ids.len() / 2 } else { ids.len() - 1 };
        let (victims, survivors) = ids.split_at(random.between(1, most as u64) as usize);
        world.trace(format_args!("{victims:?} are {accident:?}"));
        world.oracle.victims.extend(victims);
        world.oracle.seen.insert(format!("{accident:?}"));
        for id in survivors {
            let until = world.now + Duration::from_millis(random.between(0, 25_000));
            match random.below(3) {
                0 => world.kill(*id, 25_000),
                1 => world.machine(*id).cut_until = until,
                _ => {}
            }
        }
        let strike = |&id| {
            let disk = match accident {
                Accident::RolledBack => old_disks[&id].clone(),
                Accident::Restored if world.founders.contains(&id) => {
                    Disk::restored(&old_disks[&1].store, &world.founders)
                }
                Accident::Wiped | Accident::Restored => Disk::default(),
                Accident::Damaged => {
                    Disk { store: Store { damage: id, ..world.store(id).clone() }, ..world.disk(id).clone() }
                }
            };
            world.kill(id, 100);
            // No disk is exchanged within three election timeouts.
            world.machine(id).start_at =
                Some(world.now + Duration::from_millis(random.between(3000, 10_000)));
            (id, std::mem::replace(world.disk(id), disk))
        };
        victims.iter().map(strike).collect()
    }

    /// Copies the real data over those of the victims that have never got a leader, as `cp` does: the
    /// refusals stay.
    fn copy_back(&mut self, real_disks: BTreeMap<u64, Disk>) {
        let world = &mut *self.cluster.world();
        for (id, real) in real_disks {
            if world.serves(id)
                || world.store(id).damage != 0
                || world.store(id).applied >= real.store.applied
            {
                continue;
            }
            world.trace(format_args!("{id} gets its data back"));
            world.kill(id, 3000);
            let disk = world.disk(id);
            *disk = Disk { stored: disk.stored.clone(), ..real };
            world.oracle.returned.insert(id);
        }
    }

    /// Ends the faults, and checks who serves.
    fn end(&mut self) {
        {
            let world = &mut *self.cluster.world();
            world.trace(format_args!("the faults end"));
            let now = world.now;
            for machine in world.machines.values_mut() {
                (machine.cut_until, machine.frozen_until, machine.start_at) = (now, now, Some(now));
            }
        }
        if !self.pass_until(|world| world.unsettled().is_none()) {
            let world = &mut *self.cluster.world();
            world.fail(world.unsettled().unwrap());
        }
    }
}
