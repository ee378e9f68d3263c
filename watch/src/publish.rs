//! Fan-out: from one transaction's events to the watchers that match.

use crate::{
    chunk::{Chunk, Variants},
    state::State,
    watcher::Status,
};
use oxetcd_api::{Event, EventBatch};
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
        if let Some(gap) = &mut self.gap {
            for event in &events {
                gap.record(event);
            }
        }
        let matches = self.matches(&events);
        self.current = revision;
        if matches.is_empty() {
            return;
        }
        let chunk = Arc::new(Chunk::new(events, &self.budget));
        let mut lagging = Vec::new();
        for run in matches.chunk_by(|a, b| a.0 == b.0) {
            let picks: Vec<u32> = run.iter().map(|(_, event)| *event).collect();
            self.fan_out(run[0].0, Variants::new(&chunk, &picks), revision, &mut lagging);
        }
        for key in lagging {
            let watcher = &mut self.watchers[key];
            // The watcher has had all earlier revisions, so it resumes at the one that it has just missed.
            watcher.next = watcher.next.max(revision);
            self.block(key);
        }
    }

    /// Matches `events` to the index. Returns pairs of a group and an event's position, sorted by both.
    fn matches(&self, events: &[Event]) -> Vec<(usize, u32)> {
        let mut matches = Vec::new();
        if self.index.len() == 0 {
            return matches;
        }
        for (at, event) in events.iter().enumerate() {
            self.index.matching(&event.key, &mut |group| matches.push((group, at as u32)));
        }
        if events.len() > 1 {
            matches.sort_unstable();
        }
        matches
    }

    /// Queues the events of a group for its watchers, and adds the watchers with a full sink to `lagging`.
    fn fan_out(&mut self, group: usize, mut variants: Variants<'_>, revision: i64, lagging: &mut Vec<usize>) {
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
            let Some(events) = variants.get(watcher.options.filter) else { continue };
            match watcher.offer(events, revision, revision + 1, &self.budget) {
                Ok(()) => self.events_sent += events.len() as u64,
                Err(_) => lagging.push(*key),
            }
        }
    }
}
