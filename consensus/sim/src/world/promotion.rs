//! A drill in which the leader is lost while it promotes a learner.
//!
//! The other voters then need the learner's vote, which it refuses because its log is longer. It does not
//! campaign either, until it learns that its promotion is committed. Random faults hide this deadlock,
//! because they end with the leader's return.

use super::World;
use super::drill::{BRIEF_WAIT_MS, ELECTION_MS};
use crate::machine::Check;
use crate::member::conf_change;
use oxetcd_consensus::raftpb::{ConfChangeType, Message};

/// The entry that promotes a learner.
#[derive(Clone, Copy)]
pub(super) struct Promotion {
    learner: u64,
    index: u64,
}

impl Promotion {
    /// Only the learner gets later entries, and only the others hear of the commit.
    pub(super) fn loses(self, message: &Message) -> bool {
        match message.to() == self.learner {
            true => message.commit() >= self.index,
            false => message.entries.iter().any(|entry| entry.index() > self.index),
        }
    }
}

impl World {
    /// Runs the drill on a new world.
    pub(crate) fn promotion_drill(&mut self) -> Check {
        if self.plan.initial_members != 3 {
            return Ok(());
        }
        // The next entry must leave before the promotion commits.
        self.plan.sync_time = 0;
        self.plan.log_memory_bytes = 1 << 20;
        let leader = self.start_healthy()?;
        let learner = self.next_id;
        self.change_until(ConfChangeType::ConfChangeAddLearnerNode, learner, |world| {
            world.process(learner).is_some()
        })?;
        self.pass(ELECTION_MS)?;
        self.promote_unnoticed(leader, learner)?;
        self.stop(leader)?;
        self.pass(BRIEF_WAIT_MS)?;
        self.promotion = None;
        if self.is_current(learner) && self.up().into_iter().any(|id| id != learner && self.is_current(id)) {
            self.await_leader()?;
        } else {
            // Other releases wait for the leader's return, and must come to no harm meanwhile.
            self.pass(5 * ELECTION_MS)?;
        }
        self.finish()
    }

    /// Commits the promotion without the learner's knowledge, and leaves it the longest log of all followers.
    fn promote_unnoticed(&mut self, leader: u64, learner: u64) -> Check {
        let index = self.oracle.last_applied() + 1;
        self.promotion = Some(Promotion { learner, index });
        let kind = ConfChangeType::ConfChangeAddNode;
        let change = conf_change(kind, learner);
        self.run(leader, |process, env| {
            process.propose_change(change, env);
            process.work(env)?;
            process.propose_empty(env)
        })?;
        self.pass(BRIEF_WAIT_MS)?;
        let status = self.process(learner).ok_or("the learner is down")?.replica.node().status();
        if status.commit >= index || status.last_index <= index || self.oracle.last_applied() < index {
            return Err(format!("the drill has missed its state at entry {index}: {status:?}").into());
        }
        Ok(())
    }
}
