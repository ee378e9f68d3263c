//! Repairs a membership that an earlier release of oxetcd took from etcd's stale records, and has stored
//! since.
//!
//! The membership has two halves, the member list and raft's configuration, and here they disagree. Replaying
//! the log from a snapshot in which they still agreed gives a third opinion.
//!
//! That release validated later changes against its wrong list, so a replay is a proof only if it confirms
//! either the stored member list or the stored raft configuration. Otherwise nothing is changed.

use super::{Membership, RaftFiles, Roles};

/// The right membership as of entry `applied`, if the files prove it and adopting it is safe.
pub(super) fn proven(stored: &Membership, files: &RaftFiles<'_>, applied: u64) -> Option<Membership> {
    // Snapshots that were written since the takeover repeat the mismatch, so the replay skips them.
    let agrees = |found: &Membership| !found.members.is_empty() && found.mismatch().is_none();
    let replayed = files.replay(applied, stored, agrees).ok()??;
    let proof = replayed.membership;
    if proof.raft == stored.raft {
        // Only the list was wrong, and no quorum depends on that.
        return Some(proof);
    }
    // A repair is unsafe after a membership change: the stored configuration then no longer shows which
    // quorums committed the earlier entries.
    let is_safe = !replayed.has_changed && needed_true_majority(&stored.raft, &proof.raft);
    (is_safe && proof.raft == stored.listed_roles())
        .then(|| Membership { raft: proof.raft, ..stored.clone() })
}

/// Whether every quorum under the configuration `used` contains a majority of the voters of `right`. If not,
/// a minority may have committed an entry. Under the right configuration, the other members could overwrite
/// that entry, or may already have another in its place.
fn needed_true_majority(used: &Roles, right: &Roles) -> bool {
    let quorum = |roles: &Roles| roles.voters.len() / 2 + 1;
    // Only real members are counted: any other id cannot have acknowledged an entry.
    let members = used.voters.iter().filter(|id| right.has(**id)).count();
    let learners = used.voters.intersection(&right.learners).count();
    // Either no quorum could form at all, or a quorum that includes every miscounted learner still has enough
    // true voters.
    members < quorum(used) || quorum(used) >= quorum(right) + learners
}
