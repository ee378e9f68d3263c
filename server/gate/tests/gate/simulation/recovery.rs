//! Runs in which an operator acts: restores and forced starts beside old members, membership changes, and
//! damage that is found while the cluster serves.

use super::{
    member::change,
    oracle::Oracle,
    store::{Command, Disk, Store},
    story::{CALM, Rates, Story},
    world::{Cluster, STEP, World},
};
use oxetcd_consensus::{
    raftpb::ConfChangeType::{self, ConfChangeAddLearnerNode, ConfChangeAddNode, ConfChangeRemoveNode},
    replica::Input,
};
use oxetcd_sim::Random;
use std::time::Duration;

/// `--bump-revision`.
const BUMP: usize = 1000;
const BUSY: Rates = Rates { writes: 200, ..CALM };

/// Runs `seed`.
pub(super) fn run(seed: u64) -> Oracle {
    let mut random = Random::new(seed);
    let is_large = random.chance(200);
    let (plot, founders, is_large): (fn(&mut Story), _, _) = match seed % 6 {
        0 => (Story::restore_first_member, 1, is_large),
        1 => (Story::restore_all, 3, is_large),
        2 => (Story::force_new_cluster, 3, is_large),
        3 => (Story::replace_members, 3, is_large),
        4 => (Story::damage_learner, 3, is_large),
        // Held messages wait for no hash of a large store.
        _ => (Story::damage_leader, 3, false),
    };
    let cluster = Cluster::new(random.number(), 3, founders, is_large);
    let mut story = Story { cluster, random };
    story.bootstrap();
    plot(&mut story);
    std::mem::take(&mut story.cluster.world().oracle)
}

impl World {
    /// Ends the process of member `id` until the story starts it again.
    pub(super) fn stop(&mut self, id: u64) {
        self.kill(id, 100);
        self.machine(id).start_at = None;
    }

    fn leader(&self) -> Option<u64> {
        let leads = |id: &u64| {
            let process = self.machines[id].process.as_ref();
            process.is_some_and(|process| process.replica.node().status().leader == *id)
        };
        self.ids().into_iter().find(leads)
    }

    /// Notes an operator's recovery of `members`. The old members may then be refused or overwritten.
    pub(super) fn recovers(&mut self, members: &[u64]) {
        self.oracle.is_excused = true;
        self.oracle.seen.insert("Restored".into());
        for id in members {
            self.oracle.victims.insert(*id);
            self.oracle.recovered.insert(*id, self.store(*id).records.clone());
        }
    }
}

impl Story {
    /// As under kubeadm, the first member is restored alone, and the cluster grows again. Old members return.
    fn restore_first_member(&mut self) {
        self.restore(&[1]);
        self.expect_writes(&[1]);
        let old_members = self.random.pick(&[&[3][..], &[2, 3]]).unwrap();
        for id in old_members {
            self.cluster.world().kill(*id, 15_000);
        }
        self.pass(8, CALM);
        // A sole voter halts if an old leader addresses it.
        let kind = self.random.pick(&[ConfChangeAddNode, ConfChangeAddLearnerNode]).unwrap();
        if !self.change_members(1, kind, 4) {
            return;
        }
        self.cluster.world().kill(4, 15_000);
        self.pass(30, CALM);
        if old_members.len() == 1 {
            self.expect_writes(&[1, 4]);
        }
    }

    /// All members are restored, and then one of them starts on its old disk.
    fn restore_all(&mut self) {
        let old_disk = self.restore(&[1, 2, 3]);
        self.expect_writes(&[1, 2, 3]);
        self.cluster.world().stop(3);
        self.expect_writes(&[1, 2]);
        {
            let world = &mut *self.cluster.world();
            world.oracle.recovered.remove(&3);
            *world.disk(3) = old_disk;
            world.kill(3, 5000);
        }
        self.pass(30, CALM);
        self.expect_writes(&[1, 2]);
    }

    /// A voter or a learner is forced while the others run on, and its new cluster grows.
    fn force_new_cluster(&mut self) {
        self.add(ConfChangeAddLearnerNode, 4);
        self.pass_some(8);
        self.end_faults(&[1, 2, 3, 4]);
        let id = self.random.between(1, 4);
        self.cluster.world().stop(id);
        self.pass(6, BUSY);
        {
            let world = &mut *self.cluster.world();
            world.machine(id).is_forced = true;
            world.kill(id, 100);
            world.recovers(&[id]);
        }
        self.pass(3, CALM);
        self.expect_writes(&[id]);
        self.change_members(id, ConfChangeAddNode, 5);
        self.cluster.world().kill(5, 5000);
        self.expect_writes(&[id, 5]);
    }

    /// Members are replaced while member 1 is down, so that it may know none of those that need its vote.
    fn replace_members(&mut self) {
        self.pass_some(8);
        self.end_faults(&[1, 2, 3]);
        if self.random.chance(500) {
            self.restore(&[1, 2, 3]);
            self.expect_writes(&[1, 2, 3]);
            // Nothing is left of the old cluster, so no guard may fire from now on.
            self.cluster.world().oracle = Oracle::default();
        }
        self.cluster.world().stop(1);
        let mut others = vec![2, 3];
        for new in 4..=self.random.between(4, 5) {
            let old = others.remove(0);
            self.change_members(old, ConfChangeAddLearnerNode, new);
            self.cluster.world().kill(new, 100);
            self.expect_writes(&[old, new]);
            self.change_members(new, ConfChangeAddNode, new);
            self.change_members(new, ConfChangeRemoveNode, old);
            self.cluster.world().stop(old);
            others.push(new);
            self.expect_writes(&others);
        }
        if self.random.chance(500) {
            self.cluster.world().stop(others.remove(0));
        }
        self.cluster.world().kill(1, 5000);
        others.push(1);
        self.expect_writes(&others);
    }

