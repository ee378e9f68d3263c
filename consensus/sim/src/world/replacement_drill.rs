//! A drill in which a voter is replaced while another is away, the leader dies during a change, and power is
//! cut afterwards.
//!
//! Random faults seldom let three changes succeed within one absence.

use super::drill::{BRIEF_WAIT_MS, ELECTION_MS};
use super::{Event, World};
use crate::machine::Check;
use crate::member::conf_change;
use crate::plan::RemovedPeerFilter;
use oxetcd_consensus::disk::Fault;
use oxetcd_consensus::raftpb::{ConfChangeType, ConfState};
use prost::Message;

impl World {
    /// Runs the drill on a new world.
    pub(crate) fn replacement_drill(&mut self) -> Check {
        self.plan.down_time = 5 * ELECTION_MS;
        if self.random.chance(800) {
            // The absent member gets all that it has missed in one message.
            self.plan.max_message_bytes = 1 << 20;
            self.plan.log_memory_bytes = 1 << 20;
        }
        if self.random.chance(500) {
            // Only under this filter can one voter follow a removed leader while another ignores it.
            self.plan.removed_peer_filter = RemovedPeerFilter::Library;
        }
        self.start_healthy()?;
        let voters = self.up();
        let old = self.random.pick(&voters).ok_or("the cluster has no voter")?;
        let absent = self.random.pick(&voters).filter(|_| voters.len() > 1 && self.random.chance(500));
        if let Some(id) = absent {
            self.stop(id)?;
        }
        let remove_old = |world: &mut World| {
            world.change_amid_crashes(ConfChangeType::ConfChangeRemoveNode, old, |it| {
                !it.voters.contains(&old)
            })
        };
        if voters.len() > 1 && absent.is_none_or(|id| id == old) && self.random.chance(700) {
            remove_old(self)?;
            // Before the next crash, which would end the rule of a removed leader.
            self.await_write()?;
            self.add_voter()?;
        } else {
            self.add_voter()?;
            remove_old(self)?;
        }
        if self.random.chance(300) {
            self.cut_power(&[])?;
        }
        self.write_a_lot()?;
        if let Some(id) = absent {
            self.tear_catch_up(id)?;
            self.cut_power(&[id, old])?;
        }
        self.finish()
    }

    fn add_voter(&mut self) -> Check {
        let new = self.next_id;
        self.change_amid_crashes(ConfChangeType::ConfChangeAddLearnerNode, new, |it| {
            !it.learners.is_empty()
        })?;
        self.until(|_, _| Ok(()), |world| world.process(new).is_some())?;
        self.change_amid_crashes(ConfChangeType::ConfChangeAddNode, new, |it| it.learners.is_empty())
    }

    /// Makes a change. The leader that gets it first may die within the next few messages.
    fn change_amid_crashes(
        &mut self,
        kind: ConfChangeType,
        id: u64,
        done: impl Fn(&ConfState) -> bool,
    ) -> Check {
        self.await_leader()?;
        self.pass(BRIEF_WAIT_MS)?;
        if let Some(leader) = self.leader().filter(|_| self.random.chance(700)) {
            let change = conf_change(kind, id);
            self.run(leader, |process, env| {
                process.propose_change(change, env);
                Ok(())
            })?;
            let time = if self.random.chance(500) { 0 } else { self.random.below(20) };
            self.pass(time)?;
            self.crash(leader)?;
        }
        self.change_until(kind, id, |world| done(&world.membership()))
    }

    /// Lets clients send requests. They may fail: a voter that has missed the commit of the removal may need
    /// the absent member.
    fn write_a_lot(&mut self) -> Check {
        for id in self.up() {
            self.run(id, |process, env| {
                process.call(env, |machine, context| (0..10).try_for_each(|_| machine.request(context)))
            })?;
        }
        self.pass(BRIEF_WAIT_MS)
    }

    /// Starts the absent member, and cuts the write of its first entries short.
    fn tear_catch_up(&mut self, id: u64) -> Check {
        self.start(id)?;
        let end = self.now + BRIEF_WAIT_MS;
        while self.process(id).is_some() && self.now < end {
            if let Some((_, Event::Deliver(message))) = self.events.first_key_value()
                && let Some(member) = self.members.get_mut(&id).filter(|_| message.to() == id)
                && !message.entries.is_empty()
            {
                let kept_bytes = self.random.below(message.encoded_len() as u64);
                member.disk.fail_after(0, Fault::ShortWrite(kept_bytes as usize));
                member.disk_may_fail = true;
            }
            self.step()?;
        }
        Ok(())
    }

    /// Stops all members. Those in `first` start at once, and the others at any time within some elections.
    fn cut_power(&mut self, first: &[u64]) -> Check {
        for id in self.up() {
            self.crash(id)?;
        }
        for &id in first {
            self.after(1, Event::Start { id });
        }
        self.pass(self.plan.down_time)
    }
}
