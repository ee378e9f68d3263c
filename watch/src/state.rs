//! All watchers and streams, and the transitions between a watcher's states. The hub's lock guards them.
//!
//! Between two changes, every watcher has exactly one [`Status`]:
//!
//! * A *synced* watcher is in the index, and gets events as they are published.
//! * A *blocked* watcher has found its stream's sink full, and waits in that stream's list.
//! * A *ready* watcher is behind, has room in its sink, and waits for the catch-up thread.
//! * A *reading* watcher takes part in a round of catching up. Afterwards it is in one of the other states.
//!
//! Invariant: a watcher is blocked only while its stream's `has_blocked` flag is set, and only if the sink
//! was seen to be full after the flag was set. The stream's reader first takes replies and then checks the
//! flag, so at least one side sees the other, and no wake-up is lost.

use crate::{
    ReplyBody, Sink, WatchReply,
    budget::Budget,
    chunk::Chunk,
    gap::Gap,
    index::Index,
    reply::NO_WATCH_ID,
    selection::{KeyOrder, Selection},
    watcher::{ResumePoint, Status, Ticket, WatchOptions, Watcher},
};
use oxetcd_api::EventBatch;
use slab::Slab;
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
};

pub(crate) struct StreamState {
    pub(crate) sink: Arc<dyn Sink>,
    /// Set while watchers are blocked; shared with the stream's reader.
    pub(crate) has_blocked: Arc<AtomicBool>,
    /// The key of each watcher in [`State::watchers`], by the id that the client knows.
    pub(crate) watchers: BTreeMap<i64, usize>,
    /// Ids of watchers ended by compaction. They stay in use until the client cancels them, and that cancel
    /// gets a reply: etcd does the same, and its client relies on it.
    pub(crate) compacted_ids: BTreeSet<i64>,
    pub(crate) next_id: i64,
    pub(crate) progress: SentProgress,
    /// Watchers waiting for sink capacity, longest wait first.
    blocked: BTreeMap<Ticket, usize>,
    /// The number of its watchers that are ready or reading. Each may soon need one slot in the sink.
    queued: usize,
    /// From this revision on, all of its synced watchers are [current](Watcher::is_current). It is only an
    /// upper bound, because it stays when a watcher with a future start revision is canceled.
    current_from: i64,
}

/// The progress replies that were sent for a whole stream. Each moves the resume points of all its watchers,
/// but these are updated only when they are needed, so that a reply costs no pass over the watchers.
#[derive(Clone, Copy, Default)]
pub(crate) struct SentProgress {
    pub(crate) replies: u64,
    /// The revision of the last reply.
    pub(crate) revision: i64,
}

/// The progress requests of one stream that wait for the hub to reach the store's revision.
///
/// The store is ahead between a write and its publication. A reply at the hub's revision could then be older
/// than a watcher's creation, or than what its client has read.
#[derive(Default)]
pub(crate) struct DeferredProgress {
    pub(crate) revision: i64,
    pub(crate) requests: usize,
}

pub(crate) struct State {
    /// The latest published revision.
    pub(crate) current: i64,
    /// The latest known compacted revision.
    pub(crate) compacted: i64,
    pub(crate) watchers: Slab<Watcher>,
    pub(crate) streams: Slab<StreamState>,
    pub(crate) index: Index,
    /// Set during a round of catching up.
    pub(crate) gap: Option<Gap>,
    pub(crate) budget: Arc<Budget>,
    pub(crate) events_sent: u64,
    /// The unanswered progress requests, by the key of their stream.
    pub(crate) deferred_progress: BTreeMap<usize, DeferredProgress>,
    /// The ready watchers, longest wait first.
    ready: BTreeMap<Ticket, usize>,
    last_ticket: Ticket,
    /// Whether the catch-up thread has new work since [`State::take_wake`].
    wake: bool,
}

impl State {
    pub(crate) fn new(current: i64, budget: Arc<Budget>) -> Self {
        State {
            current,
            compacted: 0,
            watchers: Slab::new(),
            streams: Slab::new(),
            index: Index::new(),
            gap: None,
            budget,
            events_sent: 0,
            deferred_progress: BTreeMap::new(),
            ready: BTreeMap::new(),
            last_ticket: 0,
            wake: false,
        }
    }

    pub(crate) fn take_wake(&mut self) -> bool {
        std::mem::take(&mut self.wake)
    }

    pub(crate) fn ready_len(&self) -> usize {
        self.ready.len()
    }

