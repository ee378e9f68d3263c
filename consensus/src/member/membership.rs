//! Who belongs to the cluster, and the rules for changing that.
//!
//! An id only moves forward: from unused to learner, perhaps to voter, and finally to removed. A change that
//! is repeated or arrives late therefore undoes nothing, and a removal that any member has applied is
//! permanent.

use std::collections::BTreeSet;

use super::ChangeError;
use crate::pb::raftpb::{ConfChange, ConfChangeType, ConfState};

/// The members of a cluster, as of the last entry that this member has applied.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Membership {
    /// The members of which a majority must be up.
    pub voters: BTreeSet<u64>,
    /// The members that get the log and take requests, but count towards no majority.
    pub learners: BTreeSet<u64>,
    /// The ids of former members, which cannot be used again.
    pub removed: BTreeSet<u64>,
}

/// A change of one member. The majorities before and after it overlap, so it needs no joint consensus.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Change {
    AddLearner(u64),
    Promote(u64),
    Remove(u64),
}

impl Membership {
    /// The membership of a new cluster, in which all initial members vote.
    pub(super) fn initial(initial_members: &BTreeSet<u64>) -> Membership {
        Membership { voters: initial_members.clone(), ..Membership::default() }
    }

    /// Whether `id` is a voter or a learner.
    pub fn contains(&self, id: u64) -> bool {
        self.voters.contains(&id) || self.learners.contains(&id)
    }

    /// The membership after `change`; `None` if the change is already in effect.
    ///
    /// Every member calls this when it applies a committed change, and skips the change on an error. So the
    /// result must depend on nothing but `self` and `change`, or members would disagree about the voters.
    pub(super) fn after(&self, change: Change) -> Result<Option<Membership>, ChangeError> {
        let mut next = self.clone();
        match change {
            Change::Remove(id) if self.removed.contains(&id) => {}
            Change::AddLearner(id) | Change::Promote(id) if self.removed.contains(&id) => {
                return Err(ChangeError::RemovedId);
            }
            // Raft uses the id 0 for "no member". Adding a voter as a learner would demote it.
            Change::AddLearner(id) if id == 0 || self.voters.contains(&id) => {
                return Err(ChangeError::InvalidId);
            }
            // A voter must have been a learner first, and a removal would use up an unknown id for good.
            Change::Promote(id) | Change::Remove(id) if !self.contains(id) => {
                return Err(ChangeError::NotAMember);
            }
            Change::AddLearner(id) => {
                next.learners.insert(id);
            }
            Change::Promote(id) => {
                next.learners.remove(&id);
                next.voters.insert(id);
            }
            Change::Remove(id) => {
                next.learners.remove(&id);
                next.voters.remove(&id);
                next.removed.insert(id);
            }
        }
        // Without a voter, the cluster could never commit again.
        if next.voters.is_empty() {
            return Err(ChangeError::LastVoter);
        }
        Ok((next != *self).then_some(next))
    }

    pub(super) fn conf_state(&self) -> ConfState {
        ConfState {
            voters: self.voters.iter().copied().collect(),
            learners: self.learners.iter().copied().collect(),
            ..ConfState::default()
        }
    }
}

impl Change {
    pub(super) fn to_raft(self) -> ConfChange {
        let (kind, id) = match self {
            Change::AddLearner(id) => (ConfChangeType::ConfChangeAddLearnerNode, id),
            Change::Promote(id) => (ConfChangeType::ConfChangeAddNode, id),
            Change::Remove(id) => (ConfChangeType::ConfChangeRemoveNode, id),
        };
        ConfChange { r#type: Some(kind.into()), node_id: Some(id), ..ConfChange::default() }
    }

    /// Reads an encoded [`Change::to_raft`]. A committed entry that gives `None` is not skipped, but stops
    /// the member: no `Member` proposes such an entry, so its effect on the voters is unknown.
    pub(super) fn decode(bytes: &[u8]) -> Option<Change> {
        let change: ConfChange = prost::Message::decode(bytes).ok()?;
        let id = change.node_id?;
        match ConfChangeType::try_from(change.r#type?).ok()? {
            ConfChangeType::ConfChangeAddLearnerNode => Some(Change::AddLearner(id)),
            ConfChangeType::ConfChangeAddNode => Some(Change::Promote(id)),
            ConfChangeType::ConfChangeRemoveNode => Some(Change::Remove(id)),
            ConfChangeType::ConfChangeUpdateNode => None,
        }
    }
}
