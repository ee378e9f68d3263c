//! Watchers of the same keys, and the one watch that they share.

use super::{
    NO_WATCH_ID,
    backlog::{Backlog, Cursor, Held},
};
use crate::grpc::metrics::Metrics;
use bytes::Bytes;
use oxetcd_api::etcdserverpb::{WatchCreateRequest, WatchResponse};
use oxetcd_client::{Namespace, Watch};
use parking_lot::Mutex;
use std::{
    collections::HashMap,
    ops::Range,
    sync::{Arc, Weak, atomic::AtomicUsize},
};
use tokio::sync::Notify;

/// Watchers with equal keys share a group.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct Key {
    pub(super) key: Bytes,
    pub(super) range_end: Bytes,
    pub(super) token: Option<Vec<u8>>,
    pub(super) requires_leader: bool,
}

/// All groups.
pub(super) struct Groups {
    by_key: Mutex<HashMap<Key, Weak<Group>>>,
    /// The size of all updates that backlogs and watchers hold.
    pub(super) held_bytes: Arc<AtomicUsize>,
    metrics: Arc<Metrics>,
}

/// One group. It lives as long as a watcher is in it.
pub(super) struct Group {
    state: Mutex<State>,
    /// Notified after each update, and when the upstream watch has ended.
    changed: Notify,
    /// The client's key of the upstream watch.
    upstream: u64,
    task: Mutex<Option<tokio::task::AbortHandle>>,
    metrics: Arc<Metrics>,
}

struct State {
    backlog: Backlog,
    watchers: usize,
    /// The first revision whose events have not been broadcast yet.
    next: i64,
    /// The last revision whose events were dropped on arrival, for lack of memory.
    dropped: i64,
    /// The backlog's positions of the last run of dropped updates, and the first revision in them.
    gap: (Range<u64>, i64),
    /// The upstream watch has ended, so no watcher may join.
    ended: bool,
    /// The watchers that wait for the response to a progress request, by the address of their inbox.
    asking: HashMap<usize, Arc<Inbox>>,
}

/// Where one watcher gets the response to a progress request. The backlog would wake all the others too.
#[derive(Default)]
struct Inbox {
    /// The response, and the position in the backlog of the updates that follow it.
    report: Mutex<Option<(u64, Arc<Held>)>>,
    filled: Notify,
}

/// Asks for progress on behalf of one [`Subscription`].
#[derive(Clone)]
pub(super) struct Asker(Weak<Group>, Arc<Inbox>);

impl Asker {
    /// Subscribes to the next response, and returns the upstream watch for which it must be requested.
    pub(super) fn ask(&self) -> Option<u64> {
        let group = self.0.upgrade()?;
        group.state.lock().asking.insert(Arc::as_ptr(&self.1).addr(), self.1.clone());
        Some(group.upstream)
    }
}

/// A watcher's subscription to a group. Dropping it leaves the group.
pub(super) struct Subscription {
    group: Arc<Group>,
    cursor: Cursor,
    inbox: Arc<Inbox>,
    /// The cursor has all events from this revision on.
    pub(super) from: i64,
}

impl Groups {
    pub(super) fn new(metrics: Arc<Metrics>) -> Self {
        Groups { by_key: Mutex::default(), held_bytes: Arc::default(), metrics }
    }

    /// Joins the group of `key`, if there is one.
    pub(super) fn join_existing(&self, key: &Key) -> Option<Subscription> {
        self.by_key.lock().get(key)?.upgrade()?.join()
    }

    /// Joins the group of `key`, or creates it for events after the revision `now`.
    pub(super) fn join(&self, key: Key, keys: &Namespace, now: i64) -> Subscription {
        let mut by_key = self.by_key.lock();
        let found = by_key.get(&key).and_then(Weak::upgrade).and_then(|group| group.join());
        if let Some(subscription) = found {
            return subscription;
        }
        super::sweep(&mut by_key, |group| group.strong_count() > 0);
        let watch = keys.watch(WatchCreateRequest {
            key: key.key.clone(),
            range_end: key.range_end.clone(),
            // Not `now + 1`: etcd reports no progress for a watch that starts at a future revision.
            start_revision: now,
            progress_notify: true,
            prev_kv: true,
            ..Default::default()
        });
        let group = Arc::new(Group {
            state: Mutex::new(State {
                backlog: Backlog::default(),
                watchers: 0,
                next: now + 1,
                dropped: 0,
                gap: (0..0, 0),
                ended: false,
                asking: HashMap::new(),
            }),
            upstream: watch.key(),
            changed: Notify::new(),
            task: Mutex::default(),
            metrics: self.metrics.clone(),
        });
        // Joins before the broadcast task starts, because the watch may end at once.
        let subscription = group.join();
        let task = tokio::spawn(relay(Arc::downgrade(&group), watch, self.held_bytes.clone()));
        *group.task.lock() = Some(task.abort_handle());
        by_key.insert(key, Arc::downgrade(&group));
        subscription.expect("a new group has not ended")
    }
}

