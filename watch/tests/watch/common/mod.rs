//! A store that remembers everything, and a client that decodes what it is sent.
#![allow(unreachable_pub)]

use bytes::{Bytes, BytesMut};
use oxetcd_api::{
    Event, EventBatch, KeyRange,
    etcdserverpb::{WatchCreateRequest, WatchResponse},
    mvccpb::event::EventType,
};
use oxetcd_watch::{
    CatchUp, Header, History, HistoryError, Hub, QueueLimit, ReadLimit, ReplyQueue, Sink, Stream,
    contract::Model,
};
use prost::Message;
use std::sync::{
    Arc, Mutex, MutexGuard,
    atomic::{AtomicBool, AtomicUsize, Ordering},
};

/// Header of every reply in the tests.
pub const HEADER: Header = Header { cluster_id: 11, member_id: 22, raft_term: 33 };
/// Fragments above this size, unless a test says otherwise.
pub const FRAGMENT_BYTES: usize = 2 << 20;

/// One change of a transaction.
pub enum Op<'a> {
    Put(&'a str, &'a str),
    Delete(&'a str),
}

/// The whole history of a store, kept in memory.
#[derive(Default)]
pub struct Store {
    inner: Mutex<Past>,
    /// While true, reading events fails.
    pub broken: AtomicBool,
    /// While true, reading previous values fails.
    pub previous_broken: AtomicBool,
    /// Number of reads of events.
    pub reads: AtomicUsize,
    /// Revisions that reads have examined.
    pub examined: AtomicUsize,
    /// While true, single keys are read from an index: only their own revisions count as examined.
    pub indexed: AtomicBool,
    /// Maximum revisions per read; 0 is unlimited.
    pub step: AtomicUsize,
    /// Called once, in the middle of the next read.
    pub during_read: Mutex<Option<Box<dyn FnOnce() + Send>>>,
}

#[derive(Default)]
struct Past {
    model: Model,
    compacted: i64,
}

impl Store {
    fn past(&self) -> MutexGuard<'_, Past> {
        self.inner.lock().unwrap()
    }

    fn is_indexed(&self, range: &KeyRange) -> bool {
        self.indexed.load(Ordering::Relaxed) && matches!(range, KeyRange::Single(_))
    }

    /// Applies a transaction without publishing it. Deleting a missing key changes nothing.
    pub fn txn(&self, ops: &[Op<'_>]) -> EventBatch {
        let bytes = |text: &str| Bytes::copy_from_slice(text.as_bytes());
        let changes = ops.iter().map(|op| match op {
            Op::Put(key, value) => (bytes(key), Some(bytes(value))),
            Op::Delete(key) => (bytes(key), None),
        });
        self.past()
            .model
            .write(&Vec::from_iter(changes))
            .expect("a transaction of the tests changes something")
    }

    pub fn put(&self, key: &str, value: &str) -> EventBatch {
        self.txn(&[Op::Put(key, value)])
    }

    pub fn delete(&self, key: &str) -> EventBatch {
        self.txn(&[Op::Delete(key)])
    }

    pub fn compact(&self, revision: i64) {
        let mut past = self.past();
        past.compacted = past.compacted.max(revision);
    }
}

impl History for Store {
    fn current_revision(&self) -> i64 {
        self.past().model.revision()
    }

    fn compacted_revision(&self) -> i64 {
        self.past().compacted
    }

