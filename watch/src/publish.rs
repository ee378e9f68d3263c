//! Fan-out: from one transaction's events to the watchers that match.

use crate::{
    chunk::Chunk,
    selection::{KeyOrder, Selection},
    state::State,
    watcher::Status,
};
use oxetcd_api::EventBatch;
use std::sync::Arc;

impl State {
    /// Gives one transaction's events to the synced watchers that match.
    ///
    /// An already published revision is ignored, so publishing twice duplicates nothing. After a gap all
    /// watchers catch up from the history, so a missed call loses nothing.
    pub(crate) fn publish(&mut self, batch: EventBatch) {
        let EventBatch { revision, events } = batch;
        if revision <= self.current {
            return;
        }
        if revision > self.current + 1 {
            self.jump(revision);
            return;
        }
        self.current = revision;
        if self.watchers.is_empty() {
            return;
        }
        let order = KeyOrder::new(&events);
        if let Some(gap) = &mut self.gap {
            gap.record(&events, &order);
        }
        let groups = order.groups(&events, &self.index);
        if groups.is_empty() {
            return;
        }
        let chunk = Arc::new(Chunk::new(events, &self.budget));
        let mut lagging = Vec::new();
        for group in groups {
            let selection = Selection::new(&chunk, &order, self.index.range(group), 0);
            self.fan_out(group, selection, revision, &mut lagging);
        }
        for key in lagging {
            let watcher = &mut self.watchers[key];
            // The watcher has had all earlier revisions, so it resumes at the one that it has just missed.
            watcher.next = watcher.next.max(revision);
            self.block(key);
        }
    }

    /// Queues the events of a group for its watchers, and adds the watchers with a full sink to `lagging`.
    fn fan_out(
        &mut self,
        group: usize,
        mut selection: Selection<'_>,
        revision: i64,
        lagging: &mut Vec<usize>,
    ) {
        for key in self.index.members(group) {
            let watcher = &mut self.watchers[*key];
            debug_assert!(
                matches!(watcher.status, Status::Synced(_)),
                "the index holds only synced watchers"
            );
            // The watcher starts at a later revision.
            if watcher.next > revision {
                continue;
            }
            let Some(events) = selection.get(watcher.options.filter) else { continue };
            match watcher.offer(events, revision + 1, &self.budget) {
                Ok(()) => self.events_sent += events.len() as u64,
                Err(_) => lagging.push(*key),
            }
        }
    }
}