impl Group {
    /// `None` if its watch has ended.
    fn join(self: &Arc<Self>) -> Option<Subscription> {
        let mut state = self.state.lock();
        if state.ended {
            return None;
        }
        state.watchers += 1;
        if state.watchers > 1 {
            self.metrics.watchers_coalescing.inc();
        }
        Some(Subscription {
            group: self.clone(),
            cursor: state.backlog.open(),
            inbox: Arc::default(),
            from: state.next,
        })
    }

    fn broadcast(&self, update: Arc<Held>) {
        let mut state = self.state.lock();
        if update.response.watch_id == NO_WATCH_ID && update.is_progress() {
            let report = (state.backlog.end(), update);
            for inbox in std::mem::take(&mut state.asking).into_values() {
                // An unread report stays, or a watcher that lags would never reach one.
                inbox.report.lock().get_or_insert_with(|| report.clone());
                inbox.filled.notify_one();
            }
            return;
        }
        let last = last_revision(&update.response);
        state.next = state.next.max(last + 1);
        state.ended |= update.error.is_some();
        let shared = state.watchers.saturating_sub(1) * update.response.events.len();
        self.metrics.events_coalescing.inc_by(shared as u64);
        let position = state.backlog.end();
        let first = first_revision(&update.response);
        if !state.backlog.push(update) {
            state.dropped = last;
            if state.gap.0.is_empty() || state.gap.0.end != position {
                state.gap = (position..position, first);
            }
            state.gap.0.end = position + 1;
        }
        drop(state);
        self.changed.notify_waiters();
    }
}

impl Subscription {
    pub(super) fn asker(&self) -> Asker {
        Asker(Arc::downgrade(&self.group), self.inbox.clone())
    }

    /// The next update; `None` if the watcher has fallen too far behind, or the upstream watch has ended.
    pub(super) async fn next(&mut self) -> Option<Arc<Held>> {
        loop {
            let changed = self.group.changed.notified();
            {
                let mut state = self.group.state.lock();
                let report = self.inbox.report.lock().take_if(|(at, _)| *at <= self.cursor.position());
                if let Some((_, report)) = report {
                    return Some(report);
                }
                let update = state.backlog.read(&mut self.cursor).ok()?;
                if update.is_some() || state.ended {
                    return update;
                }
            }
            tokio::select! {
                () = changed => {}
                () = self.inbox.filled.notified() => {}
            }
        }
    }

    /// The revision to read again from, if the group has dropped events of revision `next` or later for lack of
    /// memory. A watcher that has read everything before them skips the quiet revisions, which may be compacted.
    pub(super) fn dropped_from(&self, next: i64) -> Option<i64> {
        let state = self.group.state.lock();
        let (positions, first) = &state.gap;
        let from = if positions.contains(&self.cursor.position()) { next.max(*first) } else { next };
        (state.dropped >= next).then_some(from)
    }

    /// Whether [`Subscription::next`] yields all events from revision `next` on. A lost cursor starts again
    /// at the group's current revision.
    pub(super) fn covers(&mut self, next: i64) -> bool {
        let mut state = self.group.state.lock();
        if state.backlog.is_lost(&self.cursor) {
            (self.cursor, self.from) = (state.backlog.open(), state.next);
        }
        self.from <= next && !state.ended
    }
}

/// The revision of the first event; 0 if there is none.
pub(super) fn first_revision(response: &WatchResponse) -> i64 {
    response.events.first().and_then(|event| event.kv.as_ref()).map_or(0, |kv| kv.mod_revision)
}

/// The revision up to which a watcher has all events once it has this response; 0 if unknown.
pub(super) fn last_revision(response: &WatchResponse) -> i64 {
    // etcd's header has its current revision, which can be ahead of the events.
    match response.events.last() {
        Some(event) => event.kv.as_ref().map_or(0, |kv| kv.mod_revision),
        // etcd 3.5.1, for one, answers a progress request ahead of queued events. A watch's own notifications
        // are in order.
        None if response.created || response.canceled || response.watch_id == NO_WATCH_ID => 0,
        None => response.header.map_or(0, |header| header.revision),
    }
}

impl Drop for Subscription {
    fn drop(&mut self) {
        let mut state = self.group.state.lock();
        state.backlog.close(&self.cursor);
        state.asking.remove(&Arc::as_ptr(&self.inbox).addr());
        state.watchers -= 1;
        if state.watchers > 0 {
            self.group.metrics.watchers_coalescing.dec();
        }
    }
}

impl Drop for Group {
    fn drop(&mut self) {
        if let Some(task) = self.task.get_mut() {
            task.abort();
        }
    }
}

/// Broadcasts the updates of the upstream watch while the group exists.
async fn relay(group: Weak<Group>, mut watch: Watch, held_bytes: Arc<AtomicUsize>) {
    while let Some(update) = watch.next().await {
        let Some(group) = group.upgrade() else { return };
        group.broadcast(Held::new(update, &held_bytes));
    }
    // If the watch ended without an error, its watchers continue on dedicated watches.
    if let Some(group) = group.upgrade() {
        group.state.lock().ended = true;
        group.changed.notify_waiters();
    }
}
