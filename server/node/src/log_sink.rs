//! Receives the output of the log, and passes each part to the component that it concerns.
//!
//! The sink depends on those components, and none of them depends on it. The peer transport, which the
//! [`ClusterView`] owns, therefore holds it by a weak reference.

use crate::{
    FatalError,
    cluster_view::ClusterView,
    database::{Database, OpenView},
    health::Health,
    leader::Lost,
    log::{Committed, Event, Payload, ReadWaiter, Sink, View},
    log_client::LogClient,
    tasks::Shutdown,
};
use arc_swap::Guard;
use crossbeam_channel::Sender;
use oxetcd_machine::Machine;
use oxetcd_metrics::Metrics;
use std::sync::Arc;

/// The [`Sink`] of a running member.
pub(crate) struct LogSink {
    pub(crate) log: Arc<LogClient>,
    pub(crate) database: Arc<Database>,
    pub(crate) cluster: Arc<ClusterView>,
    pub(crate) health: Arc<Health>,
    /// The input of the apply loop. `None` ends that loop.
    pub(crate) apply_queue: Sender<Option<Committed>>,
    pub(crate) shutdown: Shutdown,
    pub(crate) metrics: Arc<Metrics>,
}

impl Sink for LogSink {
    fn commit(&self, committed: Committed) -> Result<(), FatalError> {
        // The commit index is recorded before `update_peers` can signal this member's removal, because a
        // removed member keeps its clients until it has applied that index.
        self.log.note_committed(&committed);
        if let Committed::Entries(entries) = &committed {
            for entry in entries {
                if let Payload::Change(decided) = &entry.payload
                    && let Ok(change) = &decided.verdict
                {
                    // Raft already uses the new configuration, although the member list does not. So the
                    // transport follows at once, and `note_change` keeps a leader from confirming itself with
                    // a majority of the outdated list.
                    self.log.note_change(entry.index);
                    self.cluster.update_peers(change);
                }
            }
        }
        self.apply_queue.send(Some(committed)).map_err(|_| FatalError::ApplyEnded)
    }

    fn announce(&self, entries: &mut dyn Iterator<Item = (u64, &[u8])>) {
        self.log.note_revocations(entries);
    }

    fn report(&self, event: Event) {
        match event {
            Event::Progress => self.health.note_progress(),
            Event::LeaderMoved => self.health.pin_leader(),
            // This blocks until the refusal is durable, or has failed to be stored. The log stops the member
            // only afterwards.
            Event::Refused(refusal, subject) => self.database.store_refusal(refusal, subject),
            Event::Cleared(refusal) => self.database.clear_refusal(refusal).unwrap_or_else(|error| {
                tracing::warn!(%error, "cannot remove an outdated refusal; the next start repeats its check");
            }),
            Event::Removed => self.cluster.mark_removed(),
            Event::Term(_)
            | Event::Leader { .. }
            | Event::LocalReads(_)
            | Event::Available(_)
            | Event::Attached(_) => self.log.note_event(&event),
        }
    }

    fn release_reads(&self, index: u64, reads: Vec<ReadWaiter>) {
        self.log.applied_waits().add(index, reads);
    }

    fn proposal_failed(&self, id: u64) {
        // The log calls this only for a proposal that was bound to a term which has ended.
        self.log.waiters().lose(id, Lost::LeaderFailed);
    }

    fn is_awaited(&self, id: u64) -> bool {
        self.log.waiters().has(id)
    }

    fn mark_sent(&self, ids: &mut dyn Iterator<Item = u64>) -> Vec<u64> {
        self.log.waiters().mark_sent(ids)
    }

    fn mark_unsent(&self, id: u64) {
        self.log.waiters().mark_unsent(id);
    }

    fn is_client_waiting(&self, id: u64) -> bool {
        self.log.waiters().has_client(id)
    }

    fn is_move_requested(&self, term: u64) -> bool {
        self.health.is_move_requested(term)
    }

    fn is_removed(&self) -> bool {
        self.shutdown.is_removed()
    }

    fn applied(&self) -> u64 {
        self.log.applied()
    }

    fn unapplied_bytes(&self) -> usize {
        self.log.unapplied_bytes()
    }

    fn database_bytes(&self) -> u64 {
        self.database.size().in_use_bytes
    }

    fn wait_applied(&self, index: u64) -> Result<(), FatalError> {
        self.log.applied_waits().until(index).blocking_recv().map_err(|_| FatalError::ApplyEnded)
    }

    fn state(&self) -> Guard<Arc<Machine>> {
        self.database.machine()
    }

    fn view(&self) -> Result<View, FatalError> {
        Ok(Box::new(OpenView::of(self.database.machine().buffer(), &self.metrics)?))
    }

    fn guarded_view(&self) -> Result<View, FatalError> {
        Ok(Box::new(OpenView::guarded(&self.database)?))
    }

    fn fail(&self, error: FatalError) {
        self.shutdown.fail(error);
    }

    fn close(&self) {
        // Nothing more is committed here, so reads may no longer assume that this member's state is current.
        self.report(Event::LocalReads(false));
        // The apply loop may have stopped first.
        let _ = self.apply_queue.send(None);
    }
}