    fn events(
        &self,
        range: &KeyRange,
        from_rev: i64,
        to_rev: i64,
        limit: ReadLimit,
        visit: &mut dyn FnMut(Event),
    ) -> Result<i64, HistoryError> {
        self.reads.fetch_add(1, Ordering::Relaxed);
        if let Some(act) = self.during_read.lock().unwrap().take() {
            act();
        }
        if self.broken.load(Ordering::Relaxed) {
            return Err(HistoryError::Unavailable("broken by the test".into()));
        }
        let past = self.past();
        if from_rev < past.compacted {
            return Err(HistoryError::Compacted(past.compacted));
        }
        let step = match self.step.load(Ordering::Relaxed) {
            0 => i64::MAX,
            step => step as i64,
        };
        let mut revisions = 0;
        let mut size_bytes = 0;
        for revision in from_rev..=to_rev {
            if revision - from_rev >= step || revisions >= limit.revisions || size_bytes >= limit.size_bytes {
                return Ok(revision);
            }
            let Some(batch) = past.model.batch(revision) else {
                continue;
            };
            let mut found = false;
            let is_free =
                self.is_indexed(range) && !batch.events.iter().any(|event| range.contains(&event.key));
            self.examined.fetch_add(usize::from(!is_free), Ordering::Relaxed);
            for event in batch.events.iter().filter(|event| range.contains(&event.key)) {
                found = true;
                size_bytes += event.key.len() + event.kv.len();
                visit(event.clone());
            }
            revisions += usize::from(found);
        }
        Ok(to_rev + 1)
    }

    fn indexed_events(
        &self,
        range: &KeyRange,
        from_rev: i64,
        to_rev: i64,
        limit: ReadLimit,
        visit: &mut dyn FnMut(Event),
    ) -> Option<Result<i64, HistoryError>> {
        self.is_indexed(range).then(|| self.events(range, from_rev, to_rev, limit, visit))
    }

    fn previous(&self, key: &[u8], mod_rev: i64) -> Option<Bytes> {
        let past = self.past();
        if mod_rev - 1 < past.compacted {
            return None;
        }
        past.model.previous(key, mod_rev)
    }

    fn try_previous(&self, key: &[u8], mod_rev: i64) -> Result<Option<Bytes>, HistoryError> {
        if self.previous_broken.load(Ordering::SeqCst) {
            return Err(HistoryError::Unavailable("broken".into()));
        }
        Ok(self.previous(key, mod_rev))
    }
}

/// A hub over a [`Store`].
pub struct World {
    pub store: Arc<Store>,
    pub hub: Arc<Hub>,
    /// How often the catch-up thread would have been woken.
    pub wakes: Arc<AtomicUsize>,
}

impl World {
    pub fn new() -> World {
        World::over(Arc::new(Store::default()))
    }

    pub fn over(store: Arc<Store>) -> World {
        let wakes = Arc::new(AtomicUsize::new(0));
        let count = wakes.clone();
        let hub = Hub::new(store.clone(), move || {
            count.fetch_add(1, Ordering::SeqCst);
        });
        World { store, hub, wakes }
    }

    pub fn put(&self, key: &str, value: &str) -> i64 {
        self.publish(self.store.put(key, value))
    }

    pub fn delete(&self, key: &str) -> i64 {
        self.publish(self.store.delete(key))
    }

    pub fn txn(&self, ops: &[Op<'_>]) -> i64 {
        self.publish(self.store.txn(ops))
    }

    pub fn publish(&self, batch: EventBatch) -> i64 {
        let revision = batch.revision;
        self.hub.publish([batch]);
        revision
    }

    /// Catches up until nothing is left to do.
    pub fn settle(&self) {
        while self.hub.catch_up(1) == CatchUp::More {}
    }

    pub fn client(&self) -> Client {
        self.client_with(QueueLimit::default())
    }

    /// A client whose queue holds `replies` event replies, or one per watcher if that is more.
    pub fn slow_client(&self, replies: usize) -> Client {
        self.client_with(QueueLimit { replies, ..QueueLimit::default() })
    }

    pub fn client_with(&self, limit: QueueLimit) -> Client {
        let queue = Arc::new(ReplyQueue::new(limit));
        Client { stream: self.hub.open(queue.clone()), queue, fragment_bytes: FRAGMENT_BYTES }
    }
}

/// A stream and the end of its queue.
pub struct Client {
    pub stream: Stream,
    pub queue: Arc<ReplyQueue>,
    pub fragment_bytes: usize,
}

impl Client {
    /// Takes up to `max` replies and decodes them from their bytes.
    pub fn take(&self, max: usize) -> Vec<WatchResponse> {
        let mut replies = Vec::new();
        self.queue.take(max, &mut replies);
        self.stream.drained();
        let mut responses = Vec::new();
        for reply in replies {
            let previous =
                |event: &&Event| self.stream.history().try_previous(&event.key, event.revision.main);
            reply.look_up_previous_with(|events| events.iter().map(previous).collect()).expect("readable");
            for frame in reply.into_frames(HEADER, self.fragment_bytes) {
                let mut bytes = BytesMut::new();
                frame.encode(&mut bytes);
                assert_eq!(bytes.len(), frame.encoded_len());
                let mut writer = frame.into_writer();
                let mut pieces = BytesMut::new();
                while !writer.is_done() {
                    let shared = writer.write_next(&mut pieces).unwrap_or_default();
                    pieces.extend_from_slice(&shared);
                }
                assert!(pieces == bytes, "the pieces differ from the whole");
                let response = WatchResponse::decode(bytes.clone().freeze()).expect("a valid message");
                assert_eq!(response.encode_to_vec(), bytes, "not the canonical encoding");
                responses.push(response);
            }
        }
        responses
    }

