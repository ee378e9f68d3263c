//! This member's position in the log. The log's thread and the apply loop write it, and any thread reads it.

use super::{LogClient, revocations::Revocations};
use crate::log::{Committed, Entry, Event, Payload};
use oxetcd_api::LeaseId;
use oxetcd_machine::MemberId;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering};

/// The state behind [`Progress`], and the flags that decide whether a request has to pass through the log.
#[derive(Debug, Default)]
pub(super) struct Position {
    pub(super) term: AtomicU64,
    leader: AtomicU64,
    pub(super) committed: AtomicU64,
    pub(super) applied: AtomicU64,
    /// The size of the entries that are committed and not yet applied.
    unapplied_bytes: AtomicUsize,
    /// The lease revocations that are in the log and not yet applied.
    revocations: Revocations,
    /// Set while this member leads and is the only member: every acknowledged write has then been applied
    /// here, and a linearizable read has nothing to wait for.
    pub(super) sole_leader: AtomicBool,
    /// Set while the external database is unavailable.
    pub(super) is_unavailable: AtomicBool,
    /// Set while this member cannot write to the external database, even if its leader can.
    is_detached: AtomicBool,
    /// The index of the last committed membership change. Until it is applied, the member list lags behind
    /// raft's.
    last_change: AtomicU64,
}

/// A member's position in the log.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Progress {
    /// Term of the log.
    pub term: u64,
    /// The leader, if there is one.
    pub leader: Option<MemberId>,
    /// Index of the last entry known to be committed.
    pub committed: u64,
    /// Index of the last entry applied here. It can briefly exceed `committed` after a restart, or after a
    /// snapshot whose database is newer than its index.
    pub applied: u64,
}

impl LogClient {
    /// The member's position in the log.
    pub(crate) fn progress(&self) -> Progress {
        let position = &self.position;
        Progress {
            term: position.term.load(Ordering::Relaxed),
            leader: MemberId::unless_zero(position.leader.load(Ordering::Relaxed)),
            committed: position.committed.load(Ordering::Relaxed),
            applied: position.applied.load(Ordering::Relaxed),
        }
    }

    /// Whether a revocation of the lease is in the log, but not yet applied here.
    pub(crate) fn is_revocation_pending(&self, id: LeaseId) -> bool {
        self.position.revocations.is_pending(id, self.position.applied.load(Ordering::Acquire))
    }

    /// Whether this member has lost its external database, without which it can read only what it has cached.
    pub(crate) fn is_detached(&self) -> bool {
        self.position.is_detached.load(Ordering::Relaxed)
    }

    /// The index of the last applied entry. Its effects are visible to the caller.
    pub(crate) fn applied(&self) -> u64 {
        self.position.applied.load(Ordering::Acquire)
    }

    /// The size of the entries that are committed and not yet applied.
    pub(crate) fn unapplied_bytes(&self) -> usize {
        self.position.unapplied_bytes.load(Ordering::Relaxed)
    }

    /// Whether this member leads and is the only member.
    pub(crate) fn is_sole_leader(&self) -> bool {
        self.position.sole_leader.load(Ordering::Relaxed)
    }

    /// Whether a membership change is committed but not applied, so that the member list is out of date.
    pub(crate) fn has_unapplied_change(&self) -> bool {
        let last_change = self.position.last_change.load(Ordering::SeqCst);
        self.applied() < last_change
    }

    /// Publishes the applied index. Only the apply loop calls this, after the entries have taken effect.
    pub(crate) fn set_applied(&self, index: u64) {
        let previous = self.position.applied.swap(index, Ordering::Release);
        // Entries up to `previous` are skipped, and a snapshot's database is checked against its index.
        assert!(previous <= index, "the applied index never goes back, but went from {previous} to {index}");
    }

    /// Records that the apply loop has finished entries of this total size.
    pub(crate) fn note_applied_bytes(&self, bytes: usize) {
        let unapplied_bytes = self.position.unapplied_bytes.fetch_sub(bytes, Ordering::Relaxed);
        assert!(unapplied_bytes >= bytes, "the apply loop applies only entries that the log has committed");
    }

