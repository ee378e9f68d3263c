//! Decides which entries stay in the log for other members, and which of those stay in memory.
//!
//! An entry that is *evicted* leaves memory, but can still be read from the WAL. An entry that is *compacted*
//! is gone, and a follower that lacks it needs a snapshot. A node without a WAL can only compact. See
//! `docs/design/wal.md`.
//!
//! An entry that is *unpinned* is no longer kept in the WAL for followers, and is compacted when it leaves
//! memory.
//!
//! Nothing here can cost this member its own recovery, so `applied` need not be durable. Compacting and
//! unpinning only withdraw the followers' claim on a WAL segment. The segment is removed only after a durable
//! snapshot has released it too.
//!
//! Three rules decide what stays:
//!
//! 1. The log keeps the configured number of catch-up entries; see [`compaction_index`].
//! 2. With a WAL, the log also keeps every entry that a follower lacks while that follower is *catching up*:
//!    it responds but lags by more than that number, or it has just received a snapshot. Otherwise a follower
//!    whose snapshot takes long would find the following entries compacted, and need another snapshot.
//! 3. The limits in bytes, for memory and for the WAL, override both rules; see [`LogKeeping::limit_size`].
//!    The WAL's limit takes no entry that is in memory, or in a segment that stays on disk anyway.
//!    Without a WAL, the limits wait for a snapshot in flight.

use crate::node::{Node, NodeError, PeerProgress, Role, Status, UnreadableEntry};
use crate::wal::WalEntries;
use std::{collections::BTreeMap, time::Duration};

/// An active follower may lag by this multiple of the catch-up entries.
const MAX_LAG_FACTOR: u64 = 4;
/// A smaller log is not worth a check of its size.
const UNCHECKED_BYTES: usize = 1 << 20;

/// Unapplied entries may take this multiple of the memory limit. Evicting them frees little memory, because
/// the pending requests share their payloads.
const UNAPPLIED_FACTOR: usize = 4;
/// How much of the WAL is kept even if no member is known to need it. This member may become the leader, and
/// must then serve followers that lag.
const SPARE_WAL_BYTES: u64 = 128 << 20;
/// A follower no longer counts as catching up after this long a silence.
const SILENCE_LIMIT: Duration = Duration::from_secs(30);

/// A follower that is catching up.
#[derive(Default)]
struct CatchingUp {
    heard_at: Duration,
    has_received_snapshot: bool,
}

/// The limits of the log, and the followers for which it keeps more entries.
pub(super) struct LogKeeping {
    catchup_entries: u64,
    pub(super) memory_bytes: Option<usize>,
    pub(super) wal_bytes: u64,
    catching_up: BTreeMap<u64, CatchingUp>,
}

impl LogKeeping {
    pub(super) fn new(catchup_entries: u64) -> Self {
        LogKeeping {
            catchup_entries,
            memory_bytes: None,
            wal_bytes: SPARE_WAL_BYTES,
            catching_up: BTreeMap::new(),
        }
    }

    /// Notes a message from member `id`, after raft has processed it.
    pub(super) fn heard_from(&mut self, id: u64, node: &Node, now: Duration) {
        let is_far_behind = node.lag_of(id).is_some_and(|lag| lag > self.catchup_entries);
        if is_far_behind {
            self.catching_up.entry(id).or_default().heard_at = now;
        } else {
            self.catching_up.remove(&id);
        }
    }

    /// Starts to keep entries for a member that has received a snapshot. It may be silent while it installs
    /// the snapshot.
    pub(super) fn snapshot_arrived(&mut self, id: u64, now: Duration) {
        self.catching_up.insert(id, CatchingUp { heard_at: now, has_received_snapshot: true });
    }

    /// Stops keeping entries for a member that seems to be down, unless it has just received a snapshot: one
    /// lost message should not cost a second snapshot.
    pub(super) fn unreachable(&mut self, id: u64) {
        self.catching_up.retain(|other, follower| *other != id || follower.has_received_snapshot);
    }

    /// Compacts the log by the count of its entries.
    pub(super) fn compact(&mut self, node: &mut Node, applied: u64, now: Duration) {
        self.catching_up.retain(|_, follower| now < follower.heard_at + SILENCE_LIMIT);
        let status = node.status();
        let mut index = compaction_index(applied, &status, self.catchup_entries);
        if node.wal().is_some() {
            let catching_up = status.progress.iter().filter(|peer| self.catching_up.contains_key(&peer.id));
            index = catching_up.map(|peer| peer.matched).fold(index, u64::min);
        }
        node.compact(index);
    }

    /// Enforces the limits in bytes. Without a memory limit it enforces neither; the server always sets one.
    pub(super) fn limit_size(&self, node: &mut Node, applied: u64) {
        let Some(memory_bytes) = self.memory_bytes else { return };
        let Some(wal) = node.wal() else { return limit_without_wal(node, applied, memory_bytes) };
        if wal.bytes_after(0) > memory_bytes.min(UNCHECKED_BYTES) as u64 {
            // Entries that nobody needs are compacted. Entries beyond the WAL's limit are only unpinned:
            // their segments may be purged, but followers can still get those that are in memory.
            let over_limit = wal.purgeable_over(self.wal_bytes);
            let unneeded = unneeded_index(wal, &node.status(), applied);
            node.compact(unneeded);
            if let Some(index) = over_limit {
                node.unpin(index.min(applied));
            }
        }
        node.evict(applied, memory_bytes);
        // Unapplied entries are evicted only beyond a higher limit. `evict` spares the entries that the WAL
        // has not synced, which could not be read back.
        node.evict(u64::MAX, memory_bytes.saturating_mul(UNAPPLIED_FACTOR));
        // Eviction may have left a follower's next entries on disk only. Such a follower is paused while it
        // has too many unacknowledged bytes in flight, and resumed afterwards.
        node.apply_windows();
    }
}