    pub(crate) fn open_stream(&mut self, sink: Arc<dyn Sink>, has_blocked: Arc<AtomicBool>) -> usize {
        self.streams.insert(StreamState {
            sink,
            has_blocked,
            watchers: BTreeMap::new(),
            compacted_ids: BTreeSet::new(),
            next_id: 0,
            progress: SentProgress::default(),
            blocked: BTreeMap::new(),
            queued: 0,
            current_from: 0,
        })
    }

    /// Whether all watchers of `stream` are [current](Watcher::is_current). It visits them only if one of
    /// them may start at a revision that is not published yet.
    pub(crate) fn is_stream_current(&self, stream: usize) -> bool {
        let stream = &self.streams[stream];
        let check_each = || stream.watchers.values().all(|key| self.watchers[*key].is_current(self.current));
        let all_synced = stream.queued == 0 && stream.blocked.is_empty();
        let is_current = all_synced && (stream.current_from <= self.current || check_each());
        debug_assert_eq!(is_current, check_each(), "the stream's counters agree with its watchers");
        is_current
    }

    /// Adds a watcher that is created at the store's `revision`, initially detached.
    pub(crate) fn add(&mut self, stream: usize, id: i64, options: WatchOptions, revision: i64) -> usize {
        // Start revision 0 means after everything applied, even if publishing lags behind.
        let next = if options.start == 0 { revision + 1 } else { options.start };
        let resume = ResumePoint::new(options.start, revision);
        // A deferred reply is for all watchers, so it must wait for this one too.
        self.deferred_progress.entry(stream).and_modify(|deferred| deferred.revision = revision);
        let owner = &mut self.streams[stream];
        debug_assert!(!owner.watchers.contains_key(&id), "the watchers of a stream have distinct ids");
        let sink = owner.sink.clone();
        let status = Status::Detached;
        let key = self.watchers.insert(Watcher {
            stream,
            sink,
            id,
            options,
            next,
            resume,
            earlier_progress_replies: owner.progress.replies,
            status,
            progress_due: true,
            unnamed_revision: (next <= revision).then_some(revision),
            needs_scan: false,
        });
        owner.watchers.insert(id, key);
        owner.sink.resize(owner.watchers.len());
        key
    }

    /// Removes a watcher, whatever its status.
    pub(crate) fn remove(&mut self, key: usize) {
        self.detach(key);
        let watcher = self.watchers.remove(key);
        let stream = &mut self.streams[watcher.stream];
        stream.watchers.remove(&watcher.id);
        stream.sink.resize(stream.watchers.len());
        self.check_invariants(watcher.stream);
    }

    /// Ends a watcher that asks for compacted history.
    pub(crate) fn cancel_compacted(&mut self, key: usize, compacted: i64) {
        let watcher = &self.watchers[key];
        // etcd leaves the header's revision out here.
        watcher.sink.send_control(WatchReply::new(watcher.id, 0, ReplyBody::Compacted(compacted)));
        self.streams[watcher.stream].compacted_ids.insert(watcher.id);
        self.remove(key);
    }

    /// Detaches a watcher from the index or queue that it is in.
    fn detach(&mut self, key: usize) {
        let watcher = &mut self.watchers[key];
        let stream = watcher.stream;
        match std::mem::replace(&mut watcher.status, Status::Detached) {
            Status::Detached => {}
            Status::Synced(position) => {
                if let Some(moved) = self.index.remove(position) {
                    debug_assert!(
                        matches!(self.watchers[moved].status, Status::Synced(_)),
                        "the index holds only synced watchers"
                    );
                    self.watchers[moved].status = Status::Synced(position);
                }
            }
            Status::Blocked(ticket) => {
                let removed = self.streams[stream].blocked.remove(&ticket);
                debug_assert_eq!(removed, Some(key), "a blocked watcher is in its stream's list");
            }
            Status::Ready(ticket) => {
                let removed = self.ready.remove(&ticket);
                debug_assert_eq!(removed, Some(key), "a ready watcher is in the ready queue");
                self.release_slot(stream);
            }
            Status::Reading(_) => self.release_slot(stream),
        }
    }

    /// Frees the slot in the sink that a ready or reading watcher had reserved, and passes it to a blocked
    /// one.
    fn release_slot(&mut self, stream: usize) {
        self.streams[stream].queued -= 1;
        if !self.streams[stream].blocked.is_empty() {
            self.unblock(stream);
        }
    }

    /// Moves a watcher into the index if it is up to date, or else into the ready queue.
    pub(crate) fn sync_or_enqueue(&mut self, key: usize) {
        if self.watchers[key].next > self.current { self.mark_synced(key) } else { self.enqueue(key) }
    }

