//! Decides how a linearizable read gets its read index.
//!
//! | Cluster | Read index |
//! |---|---|
//! | Several voters | The result of a ReadIndex round; see `read_round`. |
//! | This member is the sole voter | Its commit index, since no other member can have been elected. |
//! | This member is the only member | None is needed: after [`Event::LocalReads`] the host does not ask the replica. |

use super::{Event, Host, Replica, Resend, Work, order};
use crate::node::{Node, NodeError, Ready};
use std::time::Duration;

/// The commit index, if its entry is of the current term. Until then, a new leader's commit index may be
/// behind writes that earlier leaders have acknowledged.
fn commit_in_current_term(node: &Node) -> Option<u64> {
    let commit = node.commit();
    (node.term_at(commit) == Some(node.term())).then_some(commit)
}

impl<R> Replica<R> {
    pub(super) fn add_read(&mut self, read: R) {
        #[cfg(feature = "sabotage")]
        if self.skips_quorum() {
            return self.steps.push(Work::ServeReads { index: self.node.commit(), reads: vec![read] });
        }
        self.reads.add(read);
    }

    /// Starts a ReadIndex round for the waiting reads, or repeats the request of the rounds in flight.
    pub(super) fn request_read_index(
        &mut self,
        resend: Resend,
        now: Duration,
        host: &dyn Host<R>,
    ) -> Result<(), NodeError> {
        // A sole voter's reads stay queued, and `serve_without_quorum` completes them when raft has no more
        // work.
        if self.reads.is_empty() || self.is_sole_voter() {
            return Ok(());
        }
        let was_overdue = self.reads.request(&mut self.node, resend, now, &|read| host.is_abandoned(read))?;
        if was_overdue {
            self.steps.report(Event::SlowRead);
        }
        Ok(())
    }

    /// Completes the reads that need no ReadIndex round: a removed member fails them, and a sole voter serves
    /// them. Also enables local reads once they are safe.
    ///
    /// The replica calls this when raft has no more work, so every committed membership change is applied. A
    /// further voter can be added only by an entry that the sole voter itself commits. No other leader can
    /// therefore exist without this member's knowledge.
    pub(super) fn serve_without_quorum(&mut self, host: &dyn Host<R>) {
        let has_reads = !self.reads.is_empty();
        let may_begin_local_reads = self.is_leader() && !self.local_reads;
        if !has_reads && !may_begin_local_reads {
            return;
        }
        if has_reads && host.is_removed() {
            return self.steps.push(Work::FailReads(self.reads.drain()));
        }
        if !self.is_leader() || !self.is_sole_voter() {
            return;
        }
        // The reads stay queued until this leader's first entry has committed.
        let Some(index) = commit_in_current_term(&self.node) else { return };
        if may_begin_local_reads && self.applies_every_write_first(index, host) {
            self.local_reads = true;
            self.steps.report(Event::LocalReads(true));
        }
        if has_reads {
            self.steps.push(Work::ServeReads { index, reads: self.reads.drain() });
        }
    }

    /// Whether this sole voter has applied every acknowledged write, and will apply each later write before
    /// it is acknowledged. That does not hold if there is a learner, which could apply an entry and respond
    /// to its client before this member has applied it.
    fn applies_every_write_first(&self, commit: u64, host: &dyn Host<R>) -> bool {
        host.applied() >= commit && self.node.conf_state().learners.is_empty()
    }

    /// Turns local reads off before a change of role or membership in `ready` takes effect.
    ///
    /// The event is queued ahead of the messages and entries of `ready`. So the host has stopped its local
    /// reads before a new member can receive an entry and acknowledge a write. `serve_without_quorum` turns
    /// them on again if they are still safe.
    pub(super) fn suspend_local_reads_on_change(&mut self, ready: &Ready) {
        if !self.local_reads {
            return;
        }
        if ready.soft_state.is_some() || ready.committed.iter().any(order::changes_members) {
            self.local_reads = false;
            self.steps.report(Event::LocalReads(false));
        }
    }
}
