//! Receives the output of the log, and passes each part to the component that it concerns.
//!
//! The sink depends on those components, and none of them depends on it. The peer transport, which the
//! [`ClusterView`] owns, therefore holds it by a weak reference.

use crate::{
    FatalError,
    cluster_view::ClusterView,
    database::{Database, OpenView},
    health::Health,
    log::{Committed, Event, Payload, Sink, View},
    log_client::LogClient,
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

    fn is_move_requested(&self, term: u64) -> bool {
        self.health.is_move_requested(term)
    }

    fn database_bytes(&self) -> u64 {
        self.database.size().in_use_bytes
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

    fn close(&self) {
        // Nothing more is committed here, so reads may no longer assume that this member's state is current.
        self.report(Event::LocalReads(false));
        // The apply loop may have stopped first.
        let _ = self.apply_queue.send(None);
    }
}
