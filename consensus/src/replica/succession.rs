//! Elects a successor to a leader whose process has died, without waiting for the election timeout.
//!
//! The evidence is that the leader's streams have ended and its port refuses connections. A firewall in front
//! of a live leader looks the same, so a follower only forgets the leader and asks for pre-votes. Members
//! that still hear the leader ignore the request. The term therefore changes only if a majority has lost the
//! leader.
//!
//! A split vote would cost a whole election timeout. So the followers ask one after the other, in the order
//! of their ids, and give way to a member to which they have granted a pre-vote.
//!
//! A wrong suspicion costs at most an election. The votes follow raft's usual rules, and linearizable reads
//! are confirmed by a quorum, not by the time that a leader has left. The replica begins a succession only
//! after a leader that has declared that it may be replaced early; see `Host::declares_failover`.

use crate::node::Node;
use std::time::Duration;

/// The first follower waits for this fraction of a tick, during which the others usually notice the leader's
/// death too.
const FIRST_DELAY_DIVISOR: u32 = 10;

/// A follower's early pre-votes after the loss of one leader.
pub(super) struct Succession {
    /// The term of the lost leader.
    term: u64,
    tick: Duration,
    pub(super) next_pre_vote: Duration,
    /// One election timeout after the loss, when raft's own timer takes over.
    ends_at: Duration,
}

impl Succession {
    /// Makes `node` forget member `lost`, if that is its leader and it may campaign early.
    pub(super) fn begin(node: &mut Node, lost: u64, now: Duration, tick: Duration) -> Option<Self> {
        if node.followed_leader() != Some(lost) || !node.may_campaign_early() {
            return None;
        }
        let voters = node.conf_state().voters;
        // The rank is this member's place in the order of asking. A learner has none, and runs no early
        // election.
        let rank = voters.iter().filter(|id| **id != lost).position(|id| *id == node.id())?;
        node.forget_leader();
        Some(Succession {
            term: node.term(),
            tick,
            next_pre_vote: now + tick / FIRST_DELAY_DIVISOR + tick * rank as u32 / voters.len() as u32,
            ends_at: now + tick * node.election_ticks() as u32,
        })
    }

    /// Whether the leader was heard again, an election has begun, or the time is up.
    pub(super) fn is_over(&self, node: &Node, now: Duration) -> bool {
        node.followed_leader().is_some() || node.term() != self.term || now >= self.ends_at
    }

    /// Starts a pre-vote if one is due. It is repeated at every tick, because the others may notice the loss
    /// later.
    pub(super) fn run(&mut self, node: &mut Node, now: Duration) {
        if now >= self.next_pre_vote {
            self.next_pre_vote = now + self.tick;
            // A campaign fails while a membership change or a snapshot is not applied. The next one may
            // succeed.
            let _ = node.campaign();
        }
    }

    /// Gives `candidate`, which has just got this member's pre-vote, one tick to win. If the requests of two
    /// members have crossed, both are granted, and the member with the higher id withdraws.
    pub(super) fn give_way(&mut self, node: &mut Node, candidate: u64, now: Duration) {
        self.next_pre_vote = now + self.tick;
        if candidate < node.id() {
            node.withdraw_pre_vote();
        }
    }
}
