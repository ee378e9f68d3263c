//! Decides which entries stay in the log for other members, and which of them in memory.
//!
//! By count, the log keeps the configured catch-up entries. With a WAL it also keeps all that a follower lacks which is *catching
//! up*: one that answers although it lags further, or has just received a snapshot. Otherwise a member whose snapshot takes long
//! would find the entries after it gone, and need the next. Limits in bytes, for memory and for the WAL, override both.

use crate::node::{Node, NodeError, Role, Status, UnreadableEntry};
use std::{collections::BTreeMap, time::Duration};

/// An active follower may lag by this multiple of the catch-up entries.
const MAX_LAG_FACTOR: u64 = 4;
/// A smaller log is not worth a check of its size.
const UNCHECKED_BYTES: usize = 1 << 20;

/// Entries that are not applied yet may take this multiple of the memory limit: until their requests time out, those hold them anyway.
const UNAPPLIED_FACTOR: usize = 4;
/// The most WAL that is kept although no member is known to lack it. A later leader may need it.
const SPARE_WAL_BYTES: u64 = 128 << 20;
/// A follower no longer counts as catching up after this long a silence.
const SILENCE_LIMIT: Duration = Duration::from_secs(30);

/// A follower that is catching up.
#[derive(Default)]
struct CatchingUp {
    heard_at: Duration,
    has_received_snapshot: bool,
}

/// See the module's header.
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
        if node.lag_of(id).is_some_and(|lag| lag > self.catchup_entries) {
            self.catching_up.entry(id).or_default().heard_at = now;
        } else {
            self.catching_up.remove(&id);
        }
    }

    pub(super) fn snapshot_arrived(&mut self, id: u64, now: Duration) {
        self.catching_up.insert(id, CatchingUp { heard_at: now, has_received_snapshot: true });
    }

    /// Stops keeping entries for a member that seems to be down. A whole snapshot is not wasted for one lost message, though.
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

    /// Enforces the limits in bytes.
    pub(super) fn limit_size(&self, node: &mut Node, applied: u64) {
        let Some(memory_bytes) = self.memory_bytes else { return };
        let Some(wal) = node.wal() else { return limit_without_wal(node, applied, memory_bytes) };
        if wal.bytes_after(0) > memory_bytes.min(UNCHECKED_BYTES) as u64 {
            let status = node.status();
            let slowest = status.progress.iter().map(|peer| peer.matched).min().unwrap_or(applied);
            let is_alone = matches!(status.progress[..], [only] if only.id == status.id);
            let unneeded =
                if is_alone { applied } else { wal.excess_over(SPARE_WAL_BYTES).unwrap_or(0).min(slowest) };
            let over_limit = wal.excess_over(self.wal_bytes).unwrap_or(0);
            node.compact(unneeded.max(over_limit).min(applied));
        }
        node.evict(applied, memory_bytes);
        node.evict(u64::MAX, memory_bytes.saturating_mul(UNAPPLIED_FACTOR));
        node.apply_windows();
    }
}

/// Handles an entry that could not be read back from the WAL.
///
/// If the state machine has been given it, a snapshot can take its place, so it is compacted away. Otherwise the member must stop.
pub(super) fn check_reads(node: &mut Node) -> Result<(), NodeError> {
    let Some(UnreadableEntry { index, cause }) = node.take_unreadable() else { return Ok(()) };
    let handed_over = node.status().applied;
    if index > handed_over {
        return Err(NodeError::InvalidLog(format!("cannot read entry {index}: {cause}")));
    }
    tracing::error!(
        index,
        error = cause,
        "cannot read an entry from the write-ahead log; members that lack it get a snapshot"
    );
    node.compact(handed_over);
    Ok(())
}

/// Discards applied entries beyond `limit_bytes`. Those that a follower lacks may take [`MAX_LAG_FACTOR`] times as much.
fn limit_without_wal(node: &mut Node, applied: u64, limit_bytes: usize) {
    if node.log_bytes() <= limit_bytes.min(UNCHECKED_BYTES) {
        return;
    }
    let status = node.status();
    let others = || status.progress.iter().filter(|peer| peer.id != status.id);
    if status.role == Role::Leader && others().next().is_none() {
        return node.compact(applied);
    }
    if others().any(|peer| peer.snapshot_pending) {
        return;
    }
    let slowest = others().map(|peer| peer.matched).min();
    node.shrink(slowest.unwrap_or(applied).min(applied), limit_bytes);
    node.shrink(applied, limit_bytes.saturating_mul(MAX_LAG_FACTOR as usize));
}

/// The index up to which entries can be discarded, once `applied` is applied locally.
///
/// A follower behind that index gets a snapshot. While a snapshot is in flight all entries are kept, as the
/// follower needs those after it. An active follower that lags is allowed more entries than an inactive
/// one.
fn compaction_index(applied: u64, status: &Status, catchup_entries: u64) -> u64 {
    let others = || status.progress.iter().filter(|peer| peer.id != status.id);
    if status.role == Role::Leader && others().next().is_none() {
        return applied;
    }
    if others().any(|peer| peer.snapshot_pending) {
        return 0;
    }
    let slowest = others().filter(|peer| peer.recently_active).map(|peer| peer.matched).min();
    let most_kept = applied.saturating_sub(catchup_entries.saturating_mul(MAX_LAG_FACTOR));
    applied.saturating_sub(catchup_entries).min(slowest.unwrap_or(applied).max(most_kept))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::node::PeerProgress;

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
    fn alone_nothing_is_kept() {
        assert_eq!(compaction_index(1000, &leader(&[]), KEPT), 1000);
    }

    #[test]
    fn others_find_the_last_entries_on_leaders_and_followers() {
        assert_eq!(compaction_index(1000, &leader(&[peer(2, 1000)]), KEPT), 990);
        let follower = Status { id: 1, role: Role::Follower, ..Status::default() };
        assert_eq!(compaction_index(1000, &follower, KEPT), 990);
        assert_eq!(compaction_index(3, &follower, KEPT), 0);
    }

    #[test]
    fn who_answers_is_waited_for_but_not_for_ever() {
        assert_eq!(compaction_index(1000, &leader(&[peer(2, 1000), peer(3, 970)]), KEPT), 970);
        assert_eq!(compaction_index(1000, &leader(&[peer(2, 1000), peer(3, 5)]), KEPT), 960);
        let silent = PeerProgress { recently_active: false, ..peer(3, 970) };
        assert_eq!(compaction_index(1000, &leader(&[peer(2, 1000), silent]), KEPT), 990);
    }

    #[test]
    fn nothing_goes_while_a_snapshot_is_under_way() {
        let pending = PeerProgress { snapshot_pending: true, ..peer(3, 0) };
        assert_eq!(compaction_index(1000, &leader(&[peer(2, 1000), pending]), KEPT), 0);
    }
}
