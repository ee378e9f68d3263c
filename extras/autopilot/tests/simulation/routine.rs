//! An operator's routine jobs on a whole cluster. Each step waits until the member of the last one is ready.

use crate::world::{Check, Disk, Host, Losses, Process, Sabotage, World};
use oxetcd_autopilot::Listed;
use oxetcd_consensus::raftpb::ConfChangeType;

/// The names of the routine jobs in the oracle's counts.
pub(crate) const JOBS: [&str; 3] = ["a renewal", "a rolling move", "a replacement beside standing learners"];
/// The name of a learner that never runs autopilot.
pub(crate) const STANDING_LEARNER: &str = "standing";

/// How long the operator waits for a step.
const PATIENCE_MS: u64 = 120_000;

impl World {
    pub(crate) fn do_routine_job(&mut self) -> Check {
        let live: Vec<usize> = (0..self.hosts.len()).filter(|at| self.member(*at).is_some()).collect();
        let (job, done) = match self.random.below(3) {
            _ if live.len() < 3 => return Ok(()),
            _ if self.losses == Losses::None => (JOBS[0], self.renew(&live)),
            0 => (JOBS[1], self.move_all(&live)),
            1 => (JOBS[2], self.replace_beside_standing_learners(&live)),
            _ => return Ok(()),
        };
        *self.oracle.counts.entry(job).or_default() += 1;
        done.and_then(|()| self.settle()).map_err(|violation| format!("{job}: {violation}"))
    }

    /// Starts a new machine, and ends an old one, until none is left.
    fn renew(&mut self, old: &[usize]) -> Check {
        for at in old {
            let new = Host::new(self.hosts.len(), self.token, 0);
            self.seeds.insert(new.url.clone(), Some(new.name.clone()));
            self.hosts.push(new);
            self.run_until("the new member is ready", |world| world.is_ready(world.hosts.len() - 1))?;
            self.hosts[*at].process = Process::Removed;
            self.oracle.silenced.insert(self.hosts[*at].ran);
            let pause_ms = self.random.below(6000);
            self.run_for(pause_ms)?;
        }
        Ok(())
    }

    /// Restarts each member at a new address, which `--initial-cluster` does not name.
    fn move_all(&mut self, live: &[usize]) -> Check {
        for at in live.iter().copied() {
            let host = &mut self.hosts[at];
            (host.url, host.process) = (format!("http://moved-{at}"), Process::Down { until_ms: 0 });
            self.run_until("the moved member is ready", |world| world.is_ready(at))?;
        }
        Ok(())
    }

    /// Fills all places for learners, wipes a voter, and later removes the learners as the leader advises.
    fn replace_beside_standing_learners(&mut self, live: &[usize]) -> Check {
        let learner = |id: u64| Listed {
            id,
            name: STANDING_LEARNER.to_owned(),
            peer_urls: vec![format!("http://standing-{id}")],
            is_learner: true,
            has_served: false,
        };
        let learners: Vec<Listed> = (1..=self.limits.max_learners as u64).map(|n| learner(2 * n)).collect();
        self.oracle.has_warned = false;
        self.change_each(ConfChangeType::ConfChangeAddLearnerNode, &learners)?;
        self.run_for(20_000)?;
        let has_warned = self.oracle.has_warned;
        // The last member, so that the founders remain as seeds.
        let host = &mut self.hosts[live[live.len() - 1]];
        (host.disk, host.token, host.process) = (Disk::default(), self.token, Process::Down { until_ms: 0 });
        self.run_for(10_000)?;
        self.change_each(ConfChangeType::ConfChangeRemoveNode, &learners)?;
        if has_warned { Ok(()) } else { Err("no leader has warned".to_owned()) }
    }

    /// Proposes a change for each of `members` in turn, until the leader has applied it.
    fn change_each(&mut self, kind: ConfChangeType, members: &[Listed]) -> Check {
        let is_added = kind != ConfChangeType::ConfChangeRemoveNode;
        members.iter().try_for_each(|member| {
            self.run_until("the operator's change is applied", |world| {
                let now_ms = world.now_ms;
                world.hosts.iter_mut().any(|host| match &mut host.process {
                    Process::Running(leader) if leader.state.is_leader => {
                        let is_done = leader.state.member(member.id).is_some() == is_added;
                        if !is_done && now_ms.is_multiple_of(1000) {
                            leader.change(kind, member, now_ms);
                        }
                        is_done
                    }
                    _ => false,
                })
            })
        })
    }

    /// Whether host `at` passes `/readyz`.
    fn is_ready(&self, at: usize) -> bool {
        let (Some(member), url) = (self.member(at), &self.hosts[at].url) else { return false };
        let is_dialed_by = |id| {
            self.sabotage == Some(Sabotage::ReadyAtOnce)
                || self
                    .host_of(id)
                    .and_then(|other| self.member(other))
                    .is_some_and(|its| its.dials(member.id, url))
        };
        let is_voter = member.state.member(member.id).is_some_and(|own| !own.is_learner);
        member.has_joined && is_voter && member.state.is_reached(member.id, is_dialed_by)
    }

    fn run_for(&mut self, duration_ms: u64) -> Check {
        let end_ms = self.now_ms + duration_ms;
        self.run_until("the pause is over", |world| world.now_ms >= end_ms)
    }

    fn run_until(&mut self, what: &str, mut holds: impl FnMut(&mut World) -> bool) -> Check {
        let end_ms = self.now_ms + PATIENCE_MS;
        while !holds(self) {
            if self.now_ms > end_ms {
                return Err(format!("the operator waits in vain until {what}"));
            }
            self.give_token_if_asked();
            self.step()?;
        }
        Ok(())
    }
}
