//! Fault injection, and the operator's actions.

use oxetcd_consensus::disk::Fault;
use oxetcd_consensus::node::Role;
use oxetcd_consensus::raftpb::{ConfChange, ConfChangeType, ConfState};

use crate::counts::Seen;
use crate::machine::Check;
use crate::member::Member;
use crate::plan::TICK;
use crate::world::{Event, World};
use oxetcd_consensus::replica::Input;

/// Maximum cluster size.
const MAX_MEMBERS: usize = 7;

impl World {
    /// The next fault, if the run is not over.
    pub(crate) fn fault(&mut self) -> Check {
        if self.healed {
            return Ok(());
        }
        let delay = self.random.between(1, 2 * self.plan.fault_every);
        self.after(delay, Event::Fault);
        let total: u64 = self.plan.weights.iter().sum();
        let mut at = self.random.below(total);
        let kind = self.plan.weights.iter().position(|&weight| {
            let found = at < weight;
            at = at.saturating_sub(weight);
            found
        });
        let (up, all) = (self.up(), self.members.keys().copied().collect::<Vec<_>>());
        let (Some(kind), Some(id), Some(any)) = (kind, self.random.pick(&up), self.random.pick(&all)) else {
            return Ok(());
        };
        if self.verbose {
            eprintln!("  fault {kind} for {id} ({any})");
        }
        match kind {
            0 => self.crash(id)?,
            1 => self.break_disk(id),
            2 => up.into_iter().try_for_each(|id| self.crash(id))?,
            3 => self.partition(any),
            4 => self.pause(any),
            5 => self.skew(any),
            6 => return self.tell(id, Input::TransferLeader(any)),
            7 => {
                let leader = self.leader().filter(|_| self.random.chance(500));
                self.hang_disk(leader.unwrap_or(id));
            }
            8 => {
                let leader = self.leader().unwrap_or(id);
                self.crash(leader)?;
                self.refuse(leader, &up);
            }
            9 => {
                let dialers = if self.random.chance(700) { up } else { vec![any] };
                let time = self.random.between(1, 15 * TICK);
                self.firewall(self.leader().unwrap_or(id), &dialers, time);
            }
            // Most operators send their request to the leader.
            _ => {
                let leader = self.leader().filter(|_| self.random.chance(700));
                return self.change_members(leader.unwrap_or(id), any);
            }
        }
        Ok(())
    }

    /// Makes one of the next disk operations fail, with a power cut.
    fn break_disk(&mut self, id: u64) {
        let fault = match self.random.below(2) {
            0 => Fault::Error(std::io::ErrorKind::Other),
            _ => Fault::ShortWrite(self.random.below(3000) as usize),
        };
        let skip = self.random.below(12);
        if let Some(member) = self.members.get_mut(&id) {
            member.disk.fail_after(skip, fault);
            member.disk_may_fail = true;
        }
    }

    /// Isolates a member, alone or with some others, from the rest, in one or both directions.
    fn partition(&mut self, id: u64) {
        let random = &mut self.random;
        let shape = random.below(5);
        let side: Vec<u64> = match shape {
            0 | 1 => vec![id],
            _ => self.members.keys().copied().filter(|_| random.chance(500)).collect(),
        };
        let (out, back) = match random.below(4) {
            0 => (true, false),
            1 => (false, true),
            _ => (true, true),
        };
        let all: Vec<u64> = self.members.keys().copied().collect();
        for &inside in &side {
            for &outside in all.iter().filter(|id| !side.contains(id)) {
                // Sometimes the partition is partial.
                if shape == 4 && self.random.chance(300) {
                    continue;
                }
                if out {
                    self.cut.insert((inside, outside));
                }
                if back {
                    self.cut.insert((outside, inside));
                }
            }
        }
        self.oracle.counts.see(Seen::Partition);
        let time = self.random.between(TICK, 25 * TICK);
        self.after(time, Event::Heal);
    }

    /// Pauses a member's process for a while.
    fn pause(&mut self, id: u64) {
        let until = self.now + self.random.between(TICK, 20 * TICK);
        if let Some(member) = self.members.get_mut(&id) {
            member.busy_until = until;
        }
    }

    /// Syncs do not return for a while.
    fn hang_disk(&mut self, id: u64) {
        let until = self.now + self.random.between(TICK, 60 * TICK);
        if let Some(member) = self.members.get_mut(&id) {
            member.disk_hangs_until = until;
        }
    }

    /// Changes the rate of a member's clock.
    fn skew(&mut self, id: u64) {
        let drift = self.plan.drift;
        let time = self.random.between(TICK - drift, TICK + drift);
        if let Some(member) = self.members.get_mut(&id) {
            member.clock.set_pace(self.now, time);
        }
    }

    /// An operator asks member `id` to add a member or a learner, or to promote or remove `any`.
    fn change_members(&mut self, id: u64, any: u64) -> Check {
        let few = self.members.keys().filter(|id| !self.fates.contains_key(id)).count() < MAX_MEMBERS;
        let new = self.next_id;
        let (kind, node_id) = match self.random.below(6) {
            0 if few => (ConfChangeType::ConfChangeAddNode, new),
            1 | 2 if few => (ConfChangeType::ConfChangeAddLearnerNode, new),
            3 => (ConfChangeType::ConfChangeAddNode, any),
            4 | 5 => (ConfChangeType::ConfChangeRemoveNode, any),
            _ => (ConfChangeType::ConfChangeUpdateNode, any),
        };
        // A removed id is never reused.
        let known = self.members.get(&id).and_then(|member| member.process.as_ref());
        let known = known.map(|process| process.replica.node().conf_state()).unwrap_or_default();
        if node_id != new && !belongs(&known, node_id) {
            return Ok(());
        }
        self.next_id += u64::from(node_id == new);
        let change = ConfChange { r#type: Some(kind.into()), node_id: Some(node_id), ..Default::default() };
        self.run(id, |process, around| {
            process.propose_change(change, around);
            Ok(())
        })
    }

    /// Starts the members whose addition any member has confirmed, and tends the removed ones.
    pub(crate) fn operate(&mut self) -> Check {
        let members = self.membership();
        for &id in members.voters.iter().chain(&members.learners) {
            if !self.members.contains_key(&id) {
                self.members.insert(id, Member::new(id, &self.plan)?);
                let delay = self.random.between(1, 5 * TICK);
                self.after(delay, Event::Start { id });
            }
        }
        self.tend_removed()
    }

    /// The member that leads in the highest term.
    pub(crate) fn leader(&self) -> Option<u64> {
        let status = |member: &Member| Some(member.process.as_ref()?.replica.node().status());
        let leads = self.members.values().filter_map(status).filter(|status| status.role == Role::Leader);
        leads.max_by_key(|status| status.term).map(|status| status.id)
    }
}

fn belongs(members: &ConfState, id: u64) -> bool {
    members.voters.contains(&id) || members.learners.contains(&id)
}
