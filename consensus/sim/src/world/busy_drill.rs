//! A drill in which a follower has no room for entries, and [sheds](oxetcd_consensus::internal::shed) all
//! appends.
//!
//! Resending is safe, so random faults find nothing wrong with it. Here it is a violation if entries still
//! flow to the follower long after the last write, whatever has made the leader probe, or if the follower is
//! slow to resume.

use super::World;
use super::drill::{BRIEF_WAIT_MS, ELECTION_MS};
use crate::machine::Check;
use oxetcd_consensus::raftpb::{Message, MessageType};
use oxetcd_consensus::replica::Input;

/// A follower that sheds appends.
#[derive(Clone, Copy)]
pub(super) struct BusyFollower {
    id: u64,
    shed_entries: usize,
}

impl BusyFollower {
    /// Sheds `message` if it is an append for this follower.
    pub(super) fn receive(&mut self, message: &mut Message) {
        if message.to() == self.id && message.r#type() == MessageType::MsgApp {
            self.shed_entries += message.entries.len();
            oxetcd_consensus::internal::shed(message);
        }
    }
}

impl World {
    /// Runs the drill on a new world.
    pub(crate) fn busy_drill(&mut self) -> Check {
        if self.plan.initial_members == 1 {
            return Ok(());
        }
        let leader = self.start_healthy()?;
        let followers: Vec<u64> = self.up().into_iter().filter(|id| *id != leader).collect();
        let [busy, successor, ..] = followers[..] else { return Err("a follower is down".into()) };
        self.busy_follower = Some(BusyFollower { id: busy, shed_entries: 0 });
        self.write_burst(leader)?;
        self.expect_quiet("a burst of writes")?;
        self.send_input(leader, Input::Unreachable(busy))?;
        self.expect_quiet("a lost message")?;
        self.send_input(leader, Input::TransferLeader(successor))?;
        self.expect_quiet("a change of the leader")?;
        self.write_burst(successor)?;
        self.expect_quiet("writes at the new leader")?;

        self.busy_follower = None;
        let last_index = |world: &World| world.process(busy).map(|it| it.replica.node().status().last_index);
        let before = last_index(self);
        self.pass(BRIEF_WAIT_MS)?;
        if last_index(self) == before {
            return Err(format!("follower {busy} has room again, but gets no entries").into());
        }
        self.finish()
    }

    fn write_burst(&mut self, leader: u64) -> Check {
        for _ in 0..self.random.between(1, 20) {
            self.run(leader, |process, env| {
                process.call(env, |_, context| {
                    let length = context.random.pick(&[1, 30, 700, 2500]).unwrap_or(1);
                    context.propose(vec![1; length]);
                    Ok(())
                })
            })?;
            let pause = self.random.below(20);
            self.pass(pause)?;
        }
        Ok(())
    }

    /// Gives the leader time to send each entry, at one for each heartbeat, and fails if it sends more
    /// afterwards.
    fn expect_quiet(&mut self, cause: &str) -> Check {
        let shed_entries = |world: &World| world.busy_follower.map_or(0, |busy| busy.shed_entries);
        self.pass(5 * ELECTION_MS)?;
        let before = shed_entries(self);
        self.pass(ELECTION_MS)?;
        match shed_entries(self) - before {
            0 => Ok(()),
            count => Err(format!("a busy follower is sent {count} entries again, long after {cause}").into()),
        }
    }
}
