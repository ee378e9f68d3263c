//! The safety checks.
//!
//! The oracle records what every member does during the whole run, and so the cluster's single history: the
//! first member that applies an index defines it, and all others must agree, also after restarts. A lost or
//! replaced acknowledged write is therefore detected by the first member that applies something else at its
//! index.
//!
//! As the state is a function of the index, the log's order is a linearization if no request takes effect
//! before one that had completed when it began. That is checked for each request.

use std::collections::{BTreeMap, HashMap, HashSet};

use oxetcd_consensus::Node;
use oxetcd_consensus::raftpb::{ConfState, Entry};

use crate::counts::{Counts, Seen};
use crate::random::mix_bytes;

/// A violated safety property.
#[derive(Debug, thiserror::Error)]
pub(crate) enum SafetyError {
    #[error("two leaders in term {term}: {other} and {id}")]
    TwoLeaders { term: u64, other: u64, id: u64 },
    #[error(
        "{id} leads in term {term} without entry {index} of term {entry_term}, which was committed in term {committed_in}"
    )]
    IncompleteLeader { id: u64, term: u64, index: u64, entry_term: u64, committed_in: u64 },
    #[error("{id} logs {index} of term {term} after an entry of term {before}")]
    TermDecreased { id: u64, index: u64, term: u64, before: u64 },
    #[error("logs do not match: {id} has another entry {index} of term {term}")]
    LogMismatch { id: u64, index: u64, term: u64 },
    #[error("proposal {proposal} is applied a second time, at {index}")]
    AppliedTwice { proposal: u64, index: u64 },
    #[error("proposal {proposal} is reported as failed, and applied at {index}")]
    FailedButApplied { proposal: u64, index: u64 },
    #[error("{id} is at {index}, and no member has applied what comes before")]
    HistoryGap { id: u64, index: u64 },
    #[error(
        "states differ at {index}: member {id} has another state than the first member that applied this index (the terms of their entries are {term} and {expected})"
    )]
    StateMismatch { id: u64, index: u64, term: u64, expected: u64 },
    #[error("{id} has other members at {index}: {found:?}, not {expected:?}")]
    MembershipMismatch { id: u64, index: u64, found: Box<ConfState>, expected: Box<ConfState> },
    #[error("{id} has applied the membership change at {index}, and restarts with the commit index {commit}")]
    ForgottenChange { id: u64, index: u64, commit: u64 },
    #[error("the write at {index} is ordered before the completed write at {floor}")]
    WriteOutOfOrder { index: u64, floor: u64 },
    #[error("a stale read: {id} serves index {index}, when {floor} was known")]
    StaleRead { id: u64, index: u64, floor: u64 },
}

type Check = Result<(), SafetyError>;

/// What was applied at an index.
struct Applied {
    term: u64,
    digest: u64,
    /// The entry was committed in this term at the latest.
    committed_in: u64,
    /// The last index up to this one that holds a proposal.
    last_write: u64,
}

/// The global history of a run.
#[derive(Default)]
pub(crate) struct Oracle {
    leaders: BTreeMap<u64, u64>,
    /// By index and term: the entry's digest, and the term of the one before it.
    logged: HashMap<(u64, u64), (u64, u64)>,
    history: Vec<Applied>,
    /// The membership after each change, by index.
    members: BTreeMap<u64, ConfState>,
    /// The index of each member's removal.
    removals: BTreeMap<u64, u64>,
    /// The index of the last membership change that each member has applied.
    last_changes: HashMap<u64, u64>,
    /// The index of each proposal that was applied, by its id.
    proposals: HashMap<u64, u64>,
    /// The proposals that were reported as failed.
    failed: HashSet<u64>,
    /// The index of the newest write that was acknowledged to any client, or read.
    pub(crate) newest_seen_write: u64,
    pub(crate) counts: Counts,
}

