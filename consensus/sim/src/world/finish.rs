//! The end of a run: faults stop, and the cluster must recover.

use super::{Event, World};
use crate::counts::Seen;
use crate::machine::Check;
use crate::member::{Env, Member, Process};
use crate::plan::TICK_MS;

/// The retry interval in simulated time, and the number of attempts.
const RETRY_MS: u64 = 10 * TICK_MS;
const TRIES: u64 = 30;
/// Bounds a message loop in which no time passes.
const MAX_STEPS: u64 = 100_000;

impl World {
    /// Ends all faults, and waits until a new write is acknowledged, reads are served and all members have
    /// caught up.
    pub(crate) fn finish(&mut self) -> Check {
        self.healed = true;
        self.cut.clear();
        for member in self.members.values_mut() {
            member.clock.set_rate(self.now, TICK_MS);
            (member.paused_until, member.disk_hangs_until) = (0, 0);
            member.disk.heal();
        }
        for id in Vec::from_iter(self.members.keys().copied()) {
            self.after(1, Event::Start { id });
        }
        self.await_write()?;
        let reads = self.oracle.counts.of(Seen::Read);
        let first_id = self.last_id + 1;
        let ids = first_id..first_id + self.current().len() as u64;
        self.until(Process::begin_read, |world| {
            let settled = |id: &u64| {
                world.process(*id).is_some_and(|process| {
                    let has_served = process.host.waiting.range(ids.clone()).next().is_none();
                    has_served && process.host.applied == world.oracle.last_applied()
                })
            };
            world.oracle.counts.of(Seen::Read) > reads && world.current().iter().all(settled)
        })?;
        self.current().into_iter().try_for_each(|id| {
            self.with_member(id, |member, _, _| {
                member.process.as_mut().map_or(Ok(()), |process| process.machine.finish())
            })
        })
    }

    /// Waits until a new write is acknowledged.
    pub(super) fn await_write(&mut self) -> Check {
        let before = self.oracle.last_applied();
        self.until(Process::propose_empty, |world| world.oracle.newest_seen_write > before)
    }

    /// Sends `request` to every member, and retries until `done`. An attempt does not count against `TRIES`
    /// if members made progress on the entries that they lacked at the start: with one entry in flight and
    /// slow syncs, catching up can take very long.
    pub(super) fn until(
        &mut self,
        request: impl Fn(&mut Process, &mut Env<'_>) -> Check,
        done: impl Fn(&World) -> bool,
    ) -> Check {
        let backlog_end = self.last_indexes().max().unwrap_or(0);
        let backlog =
            |world: &World| world.last_indexes().map(|last| backlog_end.saturating_sub(last)).sum::<u64>();
        let mut least_backlog = backlog(self);
        let mut tries = 0;
        while tries < TRIES {
            for id in self.current() {
                self.run(id, &request)?;
            }
            let end = self.now + RETRY_MS;
            let last_step = self.steps + MAX_STEPS;
            while self.now < end && self.steps < last_step {
                self.step()?;
                if done(self) {
                    return Ok(());
                }
            }
            tries += u64::from(backlog(self) >= least_backlog);
            least_backlog = least_backlog.min(backlog(self));
        }
        let members: Vec<_> = self.members.values().map(describe).collect();
        Err(format!("no progress after all faults have ended: {}", members.join("; ")).into())
    }

    /// The last log index of each running member.
    fn last_indexes(&self) -> impl Iterator<Item = u64> {
        let running = self.members.values().filter_map(|member| member.process.as_ref());
        running.map(|process| process.replica.node().status().last_index)
    }

    /// The membership as of the newest applied entry.
    fn current(&self) -> Vec<u64> {
        match self.oracle.members_at(self.oracle.last_applied()) {
            Some((members, _)) => [members.voters, members.learners].concat(),
            None => self.up(),
        }
    }
}

fn describe(member: &Member) -> String {
    let Some(process) = &member.process else { return format!("{} is down", member.id) };
    let status = process.replica.node().status();
    let members = process.replica.node().conf_state();
    format!(
        "{} is {:?} in term {} of leader {}, log to {}, committed {}, applied {}, of {:?} and {:?}",
        member.id,
        status.role,
        status.term,
        status.leader,
        status.last_index,
        status.commit,
        process.host.applied,
        members.voters,
        members.learners,
    )
}
