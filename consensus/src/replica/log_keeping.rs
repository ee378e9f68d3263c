//! Retention of in-memory log entries for lagging members.

use crate::node::{Node, Role, Status};

/// An active follower may lag by this multiple of the catch-up entries.
const MAX_LAG_FACTOR: u64 = 4;
/// A smaller log is not worth a check of its size.
const UNCHECKED_BYTES: usize = 1 << 20;

/// Discards applied entries beyond `limit_bytes`. Those that a follower lacks may take [`MAX_LAG_FACTOR`] times as much.
pub(super) fn limit_size(node: &mut Node, applied: u64, limit_bytes: usize) {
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
pub(super) fn compaction_index(applied: u64, status: &Status, catchup_entries: u64) -> u64 {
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