    /// As [`State::sync_or_enqueue`], for a watcher that a round has served. If it is still behind, it queues
    /// after the blocked watchers of its stream. Otherwise it would keep its slot in the sink from them for
    /// as long as it lags.
    pub(crate) fn sync_or_requeue_fairly(&mut self, key: usize) {
        let watcher = &self.watchers[key];
        if watcher.next <= self.current && !self.streams[watcher.stream].blocked.is_empty() {
            self.block(key);
        } else {
            self.sync_or_enqueue(key);
        }
    }

    fn mark_synced(&mut self, key: usize) {
        self.detach(key);
        let watcher = &mut self.watchers[key];
        debug_assert!(watcher.next > self.current, "a synced watcher has had every published revision");
        watcher.needs_scan = false;
        watcher.status = Status::Synced(self.index.insert(&watcher.options.range, key));
        // After a catch-up without events, a client that resumes after the last header would stay at its start
        // revision, and lose its watch to the next compaction.
        if watcher.unnamed_revision.take().is_some() {
            watcher.notify(self.current);
        }
        // While the watcher stays synced, it only advances to published revisions, so the bound holds.
        let stream = &mut self.streams[watcher.stream];
        stream.current_from = stream.current_from.max(watcher.earliest_progress());
        self.check_invariants(self.watchers[key].stream);
    }

    fn enqueue(&mut self, key: usize) {
        self.detach(key);
        let ticket = self.next_ticket();
        self.enqueue_as(key, ticket);
    }

    fn enqueue_as(&mut self, key: usize, ticket: Ticket) {
        let watcher = &mut self.watchers[key];
        watcher.status = Status::Ready(ticket);
        self.streams[watcher.stream].queued += 1;
        self.ready.insert(ticket, key);
        self.wake = true;
        self.check_invariants(self.watchers[key].stream);
    }

    /// Blocks a watcher until its sink has capacity.
    pub(crate) fn block(&mut self, key: usize) {
        self.detach(key);
        let ticket = self.next_ticket();
        let watcher = &mut self.watchers[key];
        watcher.status = Status::Blocked(ticket);
        let stream = watcher.stream;
        self.streams[stream].blocked.insert(ticket, key);
        self.unblock(stream);
        self.check_invariants(stream);
    }

    /// Moves as many blocked watchers to the ready queue as the sink has capacity for. The flag stays set if
    /// some remain.
    pub(crate) fn unblock(&mut self, stream: usize) {
        loop {
            let state = &mut self.streams[stream];
            state.has_blocked.store(!state.blocked.is_empty(), Ordering::SeqCst);
            let free = state.sink.room_within(&self.budget).saturating_sub(state.queued);
            if free == 0 || state.blocked.is_empty() {
                return;
            }
            for _ in 0..free {
                let Some((ticket, key)) = self.streams[stream].blocked.pop_first() else { break };
                self.enqueue_as(key, ticket);
            }
        }
    }

    /// The ready watcher that has waited longest.
    pub(crate) fn first_ready(&self) -> Option<(Ticket, usize)> {
        self.ready.first_key_value().map(|(ticket, key)| (*ticket, *key))
    }

    /// Moves a ready watcher to the reading state. Returns `false` if it was synced, blocked or canceled
    /// instead.
    pub(crate) fn start_reading(&mut self, key: usize) -> bool {
        let watcher = &mut self.watchers[key];
        let Status::Ready(ticket) = watcher.status else { return false };
        if watcher.next < self.compacted {
            self.cancel_compacted(key, self.compacted);
        } else if watcher.next > self.current {
            self.mark_synced(key);
        } else if watcher.sink.room_within(&self.budget) == 0 {
            self.block(key);
        } else {
            watcher.status = Status::Reading(ticket);
            self.ready.remove(&ticket);
            return true;
        }
        false
    }

    /// Returns a watcher whose read brought nothing to its old position in the queue.
    pub(crate) fn stop_reading(&mut self, key: usize) {
        if let Status::Reading(ticket) = self.watchers[key].status {
            self.detach(key);
            self.enqueue_as(key, ticket);
        }
    }

    /// Advances to revision `current` without the events in between, which synced watchers must read from the
    /// history.
    pub(crate) fn jump(&mut self, current: i64) {
        // The gap would lack the skipped events.
        self.gap = None;
        let seen = self.current;
        self.current = self.current.max(current);
        let synced = |watcher: &Watcher| matches!(watcher.status, Status::Synced(_));
        let keys: Vec<usize> = self.watchers.iter().filter(|(_, w)| synced(w)).map(|(key, _)| key).collect();
        for key in keys {
            let watcher = &mut self.watchers[key];
            // Never lowered: a watcher with a future start revision keeps it (etcd issue 20221), and none
            // gets an event twice (etcd issue 15271).
            watcher.next = watcher.next.max(seen.saturating_add(1));
            if watcher.next <= self.current {
                self.enqueue(key);
            }
        }
    }