    pub fn read(&self) -> Vec<WatchResponse> {
        self.take(usize::MAX)
    }

    /// Takes all queued responses, formatted by [`brief`].
    pub fn brief(&self) -> Vec<String> {
        self.read().iter().map(brief).collect()
    }

    /// Creates a watcher of a key or range and forgets the `created` reply.
    pub fn watch(&self, range: (&str, &str), start: i64) -> i64 {
        self.create(&request(range, start))
    }

    /// As [`Client::watch`], with all options.
    pub fn create(&self, request: &WatchCreateRequest) -> i64 {
        let id = self.stream.create_watcher(request).expect("a valid request");
        let created = self.read().into_iter().find(|response| response.created).expect("a reply");
        assert_eq!((created.watch_id, created.canceled), (id, false));
        id
    }

    pub fn room(&self) -> usize {
        self.queue.room()
    }
}

pub fn request((key, end): (&str, &str), start_revision: i64) -> WatchCreateRequest {
    WatchCreateRequest {
        key: Bytes::copy_from_slice(key.as_bytes()),
        range_end: Bytes::copy_from_slice(end.as_bytes()),
        start_revision,
        ..Default::default()
    }
}

/// A response in one line: `id@revision` and what it says, events as `+key=value:mod` and `-key:mod`.
pub fn brief(response: &WatchResponse) -> String {
    let header = response.header.as_ref().expect("a header");
    assert_eq!((header.cluster_id, header.member_id, header.raft_term), (11, 22, 33));
    let mut words = vec![format!("{}@{}", response.watch_id, header.revision)];
    words.extend(response.created.then(|| "created".into()));
    words.extend(response.canceled.then(|| "canceled".into()));
    words
        .extend((response.compact_revision != 0).then(|| format!("compacted:{}", response.compact_revision)));
    words.extend((!response.cancel_reason.is_empty()).then(|| format!("({})", response.cancel_reason)));
    words.extend(response.fragment.then(|| "fragment".into()));
    words.extend(response.events.iter().map(brief_event));
    words.join(" ")
}

fn brief_event(event: &oxetcd_api::mvccpb::Event) -> String {
    let text = |bytes: &Bytes| String::from_utf8_lossy(bytes).into_owned();
    let kv = event.kv.as_ref().expect("a record");
    let previous = event.prev_kv.as_ref().map_or(String::new(), |old| format!("<{}", text(&old.value)));
    if event.r#type == EventType::Delete as i32 {
        assert_eq!((kv.create_revision, kv.version, kv.value.len()), (0, 0, 0));
        format!("-{}:{}{previous}", text(&kv.key), kv.mod_revision)
    } else {
        format!("+{}={}:{}{previous}", text(&kv.key), text(&kv.value), kv.mod_revision)
    }
}
