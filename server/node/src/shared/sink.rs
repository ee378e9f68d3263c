//! The member as the sink of its log.

use super::{OpenView, Shared};
use crate::{
    FatalError,
    leader::Lost,
    log::{Committed, Entry, Event, Payload, ReadWaiter, Sink, View},
};
use arc_swap::Guard;
use oxetcd_machine::{Machine, MemberChange};
use std::sync::{Arc, atomic::Ordering};

impl Sink for Shared {
    fn commit(&self, committed: Committed) -> Result<(), FatalError> {
        let (last, entries) = match &committed {
            Committed::Entries(entries) => (entries.last().map_or(0, |entry| entry.index), &entries[..]),
            Committed::Snapshot(snapshot) => (snapshot.index, &[][..]),
        };
        // Stored before `update_peers` can signal this member's removal: a removed member keeps its clients
        // until it has applied this index.
        self.position.committed.store(last, Ordering::Relaxed);
        self.position.unapplied_bytes.fetch_add(Entry::total_bytes(entries), Ordering::Relaxed);
        self.announce(&mut entries.iter().filter_map(|entry| match &entry.payload {
            Payload::Data(data) => Some((entry.index, &data[..])),
            Payload::Change(_) => None,
        }));
        for entry in entries {
            if let Payload::Change(decided) = &entry.payload
                && let Ok(change) = &decided.verdict
            {
                self.position.last_change.store(entry.index, Ordering::SeqCst);
                self.update_peers(change);
            }
        }
        self.apply_queue.send(Some(committed)).map_err(|_| FatalError::ApplyEnded)
    }

    fn announce(&self, entries: &mut dyn Iterator<Item = (u64, &[u8])>) {
        self.position.revocations.record(entries, self.applied());
    }

    fn report(&self, event: Event) {
        match event {
            Event::Term(term) => self.position.term.store(term, Ordering::Relaxed),
            Event::Leader { leader, term } => {
                let previous = self.position.leader.swap(leader, Ordering::Relaxed);
                self.metrics.leader_changed(previous, leader, leader == self.member_id);
                self.leadership.changed(leader, term);
                if previous != leader {
                    log_leader_change(self.member_id, previous, leader, term);
                }
            }
            Event::Progress => self.position.has_progressed.store(true, Ordering::Relaxed),
            Event::LeaderMoved => self.candidacy.pin_leader(),
            Event::LocalReads(on) => self.position.sole_leader.store(on, Ordering::Release),
            Event::Available(is_available) => self.set_available(is_available),
            Event::Attached(is_attached) => {
                self.position.is_detached.store(!is_attached, Ordering::Relaxed);
                match is_attached {
                    true => tracing::info!("this member writes to the database again"),
                    false => tracing::warn!("this member cannot write to the database, and is not ready"),
                }
            }
            Event::Refused(refusal, subject) => self.store_refusal(refusal, subject),
            Event::Cleared(refusal) => self.clear_refusal(refusal).unwrap_or_else(|error| {
                tracing::warn!(%error, "cannot remove an outdated refusal; the next start repeats its check");
            }),
            Event::Removed => self.mark_removed(),
        }
    }

    fn release_reads(&self, index: u64, reads: Vec<ReadWaiter>) {
        self.applied_waits.add(index, reads);
    }

    fn proposal_failed(&self, id: u64) {
        self.waiters.lose(id, Lost::LeaderFailed);
    }

    fn is_awaited(&self, id: u64) -> bool {
        self.waiters.has(id)
    }

    fn mark_sent(&self, ids: &mut dyn Iterator<Item = u64>) -> Vec<u64> {
        self.waiters.mark_sent(ids)
    }

    fn mark_unsent(&self, id: u64) {
        self.waiters.mark_unsent(id);
    }

    fn is_client_waiting(&self, id: u64) -> bool {
        self.waiters.has_client(id)
    }

    fn is_move_requested(&self, term: u64) -> bool {
        self.candidacy.is_move_requested(term)
    }

    fn is_removed(&self) -> bool {
        self.shutdown.is_removed()
    }

    fn applied(&self) -> u64 {
        self.position.applied.load(Ordering::Acquire)
    }

    fn unapplied_bytes(&self) -> usize {
        self.position.unapplied_bytes.load(Ordering::Relaxed)
    }

    fn database_bytes(&self) -> u64 {
        self.size.lock().in_use_bytes
    }

    fn wait_applied(&self, index: u64) -> Result<(), FatalError> {
        self.applied_waits.until(index).blocking_recv().map_err(|_| FatalError::ApplyEnded)
    }

    fn state(&self) -> Guard<Arc<Machine>> {
        self.machine.load()
    }

    fn view(&self, guarded: bool) -> Result<View, FatalError> {
        let view = if guarded {
            OpenView::guarded(self)
        } else {
            OpenView::of(self.machine().buffer(), &self.metrics)
        };
        Ok(Box::new(view?))
    }

    fn fail(&self, error: FatalError) {
        self.shutdown.fail(error);
    }

    fn close(&self) {
        self.report(Event::LocalReads(false));
        // The apply loop may have stopped first.
        let _ = self.apply_queue.send(None);
    }
}

impl Shared {
    fn set_available(&self, is_available: bool) {
        self.position.is_unavailable.store(!is_available, Ordering::Relaxed);
        if is_available {
            tracing::info!("the database is available again");
        } else {
            // Proposals in flight wait for their timeout, because they may still commit.
            tracing::warn!("the database is unavailable: requests fail until it is back");
        }
    }

    /// Updates the transport after a membership change.
    fn update_peers(&self, change: &MemberChange) {
        match change {
            MemberChange::Add(member) => self.peers.add(member.id, &member.peer_urls),
            MemberChange::Update { id, peer_urls } => self.peers.update(*id, peer_urls),
            MemberChange::Remove(id) if *id == self.member_id => self.mark_removed(),
            MemberChange::Remove(id) => self.peers.remove(*id),
            MemberChange::Promote(_) => {}
        }
    }
}

/// Logs the change, also in etcd's words, which scripts count. 0 stands for no leader.
fn log_leader_change(member: u64, previous: u64, leader: u64, term: u64) {
    tracing::info!(leader = format!("{leader:x}"), term, "leader changed");
    let change = match (previous, leader) {
        (0, _) => format!("elected leader {leader:x}"),
        (_, 0) => format!("lost leader {previous:x}"),
        _ => format!("changed leader from {previous:x} to {leader:x}"),
    };
    tracing::info!("raft.node: {member:x} {change} at term {term}");
}
