//! Fault injection, and the operator's actions.

use oxetcd_consensus::disk::Fault;
use oxetcd_consensus::node::Role;
use oxetcd_consensus::raftpb::{ConfChangeType, ConfState};

use crate::counts::Seen;
use crate::machine::Check;
use crate::member::{Member, conf_change};
use crate::plan::{FaultKind, TICK_MS};
use crate::world::{Event, World};
use oxetcd_consensus::replica::Input;

/// Maximum cluster size.
const MAX_MEMBERS: usize = 7;

impl World {
    /// Injects a fault and schedules the next one, unless the faults have ended.
    pub(crate) fn fault(&mut self) -> Check {
        if self.healed {
            return Ok(());
        }
        let delay = self.random.between(1, 2 * self.plan.fault_every);
        self.after(delay, Event::Fault);
        self.inject_fault()
    }

    /// Draws a kind of fault by the plan's weights. Returns `None` if all weights are zero.
    fn draw_fault(&mut self) -> Option<FaultKind> {
        let mut point = self.random.below(self.plan.weights.iter().map(|(_, weight)| weight).sum());
        for (kind, weight) in self.plan.weights {
            if point < weight {
                return Some(kind);
            }
            point -= weight;
        }
        None
    }

    /// Injects one random fault.
    pub(crate) fn inject_fault(&mut self) -> Check {
        let kind = self.draw_fault();
        let up = self.up();
        let all: Vec<u64> = self.members.keys().copied().collect();
        // Member `id` is running, and member `any` may be down.
        let (Some(kind), Some(id), Some(any)) = (kind, self.random.pick(&up), self.random.pick(&all)) else {
            return Ok(());
        };
        match kind {
            FaultKind::Crash => {
                self.note(format_args!("member {id} crashes"));
                self.crash(id)?;
            }
            FaultKind::DiskFailure => self.break_disk(id),
            FaultKind::ClusterCrash => {
                self.note(format_args!("all members crash"));
                for id in up {
                    self.crash(id)?;
                }
            }
            FaultKind::Partition => self.partition(any),
            FaultKind::Pause => self.pause(any),
            FaultKind::ClockSkew => self.skew(any),
            FaultKind::LeadershipTransfer => {
                self.note(format_args!("member {id} is asked to transfer leadership to member {any}"));
                self.send_input(id, Input::TransferLeader(any))?;
            }
            FaultKind::DiskHang => {
                let leader = self.leader().filter(|_| self.random.chance(500));
                self.hang_disk(leader.unwrap_or(id));
            }
            FaultKind::LeaderKill => {
                let leader = self.leader().unwrap_or(id);
                self.note(format_args!("member {leader} is killed, and its port refuses connections"));
                self.crash(leader)?;
                self.refuse(leader, &up);
            }
            FaultKind::Firewall => {
                let dialers = if self.random.chance(700) { up } else { vec![any] };
                let time = self.random.between(1, 15 * TICK_MS);
                let leader = self.leader().unwrap_or(id);
                self.note(format_args!(
                    "a firewall separates member {leader} from {dialers:?} for {time} ms"
                ));
                self.firewall(leader, &dialers, time);
            }
            FaultKind::MembershipChange => {
                // Most operators send their request to the leader.
                let leader = self.leader().filter(|_| self.random.chance(700));
                self.change_members(leader.unwrap_or(id), any)?;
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
        self.note(format_args!("the disk of member {id} will fail after {skip} operations, with {fault:?}"));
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
        let time = self.random.between(TICK_MS, 25 * TICK_MS);
        self.note(format_args!("the links {:?} are cut for up to {time} ms", self.cut));
        self.after(time, Event::Heal);
    }

    /// Pauses a member's process for a while.
    fn pause(&mut self, id: u64) {
        let until = self.now + self.random.between(TICK_MS, 20 * TICK_MS);
        self.note(format_args!("member {id} is paused until {until} ms"));
        if let Some(member) = self.members.get_mut(&id) {
            member.paused_until = until;
        }
    }

    /// Syncs do not return for a while.
    fn hang_disk(&mut self, id: u64) {
        let until = self.now + self.random.between(TICK_MS, 60 * TICK_MS);
        self.note(format_args!("the disk of member {id} hangs until {until} ms"));
        if let Some(member) = self.members.get_mut(&id) {
            member.disk_hangs_until = until;
        }
    }

    /// Changes the rate of a member's clock.
    fn skew(&mut self, id: u64) {
        let drift = self.plan.drift;
        let time = self.random.between(TICK_MS - drift, TICK_MS + drift);
        self.note(format_args!("the clock of member {id} now takes {time} ms to count {TICK_MS} ms"));
        if let Some(member) = self.members.get_mut(&id) {
            member.clock.set_rate(self.now, time);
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
        self.note(format_args!("an operator sends {kind:?} for member {node_id} to member {id}"));
        self.next_id += u64::from(node_id == new);
        let change = conf_change(kind, node_id);
        self.run(id, |process, env| {
            process.propose_change(change, env);
            Ok(())
        })
    }

    /// Starts the members whose addition any member has confirmed, and handles the removed members.
    pub(crate) fn operate(&mut self) -> Check {
        let members = self.membership();
        for &id in members.voters.iter().chain(&members.learners) {
            if !self.members.contains_key(&id) {
                self.members.insert(id, Member::new(id, &self.plan)?);
                let delay = self.random.between(1, 5 * TICK_MS);
                self.after(delay, Event::Start { id });
            }
        }
        self.handle_removed_members()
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