    /// Records what the log has committed, before the apply loop receives it.
    pub(crate) fn note_committed(&self, committed: &Committed) {
        let (last, entries) = match committed {
            Committed::Entries(entries) => (entries.last().map_or(0, |entry| entry.index), &entries[..]),
            Committed::Snapshot(snapshot) => (snapshot.index, &[][..]),
        };
        self.position.committed.fetch_max(last, Ordering::Relaxed);
        self.position.unapplied_bytes.fetch_add(Entry::total_bytes(entries), Ordering::Relaxed);
        // Raft has announced the entries that it appended in this run. Those that it replays after a restart
        // are first seen here.
        self.note_revocations(&mut entries.iter().filter_map(|entry| match &entry.payload {
            Payload::Data(data) => Some((entry.index, &data[..])),
            Payload::Change(_) => None,
        }));
    }

    /// Records that the entry at `index` is a committed membership change. The sink calls this before it
    /// queues the entry, and before raft sends another message under the new configuration.
    pub(crate) fn note_change(&self, index: u64) {
        self.position.last_change.store(index, Ordering::SeqCst);
    }

    /// Records the lease revocations among `entries`, which are pairs of an index and an encoded request. A
    /// log calls this if other members can apply the entries before they are committed here.
    pub(crate) fn note_revocations(&self, entries: &mut dyn Iterator<Item = (u64, &[u8])>) {
        self.position.revocations.record(entries, self.applied());
    }

    /// Records an event about the term, the leader or the availability of the log.
    pub(crate) fn note_event(&self, event: &Event) {
        match *event {
            // Raft reports a term before it sends a vote or an acknowledgement in it. A leader that polls
            // this value to confirm itself relies on that order.
            Event::Term(term) => self.position.term.store(term, Ordering::Relaxed),
            Event::Leader { leader, term } => {
                let number = MemberId::or_zero(leader);
                let previous = self.position.leader.swap(number, Ordering::Relaxed);
                self.metrics.leader_changed(previous, number, leader == Some(self.member_id));
                self.leadership.changed(leader, term);
                if previous != number {
                    log_leader_change(self.member_id, MemberId::unless_zero(previous), leader, term);
                }
            }
            Event::LocalReads(on) => self.position.sole_leader.store(on, Ordering::Release),
            Event::Available(is_available) => self.set_available(is_available),
            Event::Attached(is_attached) => {
                self.position.is_detached.store(!is_attached, Ordering::Relaxed);
                match is_attached {
                    true => tracing::info!("this member writes to the database again"),
                    false => tracing::warn!("this member cannot write to the database, and is not ready"),
                }
            }
            // The sink passes these to other components.
            Event::Progress
            | Event::LeaderMoved
            | Event::Refused(..)
            | Event::Cleared(_)
            | Event::Removed => {}
        }
    }

    fn set_available(&self, is_available: bool) {
        self.position.is_unavailable.store(!is_available, Ordering::Relaxed);
        if is_available {
            tracing::info!("the database is available again");
        } else {
            // Proposals in flight wait for their timeout, because they may still commit.
            tracing::warn!("the database is unavailable: requests fail until it is back");
        }
    }
}

/// Logs the change, also in etcd's words, which scripts count.
fn log_leader_change(member: MemberId, previous: Option<MemberId>, leader: Option<MemberId>, term: u64) {
    tracing::info!(
        leader = format!("{:x}", MemberId::or_zero(leader)),
        term,
        terminal.routine = true,
        "leader changed"
    );
    let change = match (previous, leader) {
        (None, None) => return,
        (None, Some(leader)) => format!("elected leader {leader:x}"),
        (Some(previous), None) => format!("lost leader {previous:x}"),
        (Some(previous), Some(leader)) => format!("changed leader from {previous:x} to {leader:x}"),
    };
    tracing::info!(terminal.routine = true, "raft.node: {member:x} {change} at term {term}");
}
