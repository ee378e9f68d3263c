//! Passes the leadership on before a member stops.
//!
//! Commands wait during a transfer, for a whole election timeout if the successor is down. So the successor is a voter that has
//! responded since the request, and has all that was committed before.

use std::collections::BTreeSet;
use std::time::Duration;

use super::{ChangeError, ChangeResults, RequestId};
use crate::node::{Node, Role};

struct Attempt {
    deadline: Duration,
    /// The commit index at its beginning.
    commit: u64,
    /// The members that were heard since its beginning, or since its last transfer.
    heard: BTreeSet<u64>,
}

/// The pending requests, which share one attempt.
#[derive(Default)]
pub(super) struct Handovers {
    requests: Vec<RequestId>,
    attempt: Option<Attempt>,
}

impl Handovers {
    pub(super) fn add(&mut self, id: RequestId) {
        self.requests.push(id);
    }

    pub(super) fn heard_from(&mut self, id: u64) {
        if let Some(attempt) = &mut self.attempt {
            attempt.heard.insert(id);
        }
    }

    /// Starts a transfer if one is due. Returns the results, once there are any.
    pub(super) fn advance(&mut self, node: &mut Node, now: Duration, timeout: Duration) -> ChangeResults {
        if self.requests.is_empty() {
            return Vec::new();
        }
        let has_nothing_to_hand_over = self.attempt.is_none() && node.status().role != Role::Leader;
        let attempt = self.attempt.get_or_insert_with(|| Attempt {
            deadline: now.saturating_add(timeout),
            commit: node.commit(),
            heard: BTreeSet::new(),
        });
        // Stepping down is not enough: the successor may need this member's vote, and the commands that it holds.
        let result = if has_nothing_to_hand_over || node.followed_leader().is_some() {
            Ok(())
        } else if now >= attempt.deadline || node.conf_state().voters == [node.id()] {
            Err(ChangeError::NoSuccessor)
        } else {
            attempt.transfer(node);
            return Vec::new();
        };
        std::mem::take(self).requests.into_iter().map(|id| (id, result)).collect()
    }
}

impl Attempt {
    fn transfer(&mut self, node: &mut Node) {
        if !node.takes_proposals() {
            return self.heard.clear();
        }
        let peers = node.status().progress.into_iter();
        let candidates = peers
            .filter(|peer| !peer.learner && peer.matched >= self.commit && self.heard.contains(&peer.id));
        if let Some(successor) = candidates.max_by_key(|peer| peer.matched) {
            node.transfer_leader(successor.id);
        }
    }
}
