//! One client's watch stream: its watchers and its requests.

use crate::{
    History, Hub, ReplyBody, Sink, WatchReply, chunk::Filter, reply::NO_WATCH_ID, state::State,
    watcher::WatchOptions,
};
use bytes::Bytes;
use oxetcd_api::{
    KeyRange,
    etcdserverpb::{WatchCreateRequest, watch_create_request::FilterType},
};
use std::{
    borrow::Cow,
    convert::Infallible,
    fmt::Display,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

const NEGATIVE_START: &str = "etcdserver: mvcc: required revision has been compacted";
const EMPTY_RANGE: &str = "mvcc: watcher range is empty";
const DUPLICATE_ID: &str = "mvcc: duplicate watch ID provided on the WatchStream";

/// Watchers removed under one hold of the lock when a stream ends.
const CLOSE_STEP: usize = 64;

/// The minimum progress interval.
const MIN_PROGRESS_PERIOD: Duration = Duration::from_millis(100);

/// The period of one stream's [`Stream::tick`]: `interval` (at least 100 ms), and up to a tenth more by
/// `jitter` from 0 to 1, so that streams opened together do not tick together.
pub fn progress_period(interval: Duration, jitter: f64) -> Duration {
    let interval = interval.max(MIN_PROGRESS_PERIOD);
    interval + (interval / 10).mul_f64(jitter.clamp(0.0, 1.0))
}

/// A stream of watchers that share one sink. Dropping it removes its watchers.
pub struct Stream {
    pub(crate) hub: Arc<Hub>,
    sink: Arc<dyn Sink>,
    pub(crate) key: usize,
    /// Set while some watcher waits for sink capacity.
    blocked: Arc<AtomicBool>,
}

impl std::fmt::Debug for Stream {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Stream").finish_non_exhaustive()
    }
}

impl Hub {
    /// Opens a stream whose replies go to `sink`. The stream ends when it is dropped.
    pub fn open(self: &Arc<Self>, sink: Arc<dyn Sink>) -> Stream {
        let blocked = Arc::new(AtomicBool::new(false));
        let key = self.locked(|state| state.open_stream(sink.clone(), blocked.clone()));
        Stream { hub: self.clone(), sink, key, blocked }
    }
}

impl Stream {
    /// Creates a watcher and replies with [`ReplyBody::Created`], or with [`ReplyBody::Refused`] and the
    /// reason. Returns the watcher's id.
    ///
    /// With a compacted start revision the watcher is still created, and at once ended by
    /// [`ReplyBody::Compacted`].
    pub fn create_watcher(&self, request: &WatchCreateRequest) -> Option<i64> {
        self.create_watcher_if(request, |_| Ok::<(), Infallible>(()))
    }

