//! One watcher: its options, its position in the history, and its status.

use crate::{
    ReplyBody, Sink, SinkError, WatchReply, budget::Budget, chunk::EventSet, chunk::Filter, index::Position,
};
use oxetcd_api::KeyRange;
use std::sync::Arc;

/// A unique, increasing number that orders watchers in a queue.
pub(crate) type Ticket = u64;

/// The options of a watch request.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct WatchOptions {
    pub(crate) range: KeyRange,
    /// The request's start revision, in which 0 means the revision after the watcher's creation.
    pub(crate) start: i64,
    pub(crate) filter: Filter,
    pub(crate) previous: bool,
    pub(crate) fragment: bool,
    pub(crate) progress: bool,
}

/// The status of a watcher.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Status {
    /// New, or in transition during one change of the state.
    Detached,
    /// In the index: it has seen all published events.
    Synced(Position),
    /// Behind, in the catch-up queue.
    Ready(Ticket),
    /// Behind, with a read in progress outside the lock.
    Reading(Ticket),
    /// Behind, and its sink is full.
    Blocked(Ticket),
}

/// Where a client would resume a watcher: see `resumption.rs`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct ResumePoint {
    pub(crate) revision: i64,
    /// Whether that revision has an event that the watcher must not get; `None` until the history was read.
    pub(crate) repeats_event: Option<bool>,
}

impl ResumePoint {
    /// The resume point of a watcher with the start revision `start` that is created at the store's
    /// `revision`.
    pub(crate) fn new(start: i64, revision: i64) -> Self {
        match start {
            0 => ResumePoint { revision, repeats_event: None },
            _ => ResumePoint { revision: start, repeats_event: Some(false) },
        }
    }

    /// Records that an event or a progress notification of `revision` was queued.
    pub(crate) fn advance_past(&mut self, revision: i64) {
        *self = ResumePoint { revision: revision.saturating_add(1), repeats_event: Some(false) };
    }
}

pub(crate) struct Watcher {
    /// The key of the watcher's stream in the hub's state.
    pub(crate) stream: usize,
    pub(crate) sink: Arc<dyn Sink>,
    /// The id that the client knows.
    pub(crate) id: i64,
    pub(crate) options: WatchOptions,
    /// The first revision not yet delivered. A synced watcher has received all published revisions, so for it
    /// this is only a lower bound, which holds back a watcher with a future start revision.
    pub(crate) next: i64,
    /// Where the client would resume the watcher after all queued replies. Progress replies for the whole
    /// stream count only after `State::update_resume_points`.
    pub(crate) resume: ResumePoint,
    /// The number of progress replies for the whole stream that preceded the watcher's creation.
    pub(crate) earlier_progress_replies: u64,
    pub(crate) status: Status,
    /// Whether nothing was sent since the last tick, so that the next tick sends a progress notification.
    pub(crate) progress_due: bool,
    /// The store's revision at its creation, until a header has named that. The confirmation of a catch-up does not.
    pub(crate) unnamed_revision: Option<i64>,
    /// The store's index could not serve its range, and is not asked again until the watcher has caught up.
    pub(crate) needs_scan: bool,
}

impl Watcher {
    /// Queues `events` in the sink, then advances the watcher to revision `next`. On an error the watcher is
    /// unchanged.
    pub(crate) fn offer(&mut self, events: &EventSet, next: i64, budget: &Budget) -> Result<(), SinkError> {
        debug_assert!(
            events.iter().all(|(event, _)| (self.next..next).contains(&event.revision.main)),
            "a watcher gets no event twice"
        );
        debug_assert!(
            events.iter().is_sorted_by_key(|(event, _)| event.revision.main),
            "a watcher gets events in order"
        );
        if self.sink.exceeds(budget) {
            return Err(SinkError::Full);
        }
        let last_event = events.revision(events.len() - 1);
        let mut events = events.clone();
        events.previous = self.options.previous;
        events.fragment = self.options.fragment;
        self.sink.try_send(WatchReply::new(self.id, next - 1, ReplyBody::Events(events)))?;
        self.next = next;
        self.resume.advance_past(last_event);
        self.progress_due = false;
        self.unnamed_revision.take_if(|revision| *revision < next);
        Ok(())
    }

    /// Sends a progress notification, if the watcher has asked for those, and is [current](Watcher::is_current).
    pub(crate) fn notify(&mut self, current: i64) {
        let reply = || WatchReply::new(self.id, current, ReplyBody::Progress);
        if self.options.progress && self.is_current(current) && self.sink.try_send(reply()).is_ok() {
            self.resume.advance_past(current);
        }
    }

    /// Whether the watcher has seen everything up to `current`, and waits for no later revision than the next.
    /// Only then is a progress reply at `current` correct: clients resume after it (etcd issue 20221).
    pub(crate) fn is_current(&self, current: i64) -> bool {
        matches!(self.status, Status::Synced(_)) && self.earliest_progress() <= current
    }

    /// The lowest revision that a progress reply may have.
    pub(crate) fn earliest_progress(&self) -> i64 {
        self.next.saturating_sub(1)
    }

    /// The revision up to which all of the watcher's events were queued, if the hub is at `current`. It is in
    /// the future if the watcher starts there.
    pub(crate) fn complete_through(&self, current: i64) -> i64 {
        if self.is_current(current) { current } else { self.earliest_progress() }
    }
}
