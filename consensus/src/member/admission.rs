//! Decides, on the leader, when a requested membership change is proposed.
//!
//! A change after which no majority responds could never be undone. So each gets a *trial* of one election timeout. Within it,
//! a majority of the resulting voters must be heard, and a learner that is to vote must have all that was committed before.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use super::ChangeError;
use super::membership::{Change, Membership};
use super::note::Note;
use super::releases::Releases;
use crate::node::{Node, Status};

struct Trial {
    requesters: BTreeSet<u64>,
    ends_at: Duration,
    /// The commit index at its beginning.
    commit: u64,
    /// The members that were heard since, and the leader.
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

    /// Proposes a change that has passed its trial, and ends overdue trials. Returns notes, each with its recipient.
    pub(super) fn advance(
        &mut self,
        node: &mut Node,
        members: &Membership,
        releases: &Releases,
        now: Duration,
    ) -> Vec<(u64, Note)> {
        if !node.leads_in(node.term()) {
            self.trials.clear();
        }
        let mut notes = Vec::new();
        self.trials.retain(|&change, trial| {
            // Requesters see for themselves that a change is made or invalid.
            let Ok(Some(next)) = members.after(change) else { return false };
            let obstacle = trial.obstacle(change, &next, &node.status(), releases);
            let is_over = now >= trial.ends_at || obstacle.is_none() && trial.propose(change, node);
            if is_over {
                let note = Note::Obstacle(change, obstacle.unwrap_or(ChangeError::TimedOut));
                notes.extend(trial.requesters.iter().map(|id| (*id, note.clone())));
            }
            !is_over
        });
        notes
    }
}

impl Trial {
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

    /// Returns false if the change has to wait. Raft takes one only when all earlier changes are applied, so the membership
    /// that was checked is the one that it changes.
    fn propose(&self, change: Change, node: &mut Node) -> bool {
        if !node.takes_proposals() {
            return false;
        }
        if change != Change::Remove(node.id()) {
            return node.propose_conf_change(&change.to_raft()).is_ok();
        }
        // A leader that removed itself would lose the commands that reach it meanwhile. It hands over instead, and the
        // requester asks its successor.
        let peers = node.status().progress.into_iter();
        let candidates =
            peers.filter(|peer| peer.id != node.id() && !peer.learner && self.heard.contains(&peer.id));
        let Some(successor) = candidates.max_by_key(|peer| peer.matched) else { return false };
        node.transfer_leader(successor.id);
        true
    }
}
