//! Transfers the leadership before a member shuts down.
//!
//! Commands wait during a transfer, and they wait for a whole election timeout if the successor is down. So
//! the successor must be a voter that has responded since the request, and that has every entry that was
//! committed before the request.

use std::collections::BTreeSet;
use std::time::Duration;

use super::{ChangeError, ChangeResults, RequestId};
use crate::node::{Node, Role};

struct Attempt {
    deadline: Duration,
    /// The commit index when the attempt began.
    commit: u64,
    /// The members that have responded since the attempt began, or since its last transfer ended.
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

    /// Starts a transfer if one is due. Returns the results of all requests once the attempt has ended, and
    /// nothing until then.
    pub(super) fn advance(&mut self, node: &mut Node, now: Duration, timeout: Duration) -> ChangeResults {
        if self.requests.is_empty() {
            return Vec::new();
        }
        // Only a member that does not lead when the attempt begins succeeds at once.
        let is_not_leader = self.attempt.is_none() && node.status().role != Role::Leader;
        let attempt = self.attempt.get_or_insert_with(|| Attempt {
            deadline: now.saturating_add(timeout),
            commit: node.commit(),
            heard: BTreeSet::new(),
        });
        // The attempt succeeds only when another member leads. If this member stopped as soon as it had
        // stepped down, the successor might lack its vote, and the commands that it holds would be lost.
        let result = if is_not_leader || node.followed_leader().is_some() {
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
        // A transfer or an election is in progress. If it fails, the next successor must have responded
        // afterwards.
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
