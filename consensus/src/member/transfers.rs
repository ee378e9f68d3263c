//! Tracks the snapshots that a leader has sent, until their recipients have caught up.
//!
//! A recipient needs all entries after its snapshot. If those entries were compacted during a slow transfer,
//! it would need another snapshot, and might never catch up. A slow recipient is as silent as a dead one, so
//! no timeout can tell them apart. The leader therefore keeps the entries until they exceed a size.
//!
//! Only the log in memory is concerned. Keeping too few entries costs another transfer, and never loses data.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::node::Node;
use crate::pb::raftpb::Snapshot;
use crate::replica::order::snapshot_record;

/// The wait for a snapshot doubles with each repetition, up to this multiple of the timeout: 80 s by default.
/// The exact value does not matter. A lower one repeats a slow snapshot more often, and a higher one delays
/// the replacement of a lost snapshot.
const MAX_BACKOFF: u32 = 16;
/// The approximate memory that an entry takes without its payload.
const ENTRY_OVERHEAD_BYTES: usize = 128;

struct Transfer {
    /// The index of the first snapshot that was sent. That snapshot may still arrive after it was presumed
    /// lost, so the entries after it are kept.
    index: u64,
    /// The size of that first snapshot. The log may exceed its limit by this much for the recipient, so the
    /// leader keeps the recipient's entries at least until the log is larger than that snapshot.
    size_bytes: usize,
    backoff: u32,
    /// When to stop waiting for the last snapshot that was sent; `None` once the wait has ended.
    deadline: Option<Duration>,
}

/// The transfers in progress, by recipient.
#[derive(Default)]
pub(super) struct Transfers(BTreeMap<u64, Transfer>);

impl Transfers {
    pub(super) fn sent(&mut self, to: u64, snapshot: &Snapshot, now: Duration, timeout: Duration) {
        let index = snapshot_record(snapshot).index();
        let first = Transfer { index, size_bytes: snapshot.data().len(), backoff: 1, deadline: None };
        let transfer = self.0.entry(to).or_insert(first);
        transfer.deadline = Some(now.saturating_add(timeout.saturating_mul(transfer.backoff)));
        transfer.backoff = MAX_BACKOFF.min(2 * transfer.backoff);
    }

    /// Ends raft's wait for snapshots that are overdue or no longer needed. The transport does not report
    /// lost messages, so raft would otherwise wait forever.
    pub(super) fn end_waits(&mut self, node: &mut Node, now: Duration) {
        self.0.retain(|&id, transfer| {
            let Some(matched) = matched(node, id) else { return false };
            let has_arrived = matched >= transfer.index;
            if transfer.deadline.take_if(|deadline| has_arrived || now >= *deadline).is_some() {
                // The report is inverted on purpose. If the snapshot is overdue, reporting a success makes
                // raft probe the recipient before it sends another snapshot. If the recipient has caught up,
                // reporting a failure makes raft continue from what the recipient has acknowledged, and not
                // from the last snapshot.
                node.report_snapshot(id, !has_arrived);
            }
            true
        });
    }

    /// Returns the index up to which the log can be compacted, which is at most `wanted`. Stops keeping
    /// entries for a recipient once the log exceeds `limit_bytes` plus the size of its snapshot.
    pub(super) fn compactable(&mut self, node: &mut Node, wanted: u64, limit_bytes: usize) -> u64 {
        // A rough size suffices. It omits the overhead of the uncommitted entries, which at worst keeps a
        // recipient's entries longer.
        let entries = (node.commit() + 1).saturating_sub(node.first_index()) as usize;
        let log_bytes = node.log_bytes() + entries * ENTRY_OVERHEAD_BYTES;
        let mut index = wanted;
        self.0.retain(|&id, transfer| {
            let Some(matched) = matched(node, id) else { return false };
            let needs_after = matched.max(transfer.index);
            if needs_after < wanted && log_bytes > limit_bytes.saturating_add(transfer.size_bytes) {
                tracing::warn!(
                    peer = id,
                    log_bytes,
                    "a peer has not caught up within catch_up_bytes, and needs another snapshot"
                );
                // The transfer is forgotten, so `end_waits` could no longer end raft's wait for it.
                node.report_snapshot(id, true);
                return false;
            }
            index = index.min(needs_after);
            // A transfer is tracked until raft's wait has ended, and the recipient needs no more entries than
            // any other follower gets.
            transfer.deadline.is_some() || matched < wanted.max(transfer.index)
        });
        index
    }
}

/// The last index that `id` has acknowledged; `None` if it was removed, or `node` no longer leads.
fn matched(node: &Node, id: u64) -> Option<u64> {
    node.status().progress.iter().find(|peer| peer.id == id).map(|peer| peer.matched)
}