    /// A learner starts with damaged records, while it may reach only some of the voters.
    fn damage_learner(&mut self) {
        self.add(ConfChangeAddLearnerNode, 4);
        {
            let world = &mut *self.cluster.world();
            world.oracle.victims.insert(4);
            world.disk(4).store.damage = 4;
            world.kill(4, 100);
            // It finds no voter at its first check, and later only some of them.
            world.machine(4).cut_until = world.now + Duration::from_secs(2);
            world.machine(4).cut_from = (1..=3).filter(|_| self.random.chance(500)).collect();
            // Raft's first messages would reveal the damage of a small store before the learner has joined.
            world.is_large = true;
        }
        self.pass(120, CALM);
        self.end_faults(&[1, 2, 3]);
        let world = &mut *self.cluster.world();
        if world.store(1).has_alarm {
            world.fail("a learner has stopped the voters' writes".into());
        }
    }

    /// The leader's records are damaged while it serves, and a follower that lags returns.
    fn damage_leader(&mut self) {
        self.expect_writes(&[1, 2, 3]);
        self.pass(2, CALM);
        let Some(leader) = self.cluster.world().leader() else { return };
        let follower = leader % 3 + 1;
        self.cluster.world().stop(follower);
        self.pass(20, BUSY);
        {
            let world = &mut *self.cluster.world();
            world.oracle.victims.insert(leader);
            world.disk(leader).store.damage = leader;
            world.kill(follower, 100);
        }
        for _ in 0..1000 {
            self.step(CALM);
        }
        let world = &mut *self.cluster.world();
        if world.store(follower).damage != 0 {
            world.fail(format!("{follower} installs a damaged snapshot"));
        } else if !world.store(leader).has_alarm {
            world.fail(format!("nobody reports the damage of {leader}"));
        }
    }

    /// Saves a backup, writes on, stops all members, and restores `members`. Returns the old disk of member
    /// 3.
    fn restore(&mut self, members: &[u64]) -> Disk {
        let mut backup = self.cluster.world().store(1).clone();
        for _ in 0..self.random.between(1, 3) {
            self.pass_some(12);
        }
        self.end_faults(&[1, 2, 3]);
        let world = &mut *self.cluster.world();
        if self.random.chance(700) {
            backup = bumped(backup);
        }
        for id in world.ids() {
            world.stop(id);
        }
        let old_disk = world.disk(3).clone();
        for id in members {
            *world.disk(*id) = Disk::restored(&backup, members);
            world.kill(*id, 1000);
        }
        world.recovers(members);
        old_disk
    }

    /// Lets up to `most_s` pass.
    fn pass(&mut self, most_s: u64, rates: Rates) {
        let steps = self.random.between(most_s * 500, most_s * 1000) / STEP.as_millis() as u64;
        for _ in 0..steps {
            self.step(rates);
        }
    }

    fn end_faults(&mut self, members: &[u64]) {
        for id in members {
            let world = &mut *self.cluster.world();
            let now = world.now;
            let machine = world.machine(*id);
            (machine.cut_until, machine.frozen_until, machine.start_at) = (now, now, Some(now));
        }
        self.expect_writes(members);
    }

    fn add(&mut self, kind: ConfChangeType, id: u64) {
        self.change_members(1, kind, id);
        self.cluster.world().kill(id, 100);
        self.expect_writes(&[1, id]);
    }

    /// Changes member `id` at member `through`. Returns whether that member has applied the change.
    fn change_members(&mut self, through: u64, kind: ConfChangeType, id: u64) -> bool {
        self.cluster.world().machines.entry(id).or_default();
        let roles = self.cluster.world().store(through).conf_state();
        let propose = |world: &mut World| {
            if let Some(process) = world.process(through) {
                process.inbox.push(Input::ConfChange(change(kind, id)));
            }
        };
        self.retry(propose, |world| world.store(through).conf_state() != roles)
    }

    /// Checks that all `members` serve, and apply a new write.
    fn expect_writes(&mut self, members: &[u64]) {
        let first = self.cluster.world().next_id();
        let has_written = |world: &World| {
            members.iter().all(|id| world.serves(*id) && world.store(*id).records.last() > Some(&first))
        };
        let put = |world: &mut World| {
            world.propose(members[0], Command::Put);
        };
        if !self.retry(put, has_written) {
            self.cluster.world().fail(format!("{members:?} do not serve"));
        }
    }

    /// Repeats `request` every three seconds until it `is_done`, for up to a minute.
    fn retry(&mut self, request: impl Fn(&mut World), is_done: impl Fn(&World) -> bool) -> bool {
        (0..20).any(|_| {
            request(&mut self.cluster.world());
            (0..150).any(|_| {
                self.step(CALM);
                is_done(&self.cluster.world())
            })
        })
    }
}

/// `backup` after `--bump-revision` and `--mark-compacted`.
pub(super) fn bumped(mut backup: Store) -> Store {
    backup.records.extend([0; BUMP]);
    backup.compacted = backup.revision();
    backup
}