    /// Checks, in debug builds, the counts after a watcher of `stream` has changed its status.
    fn check_invariants(&self, stream: usize) {
        debug_assert!(
            self.index.len() + self.ready.len() <= self.watchers.len(),
            "no watcher is both synced and ready"
        );
        debug_assert!(
            self.streams[stream].queued + self.streams[stream].blocked.len()
                <= self.streams[stream].watchers.len(),
            "no watcher is both queued and blocked"
        );
        debug_assert!(
            self.streams[stream].blocked.is_empty()
                || self.streams[stream].has_blocked.load(Ordering::SeqCst),
            "a watcher is blocked only while its stream's flag is set"
        );
    }

    fn next_ticket(&mut self) -> Ticket {
        self.last_ticket += 1;
        self.last_ticket
    }
}

// Progress replies: on request for a whole stream, and periodically for the watchers that have asked for
// them.
//
// A progress reply promises that all events up to its revision were sent, and clients resume after it. So it
// is sent only for watchers that are synced, and through the same queue as their events.

impl State {
    /// Answers a progress request of `stream` once `store_revision` is published.
    pub(crate) fn request_progress(&mut self, stream: usize, store_revision: i64) {
        if store_revision <= self.current {
            self.send_stream_progress(stream);
            return;
        }
        let deferred = self.deferred_progress.entry(stream).or_default();
        deferred.revision = store_revision;
        deferred.requests += 1;
    }

    /// Answers the requests whose revision has been published.
    pub(crate) fn send_deferred_progress(&mut self) {
        if self.deferred_progress.is_empty() {
            return;
        }
        let mut waiting = std::mem::take(&mut self.deferred_progress);
        waiting.retain(|stream, deferred| {
            if deferred.revision > self.current {
                return true;
            }
            while deferred.requests > 0 && self.send_stream_progress(*stream) {
                deferred.requests -= 1;
            }
            false
        });
        self.deferred_progress = waiting;
    }

    /// Sends one reply for all watchers of `stream`, if it has some and all are current. Returns whether it
    /// was sent.
    fn send_stream_progress(&mut self, stream: usize) -> bool {
        let reply = WatchReply::new(NO_WATCH_ID, self.current, ReplyBody::Progress);
        // A full sink drops the reply: its client still has events to read.
        let is_sent = !self.streams[stream].watchers.is_empty()
            && self.is_stream_current(stream)
            && self.streams[stream].sink.try_send(reply).is_ok();
        if is_sent {
            let sent = &mut self.streams[stream].progress;
            debug_assert!(sent.revision <= self.current, "a stream's progress never goes back");
            *sent = SentProgress { replies: sent.replies + 1, revision: self.current };
        }
        is_sent
    }

    /// Moves the resume points of the watchers of `stream` past its last progress reply, if they existed
    /// then.
    pub(crate) fn update_resume_points(&mut self, stream: usize) {
        let sent = self.streams[stream].progress;
        for key in self.streams[stream].watchers.values() {
            let watcher = &mut self.watchers[*key];
            if watcher.earlier_progress_replies < sent.replies && watcher.resume.revision <= sent.revision {
                watcher.resume.advance_past(sent.revision);
            }
        }
    }

    /// Sends progress to the current watchers of `stream` that have asked for it, and got nothing since the
    /// last tick.
    pub(crate) fn tick(&mut self, stream: usize) {
        let State { streams, watchers, current, .. } = self;
        for key in streams[stream].watchers.values() {
            let watcher = &mut watchers[*key];
            if watcher.progress_due {
                watcher.notify(*current);
            }
            watcher.progress_due = true;
        }
    }
}

// Fan-out: from one transaction's events to the watchers that match.

/// How many runs the ranges of one revision may have, beyond one each, before the remaining watchers are left to catch
/// up. A transaction in shuffled order has a run for each range and event, and writes wait while they are sorted.
const EXTRA_RUNS_MAX: usize = 1 << 17;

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
        let mut extra_runs = 0;
        for group in groups {
            if extra_runs > EXTRA_RUNS_MAX {
                lagging.extend(
                    self.index.members(group).iter().filter(|key| self.watchers[**key].next <= revision),
                );
                continue;
            }
            let selection = Selection::new(&chunk, &order, self.index.range(group), 0);
            extra_runs += selection.runs().saturating_sub(1);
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
