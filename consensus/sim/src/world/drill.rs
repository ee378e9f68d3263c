//! A failover drill: one fault at a time in a healthy cluster.
//!
//! Under random faults, any election and any timeout may be justified. Here a needless election, a slow one
//! and an unanswered write are violations.

use super::World;
use crate::machine::Check;
use crate::member::Process;
use crate::plan::{Release, TICK_MS};

const ELECTION_TICKS: u64 = 10;
pub(super) const ELECTION_MS: u64 = ELECTION_TICKS * TICK_MS;
/// A time in which no election timer runs out.
pub(super) const BRIEF_WAIT_MS: u64 = 3 * TICK_MS;

impl World {
    /// Runs the drill on a new world.
    pub(crate) fn failover_drill(&mut self) -> Check {
        if self.plan.initial_members == 1 {
            return Ok(());
        }
        let leader = self.start_healthy()?;
        let followers: Vec<u64> = self.up().into_iter().filter(|id| *id != leader).collect();
        self.survive_firewall(leader, &followers)?;
        self.lose_leader(leader, &followers)
    }

    /// Starts a new world without random faults, and returns its leader.
    pub(super) fn start_healthy(&mut self) -> Check<u64> {
        self.healed = true;
        self.plan.election_ticks = ELECTION_TICKS as usize;
        self.plan.heartbeat_ticks = 1;
        self.plan.batching = 0;
        self.plan.duplication = 0;
        self.plan.max_inflight = 512;
        // A snapshot would leave the fate of a write in doubt.
        self.plan.snapshot_entries = 1000;
        self.await_leader()?;
        self.pass(ELECTION_MS)?;
        Ok(self.leader().ok_or("the first leader has not lasted")?)
    }

    /// Refuses as many followers, and for as long, as must cause no election.
    fn survive_firewall(&mut self, leader: u64, followers: &[u64]) -> Check {
        let term = |world: &World| world.process(leader).map(|process| process.replica.node().term());
        let before = term(self);
        let (refused, time) = match self.plan.pre_vote && self.is_current(leader) {
            true => (&followers[..followers.len() / 2], 3 * ELECTION_MS),
            false => (followers, BRIEF_WAIT_MS),
        };
        self.firewall(leader, refused, time);
        self.pass(time + BRIEF_WAIT_MS)?;
        if term(self) != before {
            return Err(format!("a needless election: leader {leader} has refused {refused:?}").into());
        }
        Ok(())
    }

    /// Ends the leader, with or without refused connections, while the followers' writes are on their way.
    fn lose_leader(&mut self, leader: u64, followers: &[u64]) -> Check {
        let stamping: Vec<u64> =
            followers.iter().copied().filter(|id| self.is_current(*id) && self.is_current(leader)).collect();
        for &id in followers {
            self.run(id, Process::propose_empty)?;
            let pause = self.random.below(8);
            self.pass(pause)?;
        }
        self.stop(leader)?;
        let is_refusing = self.random.chance(700);
        if is_refusing {
            self.refuse(leader, followers);
        }
        if !(is_refusing && self.plan.pre_vote && stamping == followers) {
            self.await_leader()?;
        }
        self.pass(BRIEF_WAIT_MS)?;
        let waits = |id: &u64| self.process(*id).is_some_and(|process| !process.host.waiting.is_empty());
        if self.leader().is_none() || stamping.iter().any(waits) {
            return Err(format!("a slow failover: clients still wait for a successor of {leader}").into());
        }
        Ok(())
    }

    pub(super) fn is_current(&self, id: u64) -> bool {
        self.process(id).is_some_and(|process| process.host.release == Release::Current)
    }

    pub(super) fn await_leader(&mut self) -> Check {
        let end = self.now + 30 * ELECTION_MS;
        while self.leader().is_none() {
            if self.now > end {
                return Err("no leader is elected".into());
            }
            self.pass(TICK_MS)?;
        }
        Ok(())
    }

    /// Runs all events of the next `time` milliseconds.
    pub(crate) fn pass(&mut self, time: u64) -> Check {
        let end = self.now + time;
        while self.events.first_key_value().is_some_and(|((at, _), _)| *at <= end) {
            self.step()?;
        }
        self.now = end;
        Ok(())
    }
}
