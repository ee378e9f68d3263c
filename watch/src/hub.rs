//! The hub, through which a store publishes events and streams are opened.

use crate::{History, budget::Budget, state::State};
use oxetcd_api::EventBatch;
use parking_lot::{Mutex, MutexGuard};
use std::sync::Arc;

/// The result of [`Hub::catch_up`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CatchUp {
    /// Nothing to do until the waker is called.
    Idle,
    /// Watchers still wait: call again.
    More,
    /// The history could not be read. Nothing is lost; call again after a while.
    Failed,
}

/// Numbers for metrics.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Stats {
    /// Open streams.
    pub streams: usize,
    /// Watchers of all streams.
    pub watchers: usize,
    /// Watchers that are behind the current revision.
    pub slow_watchers: usize,
    /// Events given to sinks since the start.
    pub events_sent: u64,
}

/// Fan-out of committed events to watchers. Share it in an [`Arc`]; all methods may be called from any
/// thread.
///
/// # Examples
/// ```
/// use oxetcd_api::etcdserverpb::WatchCreateRequest;
/// use oxetcd_watch::{Hub, MemoryHistory, ReplyQueue};
/// use std::sync::Arc;
///
/// let history = Arc::new(MemoryHistory::new());
/// let hub = Hub::new(history.clone(), || {});
/// let queue = Arc::new(ReplyQueue::new(Default::default()));
/// let stream = hub.open(queue.clone());
/// stream.create_watcher(&WatchCreateRequest::prefix("jobs/"));
/// hub.publish([history.put("jobs/1", "queued"), history.put("other", "ignored")]);
///
/// let mut replies = Vec::new();
/// queue.take(usize::MAX, &mut replies);
/// let events = replies.iter().filter_map(|reply| reply.events()).flat_map(|events| events.iter());
/// assert_eq!(events.count(), 1);
/// ```
pub struct Hub {
    state: Mutex<State>,
    history: Arc<dyn History>,
    budget: Arc<Budget>,
    waker: Box<dyn Fn() + Send + Sync>,
}

impl std::fmt::Debug for Hub {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Hub").finish_non_exhaustive()
    }
}

impl Hub {
    /// A hub over `history`, which begins at its current revision. `waker` is called whenever watchers wait
    /// for [`Hub::catch_up`]: from any thread, without the hub's lock, often; it must only wake a thread.
    pub fn new(history: Arc<dyn History>, waker: impl Fn() + Send + Sync + 'static) -> Arc<Hub> {
        let budget = Arc::new(Budget::new());
        let state = Mutex::new(State::new(history.current_revision(), budget.clone()));
        Arc::new(Hub { state, history, budget, waker: Box::new(waker) })
    }

    /// Bounds the memory of the events that all streams hold together; 256 MiB by default. It may be changed
    /// at any time.
    ///
    /// Near the limit, watchers of streams with unsent replies fall behind and catch up from the history
    /// later. A stream that has sent everything is always served, so each may exceed the limit by 16 KiB and
    /// one revision. This relies on [`Sink::backlog_bytes`](crate::Sink::backlog_bytes).
    pub fn set_memory_limit(&self, limit_bytes: usize) {
        self.budget.set_limit(limit_bytes);
    }

    /// The memory of the events in replies that have not been dropped yet. A shared event counts once.
    pub fn memory_bytes(&self) -> usize {
        self.budget.used_bytes()
    }

    /// Whether `memory_bytes` exceeds the limit, as it can when many streams hold one large revision each.
    pub fn is_overdrawn(&self) -> bool {
        self.budget.is_overdrawn()
    }

    /// Pushes the events of newly applied transactions to the watchers that match.
    ///
    /// Transactions must come in revision order, from one thread, and already be readable in the history.
    /// Their clients may get their responses before or after. It never waits for a watcher: its only cost is
    /// matching and queueing the events.
    pub fn publish(&self, batches: impl IntoIterator<Item = EventBatch>) {
        for batch in batches {
            self.locked(|state| {
                state.publish(batch);
                state.send_deferred_progress();
            });
        }
    }

    /// Advances to the history's current revision without the events in between having been published, as
    /// after a snapshot from the leader. Synced watchers catch up on what they missed; none gets an event
    /// twice.
    pub fn reset(&self) {
        let current = self.history.current_revision();
        self.locked(|state| {
            state.jump(current);
            state.send_deferred_progress();
        });
    }

    /// The latest published revision.
    pub fn revision(&self) -> i64 {
        self.state.lock().current
    }

    /// Numbers for metrics.
    pub fn stats(&self) -> Stats {
        let state = self.state.lock();
        Stats {
            streams: state.streams.len(),
            watchers: state.watchers.len(),
            slow_watchers: state.watchers.len() - state.index.len(),
            events_sent: state.events_sent,
        }
    }

    /// The history that the hub was created with.
    pub fn history(&self) -> &dyn History {
        &*self.history
    }

    pub(crate) fn budget(&self) -> &Arc<Budget> {
        &self.budget
    }

    pub(crate) fn state(&self) -> &Mutex<State> {
        &self.state
    }

    /// Runs `change` under the lock, and wakes the catch-up thread afterwards if that made work for it.
    pub(crate) fn locked<R>(&self, change: impl FnOnce(&mut State) -> R) -> R {
        let (result, wake) = {
            let mut state = self.state.lock();
            let result = change(&mut state);
            let wake = state.take_wake();
            // Long jobs take the lock again at once for their next step. The publisher must get its turn.
            MutexGuard::unlock_fair(state);
            (result, wake)
        };
        if wake {
            (self.waker)();
        }
        result
    }
}
