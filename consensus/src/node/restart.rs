//! Checks that a [`Driver`](crate::Driver)'s node and state machine belong together. The driver's owner
//! restores the two separately, and raft would not notice a mismatch.

use std::collections::BTreeSet;
use std::io;

use prost::Message;
use raft::{GetEntriesContext, Storage};

use super::{Node, NodeError, convert};
use crate::pb::raftpb::{ConfChange, ConfChangeType, ConfState, Entry, EntryType};

const MEMBERSHIP_ADVICE: &str =
    "leave NodeConfig::applied at 0, or set RestoredLog::conf_state to the membership at that index";

fn mismatch(text: String) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, NodeError::InvalidLog(text))
}

impl Node {
    /// Checks that the state machine has applied every proposal up to the index at which the node resumes.
    /// Other entries may be missing: an initial member can start after the entries of
    /// [`bootstrap`](super::bootstrap).
    pub(crate) fn check_machine_has_prefix(&self, applied: u64) -> io::Result<()> {
        let start = self.raw.raft.raft_log.applied;
        let is_proposal =
            |entry: &Entry| entry.r#type() == EntryType::EntryNormal && !entry.data().is_empty();
        if self.applied_entries_after(applied).is_some_and(|missed| !missed.iter().any(is_proposal)) {
            return Ok(());
        }
        Err(mismatch(format!(
            "it resumes after index {start}, but the state machine has applied only {applied}; \
             restore the machine from its snapshot first, and leave NodeConfig::applied at 0"
        )))
    }

    /// Refuses a log that ends before the machine's index: new entries would reuse applied indexes, and be
    /// skipped.
    ///
    /// A driver has no snapshot files, so it saves a leader's snapshot by restoring the machine from it, and
    /// then logs the snapshot's record. A crash between the two leaves such a log too. So a member with peers
    /// may wait for the next snapshot, which replaces both log and state, and fails only when it gets entries
    /// instead.
    ///
    /// The waiting member may vote. That is safe after such a crash: the member has not acknowledged the
    /// snapshot, so its log still has all that it has acknowledged. A log that was really lost looks the same
    /// here, and this check does not keep its member from voting.
    pub(crate) fn check_log_covers(&self, applied: u64) -> io::Result<()> {
        let last = self.raw.store().last();
        // A pending snapshot from the leader is about to replace both the log and the state.
        if applied <= last || self.raw.snap().is_some() {
            return Ok(());
        }
        // The wait is hopeless if entries have arrived, or if there is no other voter to send a snapshot.
        // While raft has work, the voters may still be incomplete, so the driver checks again after that
        // work.
        let appends = !self.raw.raft.raft_log.unstable_entries().is_empty();
        let is_alone = !self.has_ready() && self.conf_state().voters.iter().all(|id| *id == self.id());
        // A member that joins knows no peers before its first snapshot.
        let joins = last == 0 && self.conf_state().voters.is_empty();
        if appends || is_alone && !joins {
            return Err(mismatch(format!(
                "it ends at index {last}, but the state machine has applied {applied}; it was lost or replaced"
            )));
        }
        Ok(())
    }

    /// Refuses, at the first turn, a membership that is older than the applied index. Without voters there
    /// would be no leader, and with outdated ones there could be two.
    pub(crate) fn check_membership(&mut self, rejected: &dyn Fn(u64) -> Option<bool>) -> io::Result<()> {
        let applied = self.raw.raft.raft_log.applied;
        // With nothing applied, raft emits every change again. A pending snapshot brings its own membership.
        if !self.changes.is_start_checked && applied > 0 && self.raw.snap().is_none() {
            let members = self.conf_state();
            let base = self.first_index() - 1;
            if members.voters.is_empty() {
                return Err(mismatch(format!("it has no voters at index {applied}; {MEMBERSHIP_ADVICE}")));
            }
            let mut changes = self.applied_entries_after(base).unwrap_or_default();
            changes.retain(|entry| {
                entry.r#type() == EntryType::EntryConfChange && rejected(entry.index()) != Some(true)
            });
            let missing = missing_changes(&members, &changes);
            // A change with an unknown result must not hide an accepted change of another member.
            let accepted = missing.iter().copied().find(|&index| rejected(index) == Some(false));
            if let Some(index) = accepted.or(missing.first().copied()) {
                let text = format!(
                    "the membership at index {applied} lacks the change at {index}; {MEMBERSHIP_ADVICE}; \
                     if the change was rejected, implement StateMachine::rejected"
                );
                if accepted.is_some() {
                    return Err(mismatch(text));
                }
                // Only warn: the state machine may have rejected the change, and must then be able to start.
                tracing::warn!("{text}");
            }
        }
        self.changes.is_start_checked = true;
        Ok(())
    }

    /// Fails if the node has halted. A halted node has no work, so its driver would otherwise wait forever
    /// without an error.
    ///
    /// A sole voter does not halt for every stray message, so the transport need not filter them. It halts if
    /// it leads and hears an unlisted leader of its own term or a later one. The last messages of a removed
    /// leader have an earlier term. Other unlisted peers can halt it only while it listens for them before
    /// its first campaign.
    pub(crate) fn check_running(&self) -> io::Result<()> {
        if let Some(lost) = self.lost_entries() {
            let text = format!(
                "it ends at index {}, but this member has acknowledged {}",
                lost.last, lost.confirmed
            );
            return Err(mismatch(text));
        }
        if let Some(peer) = self.unlisted_peer() {
            return Err(mismatch(format!("it has no other voter, but the cluster has member {peer:x}")));
        }
        match self.diverged_at() {
            Some(index) => Err(mismatch(format!("committed entry {index} differs from the leader's"))),
            None => Ok(()),
        }
    }

    /// The entries after `index` that raft counts as applied; `None` if some are compacted.
    fn applied_entries_after(&self, index: u64) -> Option<Vec<Entry>> {
        let applied = self.raw.raft.raft_log.applied;
        if index >= applied {
            return Some(Vec::new());
        }
        let entries =
            self.raw.store().entries(index + 1, applied + 1, raft::NO_LIMIT, GetEntriesContext::empty(false));
        Some(entries.ok()?.into_iter().map(convert::entry_out).collect())
    }
}

/// Returns the indexes of the changes that `members` does not reflect, newest first. Only each member's last
/// change is checked.
fn missing_changes(members: &ConfState, changes: &[Entry]) -> Vec<u64> {
    let mut changed_later = BTreeSet::new();
    let missing = changes.iter().rev().filter_map(|entry| {
        let change = ConfChange::decode(entry.data()).ok().filter(|change| change.node_id() != 0)?;
        let id = change.node_id();
        let votes = members.voters.contains(&id);
        let learns = members.learners.contains(&id);
        // Raft itself refuses to remove or demote the last voter.
        let was_last_voter = members.voters.iter().filter(|voter| !changed_later.contains(*voter)).eq([&id]);
        let has_effect = match change.r#type() {
            ConfChangeType::ConfChangeAddNode => votes,
            ConfChangeType::ConfChangeAddLearnerNode => learns || was_last_voter,
            ConfChangeType::ConfChangeRemoveNode => !(votes || learns) || was_last_voter,
            ConfChangeType::ConfChangeUpdateNode => return None,
        };
        (changed_later.insert(id) && !has_effect).then_some(entry.index())
    });
    missing.collect()
}