    /// As [`Stream::create_watcher`], if `permit` allows the client to read the range. Its error's text is
    /// sent as the reason; etcd's is `rpc error: code = PermissionDenied desc = etcdserver: permission
    /// denied`.
    pub fn create_watcher_if<E: Display>(
        &self,
        request: &WatchCreateRequest,
        permit: impl FnOnce(&KeyRange) -> Result<(), E>,
    ) -> Option<i64> {
        let range = range_of(request);
        let reason: Cow<'static, str> = if request.start_revision < 0 {
            NEGATIVE_START.into()
        } else if let Err(error) = permit(&range) {
            error.to_string().into()
        } else if range.is_empty() {
            EMPTY_RANGE.into()
        } else {
            let options = options_of(request, range);
            match self.hub.locked(|state| self.admit(state, request.watch_id, options)) {
                Some(id) => return Some(id),
                None => DUPLICATE_ID.into(),
            }
        };
        self.hub.locked(|state| {
            let revision = self.store_revision(state);
            self.sink.send_control(WatchReply::new(NO_WATCH_ID, revision, ReplyBody::Refused(reason)));
        });
        None
    }

    /// Adds a watcher; `None` if its id is in use.
    fn admit(&self, state: &mut State, wanted_id: i64, options: WatchOptions) -> Option<i64> {
        let id = self.choose_id(state, wanted_id)?;
        // Read once: the store advances without this lock, and clients resume after the revision in the
        // reply.
        let revision = self.store_revision(state);
        let key = state.add(self.key, id, options, revision);
        let next = state.watchers[key].next;
        // Revision 1 has no events, and JSON would leave out a revision of 0.
        self.sink.send_control(WatchReply::new(id, revision.min((next - 1).max(1)), ReplyBody::Created));
        state.compacted = state.compacted.max(self.hub.history().compacted_revision());
        if next <= state.current && next < state.compacted {
            state.cancel_compacted(key, state.compacted);
        } else {
            state.sync_or_enqueue(key);
        }
        Some(id)
    }

    fn choose_id(&self, state: &mut State, wanted: i64) -> Option<i64> {
        let stream = &mut state.streams[self.key];
        let watchers = &stream.watchers;
        let compacted_ids = &stream.compacted_ids;
        let taken = |id: &i64| watchers.contains_key(id) || compacted_ids.contains(id);
        if wanted == 0 {
            let mut id = stream.next_id;
            while taken(&id) {
                id = id.wrapping_add(1);
            }
            stream.next_id = id.wrapping_add(1);
            Some(id)
        } else {
            (!taken(&wanted)).then_some(wanted)
        }
    }

    /// Cancels a watcher and replies with [`ReplyBody::Canceled`]. An unknown id gets no reply.
    pub fn cancel(&self, id: i64) -> bool {
        self.remove_watcher(id, ReplyBody::Canceled)
    }

    /// Cancels a watcher whose client has lost permission, and replies with [`ReplyBody::Ended`]. An unknown
    /// id gets no reply.
    pub fn end(&self, id: i64, reason: impl Into<Cow<'static, str>>) -> bool {
        self.remove_watcher(id, ReplyBody::Ended(reason.into()))
    }

    fn remove_watcher(&self, id: i64, why: ReplyBody) -> bool {
        self.hub.locked(|state| {
            let mut revision = 0;
            let stream = &mut state.streams[self.key];
            if let Some(key) = stream.watchers.get(&id).copied() {
                if matches!(why, ReplyBody::Canceled) {
                    revision =
                        self.store_revision(state).min(state.watchers[key].complete_through(state.current));
                }
                state.remove(key);
            } else if !stream.compacted_ids.remove(&id) {
                return false;
            }
            self.sink.send_control(WatchReply::new(id, revision, why));
            true
        })
    }

    /// Handles a progress request: sends one [`ReplyBody::Progress`] with id -1 if the stream has watchers
    /// and all are synced. Otherwise sends nothing, as in etcd: the pending events will show the progress. If
    /// the history is ahead of the hub, this happens when its revision is published.
    pub fn request_progress(&self) {
        self.hub.locked(|state| state.request_progress(self.key, self.store_revision(state)));
    }

    /// Sends progress to the stream's synced watchers that requested it and got nothing since the last tick.
    /// The server calls it once per [`progress_period`].
    pub fn tick(&self) {
        self.hub.locked(|state| state.tick(self.key));
    }

    /// Reports that replies were taken from the sink. Call it after every take, also one that found nothing;
    /// it is nearly free unless a watcher is blocked.
    pub fn drained(&self) {
        if self.blocked.load(Ordering::SeqCst) {
            self.hub.locked(|state| state.unblock(self.key));
        }
    }

    /// Whether the stream has no watchers.
    #[doc(hidden)]
    pub fn is_empty(&self) -> bool {
        self.hub.locked(|state| state.streams[self.key].watchers.is_empty())
    }

    /// The number of its watchers.
    #[doc(hidden)]
    pub fn watcher_count(&self) -> usize {
        self.hub.locked(|state| state.streams[self.key].watchers.len())
    }

    /// The ranges of those watchers among `ids` that still exist.
    #[doc(hidden)]
    pub fn ranges(&self, ids: &[i64]) -> Vec<KeyRange> {
        self.hub.locked(|state| {
            let keys = ids.iter().filter_map(|id| state.streams[self.key].watchers.get(id));
            keys.map(|key| state.watchers[*key].options.range.clone()).collect()
        })
    }

    /// How many revisions the slowest watcher is behind, and its range; `None` if none is behind.
    #[doc(hidden)]
    pub fn slowest_watcher(&self) -> Option<(u64, KeyRange)> {
        self.hub.locked(|state| {
            let watchers = state.streams[self.key].watchers.values().map(|key| &state.watchers[*key]);
            let slowest = watchers.min_by_key(|watcher| watcher.complete_through(state.current))?;
            let lag = state.current - slowest.complete_through(state.current);
            (lag > 0).then(|| (lag.unsigned_abs(), slowest.options.range.clone()))
        })
    }

    /// The history, for [`Parts::read_next`](crate::Parts::read_next).
    pub fn history(&self) -> &dyn History {
        self.hub.history()
    }

    fn store_revision(&self, state: &State) -> i64 {
        state.current.max(self.hub.history().current_revision())
    }
}

impl Drop for Stream {
    fn drop(&mut self) {
        loop {
            let done = self.hub.locked(|state| {
                let watchers = &state.streams[self.key].watchers;
                let some: Vec<usize> = watchers.values().take(CLOSE_STEP).copied().collect();
                for key in &some {
                    state.remove(*key);
                }
                let done = some.len() < CLOSE_STEP;
                if done {
                    state.streams.remove(self.key);
                    state.deferred_progress.remove(&self.key);
                }
                done
            });
            if done {
                return;
            }
        }
    }
}

/// The range of a request, copied: a watcher lives long, and must not keep the request's buffer alive.
fn range_of(request: &WatchCreateRequest) -> KeyRange {
    // An empty key stands for the smallest one.
    let key = if request.key.is_empty() { &[0][..] } else { &request.key[..] };
    KeyRange::new(Bytes::copy_from_slice(key), Bytes::copy_from_slice(&request.range_end))
}

fn options_of(request: &WatchCreateRequest, range: KeyRange) -> WatchOptions {
    WatchOptions {
        range,
        start: request.start_revision,
        filter: Filter {
            no_put: request.filters.contains(&FilterType::Noput.into()),
            no_delete: request.filters.contains(&FilterType::Nodelete.into()),
        },
        previous: request.prev_kv,
        fragment: request.fragment,
        progress: request.progress_notify,
    }
}
