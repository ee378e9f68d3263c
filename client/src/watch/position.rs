//! The revision at which a watch resumes.
//!
//! Events and a watch's own progress notifications arrive in order, and advance it. The response to a
//! progress request does not: etcd 3.5.1, for one, sends it at once, ahead of events that are still queued.
//! It counts only when the revisions that it covers have been compacted, where the watch would otherwise end.
//! So an idle watch survives a compaction.

use oxetcd_api::{etcdserverpb::WatchResponse, mvccpb::Event};

/// How far a watch has come.
#[derive(Default)]
pub(super) struct Position {
    /// The first revision whose events may not have been delivered; 0 until a watch without a start revision
    /// is confirmed.
    next: i64,
    /// The revision of the confirmation, if the watch has no start revision.
    created: Option<i64>,
    is_confirmed: bool,
    /// Responses about earlier revisions are dropped, because the watch was rewound from this one.
    rewound_from: i64,
    reports: Reports,
}

/// The revisions in responses to progress requests; 0 for none.
#[derive(Default)]
struct Reports {
    latest: i64,
    /// An event has shown that the server sent `latest` ahead of queued events, so the next progress response
    /// is not trusted either.
    was_early: bool,
    /// A progress revision that is trusted unless an event or a compaction follows it on this stream.
    tentative: i64,
    /// A progress revision that is trusted, because its stream ended without a later event or compaction.
    settled: i64,
}

impl Position {
    pub(super) fn new(start_revision: i64) -> Self {
        Position { next: start_revision, ..Position::default() }
    }

    /// The start revision of the next create request.
    pub(super) fn next(&self) -> i64 {
        self.next
    }

    /// Records a confirmation at `revision`.
    pub(super) fn confirm(&mut self, revision: i64) {
        self.is_confirmed = true;
        if self.next == 0 {
            // Not the next revision: a server may read its revision after registering the watch, so the first
            // event may have that revision.
            (self.next, self.created) = (revision, Some(revision));
        }
    }

    /// Rewinds a watch that resumes at a server whose `revision` is below `start_revision`. Returns whether
    /// it must be created again, at `revision`.
    ///
    /// A server ignores the progress requests of a whole stream while one of its watches starts in the
    /// future. That would last until the next write, and after a restore from a snapshot far longer.
    pub(super) fn rewind(&mut self, start_revision: i64, revision: i64) -> bool {
        let rewinds = self.is_confirmed && (1..start_revision).contains(&revision);
        if rewinds {
            self.rewound_from = self.next;
        }
        rewinds
    }

    /// Advances past events or a progress notification of this watch, and removes the events that a rewind
    /// has repeated. Returns whether anything is left to deliver.
    pub(super) fn advance(&mut self, response: &mut WatchResponse) -> bool {
        let Some(last) = response.events.last().map(Event::revision) else {
            let revision = response.header.map_or(0, |header| header.revision);
            // Never decrease it: a watch on a future revision may get progress notifications.
            self.next = self.next.max(revision + 1);
            return revision + 1 >= self.rewound_from;
        };
        response.events.retain(|event| event.revision() >= self.rewound_from);
        let Some(first) = response.events.first().map(Event::revision) else { return false };
        self.next = self.next.max(last + 1);
        let latest = self.reports.latest;
        self.reports =
            Reports { latest, was_early: self.reports.was_early || first <= latest, ..Reports::default() };
        true
    }

    /// Records the response to a progress request. Returns whether to deliver it.
    pub(super) fn report(&mut self, revision: i64) -> bool {
        // The servers that respond early confirm a watch at exactly the revision before its first event.
        if let Some(created) = self.created.filter(|created| *created <= revision) {
            self.next = self.next.max(created + 1);
        }
        self.reports.latest = revision;
        if !std::mem::take(&mut self.reports.was_early) {
            self.reports.tentative = revision;
        }
        revision + 1 >= self.rewound_from
    }

    /// Records that the server's watcher was cancelled, so that the responses in flight are dropped unseen.
    pub(super) fn cancel(&mut self) {
        self.reports.tentative = 0;
    }

    /// Records that the stream has ended.
    pub(super) fn disconnect(&mut self) {
        self.reports.settled = self.reports.settled.max(std::mem::take(&mut self.reports.tentative));
    }

    /// Moves to `compact_revision` if the watch has no undelivered events before it. Returns whether it has
    /// none.
    pub(super) fn skip_compacted(&mut self, compact_revision: i64) -> bool {
        self.cancel();
        let is_complete = compact_revision <= self.next.max(self.reports.settled + 1);
        if is_complete {
            self.next = self.next.max(compact_revision);
        }
        is_complete
    }
}
