//! Decides, on the leader, when a requested membership change is proposed.
//!
//! A change that leaves no responsive majority could never be undone, because the next change could not
//! commit. So the leader first puts each change on *trial*, for at most one election timeout. The change
//! passes when a majority of the resulting voters has responded during the trial. A learner that is to be
//! promoted must also have every entry that was committed when the trial began. A failed trial tells its
//! requesters the *obstacle*, and they ask again until their own timeout.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use super::ChangeError;
use super::membership::{Change, Membership};
use super::note::Note;
use super::releases::Releases;
use crate::node::{Node, Status};

/// The evidence that the leader has collected for one change.
struct Trial {
    requesters: BTreeSet<u64>,
    ends_at: Duration,
    /// The commit index when the trial began.
    commit: u64,
    /// The leader, and the members that have responded to an append or a heartbeat since the trial began.
    /// Other messages do not count, because they do not show that the link works both ways.
    heard: BTreeSet<u64>,
}

#[derive(Default)]
pub(super) struct Admission {
    trials: BTreeMap<Change, Trial>,
}

impl Admission {
    /// Begins a trial of `change`, unless one is running.
    pub(super) fn request(&mut self, change: Change, from: u64, node: &Node, ends_at: Duration) {
        let begin = || Trial {
            requesters: BTreeSet::new(),
            ends_at,
            commit: node.commit(),
            heard: [node.id()].into(),
        };
        self.trials.entry(change).or_insert_with(begin).requesters.insert(from);
    }

    pub(super) fn heard_from(&mut self, id: u64) {
        for trial in self.trials.values_mut() {
            trial.heard.insert(id);
        }
    }

    /// Proposes the changes that have passed their trial, and ends the overdue trials. Returns the notes to
    /// send, each with its recipient.
    pub(super) fn advance(
        &mut self,
        node: &mut Node,
        members: &Membership,
        releases: &Releases,
        now: Duration,
    ) -> Vec<(u64, Note)> {
        // Only a leader holds trials, so the code below never runs on a follower. The requesters need no
        // note, because they repeat their requests to whichever member leads.
        if !node.leads_in(node.term()) {
            self.trials.clear();
        }
        let mut notes = Vec::new();
        self.trials.retain(|&change, trial| {
            // The change is invalid or already in effect. Its requesters find that out from their own
            // membership.
            let Ok(Some(next)) = members.after(change) else { return false };
            let obstacle = trial.obstacle(change, &next, &node.status(), releases);
            let is_over = now >= trial.ends_at || obstacle.is_none() && trial.propose(change, node);
            if is_over {
                // An obstacle only sets the error for the requester's timeout. After a proposal, `TimedOut`
                // replaces an earlier obstacle that no longer applies.
                let note = Note::Obstacle(change, obstacle.unwrap_or(ChangeError::TimedOut));
                notes.extend(trial.requesters.iter().map(|id| (*id, note.clone())));
            }
            !is_over
        });
        notes
    }
}

impl Trial {
    /// The reason why `change`, which would result in the membership `next`, must not be proposed yet.
    fn obstacle(
        &self,
        change: Change,
        next: &Membership,
        status: &Status,
        releases: &Releases,
    ) -> Option<ChangeError> {
        let keeps_up = |id| {
            self.heard.contains(&id)
                && status.progress.iter().any(|peer| peer.id == id && peer.matched >= self.commit)
        };
        // A peer that runs an earlier release of this crate has a fixed membership, and stops when it finds a
        // change in its log. So a change is possible only if it leaves no such peer in the cluster.
        if releases.earlier().iter().any(|id| next.contains(*id)) {
            Some(ChangeError::EarlierRelease)
        } else if matches!(change, Change::Promote(id) if !keeps_up(id)) {
            Some(ChangeError::Lagging)
        } else if next.voters.intersection(&self.heard).count() <= next.voters.len() / 2 {
            Some(ChangeError::NoQuorum)
        } else {
            None
        }
    }

    /// Proposes `change`, and returns false if it has to wait. Raft accepts a change only when all earlier
    /// changes are applied, so the change applies to exactly the membership that the trial has checked. A
    /// proposal may still be lost. The requester then asks again, which begins a new trial.
    fn propose(&self, change: Change, node: &mut Node) -> bool {
        if !node.takes_proposals() {
            return false;
        }
        if change != Change::Remove(node.id()) {
            return node.propose_conf_change(&change.to_raft()).is_ok();
        }
        // A leader that removed itself would lose the commands that reach it meanwhile. It transfers the
        // leadership instead, and the requester then asks the new leader.
        let peers = node.status().progress.into_iter();
        let candidates =
            peers.filter(|peer| peer.id != node.id() && !peer.learner && self.heard.contains(&peer.id));
        let Some(successor) = candidates.max_by_key(|peer| peer.matched) else { return false };
        node.transfer_leader(successor.id);
        true
    }
}