impl Oracle {
    /// Checks a leader: it is the only one in its term, and has all entries committed earlier.
    pub(crate) fn leads(&mut self, id: u64, node: &Node) -> Check {
        let status = node.status();
        let term = status.term;
        let known = self.leaders.get(&term).copied();
        if known == Some(id) {
            return Ok(());
        }
        if let Some(other) = known {
            return Err(SafetyError::TwoLeaders { term, other, id });
        }
        self.leaders.insert(term, id);
        self.counts.see(Seen::Leader);
        let must_have =
            self.history.iter().enumerate().rev().find(|(_, applied)| applied.committed_in < term);
        let Some((at, applied)) = must_have else { return Ok(()) };
        let index = at as u64 + 1;
        let has = node.term_at(index);
        if status.last_index < index || has.is_some_and(|has| has != applied.term) {
            let entry_term = applied.term;
            let committed_in = applied.committed_in;
            return Err(SafetyError::IncompleteLeader { id, term, index, entry_term, committed_in });
        }
        Ok(())
    }

    /// Checks log matching for entries appended after one of term `previous` (if known): entries with the
    /// same index and term are equal, and so are all their predecessors.
    pub(crate) fn appends(&mut self, id: u64, previous: Option<u64>, entries: &[Entry]) -> Check {
        let mut previous = previous;
        for entry in entries {
            let index = entry.index();
            let term = entry.term();
            if let Some(before) = previous {
                if before > term {
                    return Err(SafetyError::TermDecreased { id, index, term, before });
                }
                let digest = mix_bytes(entry.r#type() as u64, entry.data());
                let known = *self.logged.entry((index, term)).or_insert((digest, before));
                if known != (digest, before) {
                    return Err(SafetyError::LogMismatch { id, index, term });
                }
            }
            previous = Some(term);
        }
        Ok(())
    }

    /// Checks the state that a member has reached by a `proposal`'s entry, another entry, a snapshot or a
    /// restart.
    pub(crate) fn applies(
        &mut self,
        node: &Node,
        (index, term): (u64, u64),
        digest: u64,
        proposal: Option<u64>,
    ) -> Check {
        let id = node.id();
        let term_now = node.term();
        let Some(at) = index.checked_sub(1) else { return Ok(()) };
        if let Some(proposal) = proposal
            && *self.proposals.entry(proposal).or_insert(index) != index
        {
            return Err(SafetyError::AppliedTwice { proposal, index });
        }
        if let Some(proposal) = proposal.filter(|proposal| self.failed.contains(proposal)) {
            return Err(SafetyError::FailedButApplied { proposal, index });
        }
        if at == self.history.len() as u64 {
            self.counts.see(Seen::Entry);
            let last_write = if proposal.is_some() { index } else { self.last_write(at) };
            self.history.push(Applied { term, digest, committed_in: term_now, last_write });
            return Ok(());
        }
        let Some(applied) = self.history.get_mut(at as usize) else {
            return Err(SafetyError::HistoryGap { id, index });
        };
        if (applied.term, applied.digest) != (term, digest) {
            return Err(SafetyError::StateMismatch { id, index, term, expected: applied.term });
        }
        applied.committed_in = applied.committed_in.min(term_now);
        Ok(())
    }

    /// Records that a proposal was reported as failed. It must never be applied.
    pub(crate) fn fails(&mut self, proposal: u64) -> Check {
        self.failed.insert(proposal);
        self.proposals
            .get(&proposal)
            .map_or(Ok(()), |&index| Err(SafetyError::FailedButApplied { proposal, index }))
    }

    /// Records the membership after the change at an index.
    pub(crate) fn changes_members(&mut self, id: u64, index: u64, members: &ConfState) -> Check {
        let last_change = self.last_changes.entry(id).or_default();
        *last_change = index.max(*last_change);
        match self.members.get(&index) {
            None => {
                if let Some(before) = self.members.values().next_back() {
                    self.counts.see(Seen::MemberChange);
                    let removed = ids(before).filter(|id| !ids(members).any(|kept| kept == *id));
                    self.removals.extend(removed.map(|id| (id, index)));
                }
                self.members.insert(index, members.clone());
                Ok(())
            }
            Some(known) if known == members => Ok(()),
            Some(known) => Err(SafetyError::MembershipMismatch {
                id,
                index,
                found: Box::new(members.clone()),
                expected: Box::new(known.clone()),
            }),
        }
    }

    /// Checks that a member that starts still knows every membership change that it has acted on to be
    /// committed.
    pub(crate) fn starts(&self, node: &Node) -> Check {
        let id = node.id();
        let commit = node.commit();
        match self.last_changes.get(&id) {
            Some(&index) if index > commit => Err(SafetyError::ForgottenChange { id, index, commit }),
            _ => Ok(()),
        }
    }

    /// Whether the removal of the member `id` is at or before `index` in the log.
    pub(crate) fn is_removed_at(&self, id: u64, index: u64) -> bool {
        self.removals.get(&id).is_some_and(|removal| *removal <= index)
    }

    /// The members that were removed up to an index.
    pub(crate) fn removed_at(&self, index: u64) -> Vec<u64> {
        self.removals.keys().copied().filter(|id| self.is_removed_at(*id, index)).collect()
    }

    /// Whether member `id` may have committed its own removal as the leader, and the only remaining voter has
    /// never applied that. No other member can tell that voter.
    pub(crate) fn is_needed_by_survivor(&self, id: u64) -> bool {
        let Some(&index) = self.removals.get(&id) else { return false };
        let [survivor] = self.members[&index].voters[..] else { return false };
        self.last_changes.get(&survivor).is_none_or(|last| *last < index)
            && self.leaders.range(self.term_at(index)..).any(|(_, leader)| *leader == id)
    }

    /// The members at an index and the highest id until then; `None` before the last bootstrap entry.
    pub(crate) fn members_at(&self, index: u64) -> Option<(ConfState, u64)> {
        let changes = || self.members.range(..=index).map(|(_, members)| members);
        let highest = changes().flat_map(ids).max()?;
        Some((changes().next_back()?.clone(), highest))
    }

    /// The term of the entry that was applied at `index`; 0 if no member has applied it.
    pub(crate) fn term_at(&self, index: u64) -> u64 {
        self.at(index).map_or(0, |applied| applied.term)
    }

    /// The last index up to `index` that holds a proposal; 0 if there is none.
    fn last_write(&self, index: u64) -> u64 {
        self.at(index).map_or(0, |applied| applied.last_write)
    }

    fn at(&self, index: u64) -> Option<&Applied> {
        self.history.get(index.checked_sub(1)? as usize)
    }

    /// Checks an acknowledged write. `floor` is the index of the newest write known when it began.
    pub(crate) fn write_ends(&mut self, index: u64, floor: u64) -> Check {
        if index <= floor {
            return Err(SafetyError::WriteOutOfOrder { index, floor });
        }
        self.newest_seen_write = self.newest_seen_write.max(index);
        self.counts.see(Seen::Write);
        Ok(())
    }

    /// Checks a read served from the state at `index`. `floor` is the index of the newest write known when it
    /// began.
    pub(crate) fn read_ends(&mut self, id: u64, index: u64, floor: u64) -> Check {
        if index < floor {
            return Err(SafetyError::StaleRead { id, index, floor });
        }
        self.newest_seen_write = self.newest_seen_write.max(self.last_write(index));
        self.counts.see(Seen::Read);
        Ok(())
    }

    /// The last index that any member has applied.
    pub(crate) fn last_applied(&self) -> u64 {
        self.history.len() as u64
    }

    /// The digest of the latest applied state.
    pub(crate) fn digest(&self) -> u64 {
        self.history.last().map_or(0, |applied| applied.digest)
    }
}

fn ids(members: &ConfState) -> impl Iterator<Item = u64> {
    members.voters.iter().chain(&members.learners).copied()
}
