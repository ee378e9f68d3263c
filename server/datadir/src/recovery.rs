//! Estimates the data loss from restarting a cluster that has lost its quorum from one of the surviving
//! members. `--force-new-cluster` keeps one member with its log, and the logs of other members may be
//! longer. So each surviving member has two ranges of the log that would be
//! discarded:
//!
//! ```text
//!   1 .. kept | kept+1 .. committed anywhere | .. the end of the most complete log
//!             | lost: acknowledged           | in doubt: possibly acknowledged
//! ```
//!
//! Entries that no surviving log holds cannot be counted. Every acknowledged entry is on a majority of the
//! voters, so none is missed if fewer than a majority are gone.

use crate::{DatadirError, Survivor};
use oxetcd_api::etcdserverpb::{InternalRaftRequest, RequestOp, request_op::Request};
use oxetcd_consensus::raftpb::{Entry, EntryType};
use prost::Message;

/// Maximum number of keys listed per window.
const KEYS_MAX: usize = 10;

/// A range of log entries that would be discarded.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Window {
    /// Index of the first entry.
    pub first: u64,
    /// Index of the last entry; below `first` if the range is empty.
    pub last: u64,
    /// Number of entries that change keys, among those found in a surviving log.
    pub changes: usize,
    /// A sample of the changed keys, in log order.
    pub keys: Vec<Vec<u8>>,
    /// Number of entries that every surviving log has compacted, so that their changes are unknown.
    pub unseen: u64,
}

impl Window {
    /// Number of entries.
    pub fn len(&self) -> u64 {
        (self.last + 1).saturating_sub(self.first)
    }

    /// Whether no entry would be discarded.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }
}

/// The data that a recovery from one member would lose.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Loss {
    /// The index up to which this member knows the log to be committed.
    pub committed: u64,
    /// Committed entries, which may have been acknowledged to clients.
    pub lost: Window,
    /// Entries that may or may not have been committed.
    pub in_doubt: Window,
}

/// A comparison of the surviving members.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Recovery {
    /// Index, among the survivors, of the one that loses least.
    pub best: usize,
    /// The loss for each survivor, in the same order.
    pub losses: Vec<Loss>,
    /// Number of voters in the cluster; 0 if no log records it.
    pub voters: usize,
    /// Whether these logs are certain to hold every acknowledged entry.
    pub is_complete: bool,
}

impl Recovery {
    /// Compares the surviving members. `applied` holds the applied index of each.
    ///
    /// # Errors
    /// When there are no members, or they belong to different clusters.
    pub fn assess(survivors: &[Survivor], applied: &[u64]) -> Result<Recovery, DatadirError> {
        let first = survivors.first().ok_or(DatadirError::NoMembers)?;
        if let Some(other) = survivors.iter().find(|other| other.cluster_id != first.cluster_id) {
            return Err(DatadirError::DifferentClusters {
                data_dirs: [first.data_dir.clone(), other.data_dir.clone()],
                cluster_ids: [first.cluster_id, other.cluster_id],
            });
        }
        let known: Vec<u64> = survivors
            .iter()
            .enumerate()
            .map(|(at, survivor)| survivor.committed.max(applied.get(at).copied().unwrap_or(0)))
            .collect();
        let committed = known.iter().copied().max().unwrap_or(0);
        // At the same index the entry with the higher term wins, so the most up-to-date log is authoritative.
        let fullest = survivors.iter().max_by_key(|survivor| survivor.last()).unwrap_or(first);
        let end = fullest.last().1.max(committed);
        let window = |first: u64, last: u64| window(fullest, survivors, first, last);
        let loss = |(survivor, known): (&Survivor, &u64)| {
            // Two logs that have an entry of the same index and term agree up to there.
            let agrees = |entry: &&Entry| {
                entry_at(fullest, entry.index()).is_some_and(|other| other.term == entry.term)
            };
            let kept = survivor.entries.iter().rfind(agrees).map_or(0, Entry::index).max(*known);
            Loss {
                committed: *known,
                lost: window(kept + 1, committed),
                in_doubt: window(kept.max(committed) + 1, end),
            }
        };
        let losses = survivors.iter().zip(&known).map(loss).collect();
        let best = (0..survivors.len()).max_by_key(|at| (survivors[*at].last(), known[*at])).unwrap_or(0);
        let voters = &fullest.voters;
        let present = voters.iter().filter(|id| survivors.iter().any(|one| one.member_id == **id)).count();
        let majority = voters.len() / 2 + 1;
        Ok(Recovery {
            best,
            losses,
            voters: voters.len(),
            // An acknowledged entry is on a majority of the voters, so it survives unless a majority is
            // missing.
            is_complete: !voters.is_empty() && voters.len() - present < majority,
        })
    }
}

/// The last index of a log, if that is before the index `applied` of its database. A member refuses to start
/// with such a log: it has lost acknowledged entries, or is a stale copy.
pub fn short_log_end(snapshot_index: u64, entries: &[Entry], applied: u64) -> Option<u64> {
    Some(entries.last().map_or(snapshot_index, Entry::index)).filter(|last| *last < applied)
}

/// The entries from `first` to `last`, as the most complete log has them, or any other that does.
fn window(fullest: &Survivor, survivors: &[Survivor], first: u64, last: u64) -> Window {
    let mut window = Window { first, last, ..Window::default() };
    for index in first..=last {
        let logs = std::iter::once(fullest).chain(survivors);
        match logs.filter_map(|survivor| entry_at(survivor, index)).next() {
            None => window.unseen += 1,
            Some(entry) => {
                let keys = keys_of(entry);
                window.changes += usize::from(!keys.is_empty());
                let remaining = KEYS_MAX - window.keys.len();
                window.keys.extend(keys.into_iter().take(remaining));
            }
        }
    }
    window
}