/// The index up to which entries can be compacted at no cost: they are applied, every follower has them, and
/// they are older than the last [`SPARE_WAL_BYTES`].
fn unneeded_index(wal: &WalEntries, status: &Status, applied: u64) -> u64 {
    let is_only_member = matches!(status.progress[..], [only] if only.id == status.id);
    if is_only_member {
        return applied;
    }
    // Only a leader tracks progress. On any other member, only the spare bytes are kept for the peers.
    let slowest = status.progress.iter().map(|peer| peer.matched).min().unwrap_or(applied);
    wal.excess_over(SPARE_WAL_BYTES).unwrap_or(0).min(slowest).min(applied)
}

/// Handles an entry that could not be read back from the WAL.
///
/// If the state machine already has the entry, compacts the log, so that followers get a snapshot instead.
/// Otherwise returns an error, which stops the member.
pub(super) fn handle_unreadable_entry(node: &mut Node) -> Result<(), NodeError> {
    let Some(UnreadableEntry { index, cause }) = node.take_unreadable() else { return Ok(()) };
    let queued_for_apply = node.status().applied;
    if index > queued_for_apply {
        return Err(NodeError::InvalidLog(format!("cannot read entry {index}: {cause}")));
    }
    tracing::error!(
        index,
        error = cause,
        "cannot read an entry from the write-ahead log; members that lack it get a snapshot"
    );
    // The entries up to this index have been handed to the state machine, which may not have applied them
    // yet. That is safe: raft sends no snapshot that ends before the compacted index, and asks for a newer
    // one.
    node.compact(queued_for_apply);
    Ok(())
}

/// Discards applied entries beyond `limit_bytes`. Those that a follower lacks may take [`MAX_LAG_FACTOR`]
/// times as much.
fn limit_without_wal(node: &mut Node, applied: u64, limit_bytes: usize) {
    if node.log_bytes() <= limit_bytes.min(UNCHECKED_BYTES) {
        return;
    }
    let status = node.status();
    if leads_alone(&status) {
        return node.compact(applied);
    }
    if is_sending_snapshot(&status) {
        return;
    }
    let slowest = followers(&status).map(|peer| peer.matched).min();
    node.shrink(slowest.unwrap_or(applied).min(applied), limit_bytes);
    node.shrink(applied, limit_bytes.saturating_mul(MAX_LAG_FACTOR as usize));
}

/// The index up to which entries can be discarded, once `applied` is applied locally.
///
/// A follower behind that index gets a snapshot. While a snapshot is in flight all entries are kept, as the
/// follower needs those after it. An active follower that lags is allowed more entries than an inactive
/// one.
fn compaction_index(applied: u64, status: &Status, catchup_entries: u64) -> u64 {
    if leads_alone(status) {
        return applied;
    }
    if is_sending_snapshot(status) {
        return 0;
    }
    let usual_index = applied.saturating_sub(catchup_entries);
    let lowest_index = applied.saturating_sub(catchup_entries.saturating_mul(MAX_LAG_FACTOR));
    let slowest_active = followers(status).filter(|peer| peer.recently_active).map(|peer| peer.matched).min();
    slowest_active.unwrap_or(applied).clamp(lowest_index, usual_index)
}

/// The progress of the other members, as a leader tracks it.
fn followers(status: &Status) -> impl Iterator<Item = &PeerProgress> {
    status.progress.iter().filter(|peer| peer.id != status.id)
}

/// Whether this member leads without followers, so that no member needs its applied entries.
fn leads_alone(status: &Status) -> bool {
    status.role == Role::Leader && followers(status).next().is_none()
}

fn is_sending_snapshot(status: &Status) -> bool {
    followers(status).any(|peer| peer.snapshot_pending)
}

#[cfg(test)]
mod tests {
    use super::*;

    const KEPT: u64 = 10;

    fn peer(id: u64, matched: u64) -> PeerProgress {
        PeerProgress {
            id,
            matched,
            next: matched + 1,
            recently_active: true,
            learner: false,
            snapshot_pending: false,
        }
    }

    fn leader(others: &[PeerProgress]) -> Status {
        let progress = [peer(1, 1000)].into_iter().chain(others.iter().copied()).collect();
        Status { id: 1, role: Role::Leader, progress, ..Status::default() }
    }

    #[test]
    fn sole_member_compacts_all_applied_entries() {
        assert_eq!(compaction_index(1000, &leader(&[]), KEPT), 1000);
    }

    #[test]
    fn leaders_and_followers_keep_the_catch_up_entries() {
        assert_eq!(compaction_index(1000, &leader(&[peer(2, 1000)]), KEPT), 990);
        let follower = Status { id: 1, role: Role::Follower, ..Status::default() };
        assert_eq!(compaction_index(1000, &follower, KEPT), 990);
        assert_eq!(compaction_index(3, &follower, KEPT), 0);
    }

    #[test]
    fn active_follower_delays_compaction_up_to_the_lag_limit() {
        assert_eq!(compaction_index(1000, &leader(&[peer(2, 1000), peer(3, 970)]), KEPT), 970);
        assert_eq!(compaction_index(1000, &leader(&[peer(2, 1000), peer(3, 5)]), KEPT), 960);
        let silent = PeerProgress { recently_active: false, ..peer(3, 970) };
        assert_eq!(compaction_index(1000, &leader(&[peer(2, 1000), silent]), KEPT), 990);
    }

    #[test]
    fn pending_snapshot_prevents_compaction() {
        let pending = PeerProgress { snapshot_pending: true, ..peer(3, 0) };
        assert_eq!(compaction_index(1000, &leader(&[peer(2, 1000), pending]), KEPT), 0);
    }
}