fn entry_at(survivor: &Survivor, index: u64) -> Option<&Entry> {
    let first = survivor.entries.first()?.index();
    survivor.entries.get(usize::try_from(index.checked_sub(first)?).ok()?)
}

/// The keys that an entry changes. A lease revocation does not name its keys, and counts as one empty key.
fn keys_of(entry: &Entry) -> Vec<Vec<u8>> {
    if entry.r#type() != EntryType::EntryNormal {
        return Vec::new();
    }
    let Ok(request) = InternalRaftRequest::decode(entry.data.clone().unwrap_or_default()) else {
        return Vec::new();
    };
    let mut keys = Vec::new();
    keys.extend(request.put.map(|put| put.key.to_vec()));
    keys.extend(request.delete_range.map(|delete| delete.key.to_vec()));
    if let Some(txn) = request.txn {
        for op in txn.success.iter().chain(&txn.failure) {
            keys_of_op(op, &mut keys);
        }
    }
    keys.extend(request.lease_revoke.map(|_| Vec::new()));
    keys
}

fn keys_of_op(op: &RequestOp, keys: &mut Vec<Vec<u8>>) {
    match &op.request {
        Some(Request::RequestPut(put)) => keys.push(put.key.to_vec()),
        Some(Request::RequestDeleteRange(delete)) => keys.push(delete.key.to_vec()),
        Some(Request::RequestTxn(txn)) => {
            for op in txn.success.iter().chain(&txn.failure) {
                keys_of_op(op, keys);
            }
        }
        _ => {}
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use oxetcd_api::etcdserverpb::PutRequest;
    use oxetcd_machine::ClusterId;
    use oxetcd_machine::MemberId;

    fn put(index: u64, term: u64) -> Entry {
        let put = PutRequest { key: format!("k{index}").into(), ..PutRequest::default() };
        let request = InternalRaftRequest { put: Some(put), ..InternalRaftRequest::default() };
        Entry {
            r#type: Some(EntryType::EntryNormal.into()),
            term: Some(term),
            index: Some(index),
            data: Some(request.encode_to_vec().into()),
        }
    }

    /// A member whose log holds `entries` with their terms and which knew `committed`.
    fn survivor(id: u64, entries: std::ops::RangeInclusive<u64>, term: u64, committed: u64) -> Survivor {
        Survivor {
            data_dir: format!("/m{id}").into(),
            member_id: MemberId::new(id),
            cluster_id: ClusterId::new(7),
            term,
            committed,
            snapshot_index: entries.start() - 1,
            snapshot_term: 1,
            entries: entries.map(|index| put(index, term)).collect(),
            voters: [1, 2, 3].map(MemberId::new).to_vec(),
            written: None,
        }
    }

    #[test]
    fn most_up_to_date_member_is_recommended() {
        let members = [survivor(1, 1..=12, 2, 10), survivor(2, 1..=9, 2, 8)];
        let recovery = Recovery::assess(&members, &[0, 0]).expect("one cluster");
        assert_eq!((recovery.best, recovery.voters, recovery.is_complete), (0, 3, true));
        let [first, second] = &recovery.losses[..] else { panic!("two members") };
        assert!(first.lost.is_empty() && first.in_doubt.is_empty());
        assert_eq!(
            (second.committed, second.lost.first, second.lost.last, second.lost.changes),
            (8, 10, 10, 1)
        );
        assert_eq!(second.lost.keys, [b"k10".to_vec()]);
        assert_eq!(second.in_doubt.len(), 2);
    }

    #[test]
    fn entries_of_a_deposed_leader_do_not_stand_for_those_of_its_successor() {
        let recovery = Recovery::assess(&[survivor(1, 9..=12, 3, 10), survivor(2, 9..=14, 2, 8)], &[0, 0])
            .expect("one cluster");
        assert_eq!(
            (recovery.best, recovery.losses[1].lost.len(), recovery.losses[1].in_doubt.len()),
            (0, 2, 2)
        );
    }

    #[test]
    fn applied_entries_count_as_committed() {
        let members = [survivor(1, 1..=12, 2, 8), survivor(2, 1..=9, 2, 9)];
        let recovery = Recovery::assess(&members, &[11, 0]).expect("one cluster");
        assert_eq!((recovery.best, recovery.losses[0].committed, recovery.losses[1].lost.len()), (0, 11, 2));
    }

    #[test]
    fn assessment_from_a_minority_is_incomplete() {
        let recovery = Recovery::assess(&[survivor(3, 1..=4, 1, 4)], &[4]).expect("one cluster");
        assert!(!recovery.is_complete && recovery.losses[0].lost.is_empty());
        assert!(recovery.losses[0].in_doubt.is_empty());
    }

    #[test]
    fn lost_entries_absent_from_all_wals_are_counted() {
        let members = [survivor(1, 100..=110, 3, 110), survivor(2, 50..=60, 2, 60)];
        let recovery = Recovery::assess(&members, &[110, 60]).expect("one cluster");
        let lost = &recovery.losses[1].lost;
        assert_eq!((lost.len(), lost.unseen, lost.changes, lost.keys.len()), (50, 39, 11, KEYS_MAX));
    }

    #[test]
    fn members_of_two_clusters_are_refused() {
        let other = Survivor { cluster_id: ClusterId::new(8), ..survivor(2, 1..=2, 1, 2) };
        let refused = Recovery::assess(&[survivor(1, 1..=2, 1, 2), other], &[0, 0]);
        assert!(matches!(
            refused,
            Err(DatadirError::DifferentClusters { cluster_ids, .. }) if cluster_ids == [7, 8].map(ClusterId::new)
        ));
        assert!(Recovery::assess(&[], &[]).is_err());
    }
}
