//! A local copy of a prefix: it lists the keys, watches them, and lists them again when the watch ends.

use crate::{ErrorKind, Kv, kv::backoff};
use bytes::Bytes;
use futures::{
    StreamExt,
    future::{Either, select},
    stream::{self, BoxStream},
};
use oxetcd_api::{
    etcdserverpb::{RangeRequest, RangeResponse, WatchCreateRequest, WatchResponse},
    mvccpb::{Event, KeyValue, event::EventType},
};
use prost::Message;
use std::{
    collections::BTreeMap,
    fmt, mem,
    ops::{Bound, RangeBounds},
    pin::pin,
    sync::{Mutex, PoisonError},
};

const FIRST_PAGE_KEYS: i64 = 1000;
/// After a page that is no longer than this, the next page has twice as many keys.
const SMALL_PAGE_BYTES: usize = 2 << 20;
/// [`PrefixCache::wait_for`] first gives the watch the backoff of so many failures, which is 40 ms.
const FIRST_WAIT: u32 = 3;

/// A copy of the keys that start with a prefix, which [`next`](PrefixCache::next) keeps up to date.
///
/// The copy always equals the store at one [revision](PrefixCache::revision), so it never shows half of a
/// transaction. It survives compactions, outages and the end of its watch.
///
/// ```
/// # use oxetcd_concurrency::{ErrorKind, Kv, PrefixCache};
/// async fn follow<K: Kv>(kv: K) -> K::Error {
///     let mut config = PrefixCache::new(kv.clone(), "config/");
///     loop {
///         match config.next().await {
///             Ok(changes) => println!("{} changes, now {:?}", changes.len(), config.get("config/level")),
///             Err(error) if kv.error_kind(&error) == ErrorKind::OutcomeUnknown => println!("stale: {error}"),
///             Err(error) => return error,
///         }
///     }
/// }
/// ```
pub struct PrefixCache<K: Kv> {
    kv: K,
    prefix: Bytes,
    keys: BTreeMap<Bytes, KeyValue>,
    revision: i64,
    /// The changes that were applied and not yet returned, because a call of `wait_for` failed or was dropped.
    unreported: Vec<Event>,
    /// A stream, so that a call of `next` that is dropped loses no progress. The mutex is never locked: it
    /// only makes the cache `Sync`.
    updates: Mutex<BoxStream<'static, Result<Update, K::Error>>>,
}

enum Update {
    Listed { kvs: Vec<KeyValue>, revision: i64 },
    Changed(Vec<Event>),
}

impl<K: Kv> PrefixCache<K> {
    /// Creates an empty cache, which the first call of [`next`](PrefixCache::next) fills.
    pub fn new(kv: K, prefix: impl AsRef<[u8]>) -> Self {
        Self::start(kv, prefix.as_ref(), false)
    }

    /// As [`new`](PrefixCache::new), but the first listing is a serializable read, which may be stale but
    /// needs no leader. Later listings are linearizable, so that the copy never goes back in time.
    pub fn serializable(kv: K, prefix: impl AsRef<[u8]>) -> Self {
        Self::start(kv, prefix.as_ref(), true)
    }

    fn start(kv: K, prefix: &[u8], serializable: bool) -> Self {
        let prefix = Bytes::copy_from_slice(prefix);
        let source =
            Source { kv: kv.clone(), prefix: prefix.clone(), serializable, watch: None, failures: 0 };
        let updates = Mutex::new(source.into_stream());
        PrefixCache { kv, prefix, keys: BTreeMap::new(), revision: 0, unreported: Vec::new(), updates }
    }

    /// Waits for the next update, applies it, and returns its changes, each with its `prev_kv`. Cancel-safe.
    ///
    /// The first call lists the prefix, and so does the next call after a compaction or an error. The changes
    /// are then the difference from the previous copy, which may be empty. A deletion that a listing reveals
    /// has the revision of that listing.
    ///
    /// # Errors
    /// Any error of the store except a compaction. The copy stays as it was. The next call first waits for a
    /// backoff, so it is safe to call it in a loop.
    pub async fn next(&mut self) -> Result<Vec<Event>, K::Error> {
        if self.unreported.is_empty() {
            self.update().await?;
        }
        Ok(mem::take(&mut self.unreported))
    }

    /// Applies updates until the copy is at `revision` or later, and returns their changes. Pass the revision of a
    /// write to see that write in the copy. Cancel-safe.
    ///
    /// A watch says nothing about revisions that change only other keys. So if the watch stays silent, this call
    /// reads the prefix to learn whether the copy is current.
    ///
    /// # Errors
    /// As for [`next`](PrefixCache::next). The next successful call returns the changes that were applied.
    pub async fn wait_for(&mut self, revision: i64) -> Result<Vec<Event>, K::Error> {
        let mut silences = FIRST_WAIT;
        while self.revision < revision {
            let silence = self.kv.sleep(backoff(silences));
            let updated = match select(pin!(self.update()), silence).await {
                Either::Left((outcome, _)) => Some(outcome),
                Either::Right(_) => None,
            };
            match updated {
                Some(outcome) => outcome?,
                None => {
                    silences = silences.saturating_add(1);
                    self.advance_if_unchanged().await?;
                }
            }
        }
        Ok(mem::take(&mut self.unreported))
    }

    /// Moves the copy to the store's current revision, if the store still has the same keys.
    async fn advance_if_unchanged(&mut self) -> Result<(), K::Error> {
        if self.revision == 0 {
            return Ok(());
        }
        let newer = RangeRequest {
            min_mod_revision: self.revision + 1,
            limit: 1,
            keys_only: true,
            ..RangeRequest::prefix(self.prefix.clone())
        };
        let response = self.kv.range(newer).await?;
        // The count ignores the filter. If no key is newer, the same count proves that none was deleted.
        let is_unchanged = response.kvs.is_empty() && response.count == self.keys.len() as i64;
        if is_unchanged && response.revision() > self.revision {
            self.revision = response.revision();
            // The old watch may still report a key that has come and gone, which would move the copy back.
            let prefix = self.prefix.clone();
            let mut source =
                Source { kv: self.kv.clone(), prefix, serializable: false, watch: None, failures: 0 };
            source.watch_after(self.revision);
            self.updates = Mutex::new(source.into_stream());
        }
        Ok(())
    }

    /// Waits for the next update, applies it, and adds its changes to `unreported`.
    async fn update(&mut self) -> Result<(), K::Error> {
        let updates = self.updates.get_mut().unwrap_or_else(PoisonError::into_inner);
        let (mut events, revision) = match updates.next().await.expect("the stream is endless")? {
            Update::Listed { kvs, revision } => (self.difference(kvs, revision), revision),
            Update::Changed(events) => {
                let revision = events.last().map_or(self.revision, Event::revision);
                (events, revision)
            }
        };
        for event in &mut events {
            let Some(kv) = &event.kv else { continue };
            event.prev_kv = match event.is_put() {
                true => self.keys.insert(kv.key.clone(), kv.clone()),
                false => self.keys.remove(&kv.key),
            };
        }
        self.revision = revision;
        self.unreported.append(&mut events);
        Ok(())
    }

    /// Returns the events that turn the copy into `listed`, which is in key order.
    fn difference(&self, listed: Vec<KeyValue>, revision: i64) -> Vec<Event> {
        let event = |kind: EventType, kv| Event { r#type: kind.into(), kv: Some(kv), prev_kv: None };
        let deleted = self.keys.keys().filter(|key| listed.binary_search_by(|kv| kv.key.cmp(key)).is_err());
        let tombstones =
            deleted.map(|key| KeyValue { key: key.clone(), mod_revision: revision, ..KeyValue::default() });
        let mut events: Vec<_> = tombstones.map(|kv| event(EventType::Delete, kv)).collect();
        let changed = listed.into_iter().filter(|kv| self.keys.get(&kv.key) != Some(kv));
        events.extend(changed.map(|kv| event(EventType::Put, kv)));
        events
    }

    /// Returns a key of the copy. The key includes the prefix.
    pub fn get(&self, key: impl AsRef<[u8]>) -> Option<&KeyValue> {
        self.keys.get(key.as_ref())
    }

    /// Returns all keys of the copy, in order.
    pub fn iter(&self) -> impl DoubleEndedIterator<Item = &KeyValue> + ExactSizeIterator {
        self.keys.values()
    }

    /// Returns the keys of the copy that are within `bounds`, in order, as in `cache.range("jobs/a".."jobs/n")`.
    /// The bounds include the prefix. A range that ends before it starts is empty.
    pub fn range<B: AsRef<[u8]>, R: RangeBounds<B>>(
        &self,
        bounds: R,
    ) -> impl DoubleEndedIterator<Item = &KeyValue> + use<'_, K, B, R> {
        let start = bounds.start_bound().map(AsRef::as_ref);
        let end = bounds.end_bound().map(AsRef::as_ref);
        // The map would panic at these bounds.
        let is_empty = match (start, end) {
            (Bound::Unbounded, _) | (_, Bound::Unbounded) => false,
            (Bound::Included(start), Bound::Included(end)) => start > end,
            (
                Bound::Included(start) | Bound::Excluded(start),
                Bound::Included(end) | Bound::Excluded(end),
            ) => start >= end,
        };
        let entries = if is_empty { Default::default() } else { self.keys.range::<[u8], _>((start, end)) };
        entries.map(|(_, kv)| kv)
    }

    /// Returns the revision at which the store equaled the copy, or 0 before the first listing.
    pub fn revision(&self) -> i64 {
        self.revision
    }
}

impl<K: Kv> fmt::Debug for PrefixCache<K> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("PrefixCache").field("revision", &self.revision).finish_non_exhaustive()
    }
}

/// The calls to the store that produce a cache's updates.
struct Source<K: Kv> {
    kv: K,
    prefix: Bytes,
    serializable: bool,
    watch: Option<BoxStream<'static, Result<WatchResponse, K::Error>>>,
    /// The listings since a watch last delivered a response.
    failures: u32,
}

impl<K: Kv> Source<K> {
    fn into_stream(self) -> BoxStream<'static, Result<Update, K::Error>> {
        stream::unfold(self, |mut source| async move { Some((source.next().await, source)) }).boxed()
    }

    fn watch_after(&mut self, revision: i64) {
        // With progress notifications, a client resumes a watch of quiet keys at a recent revision.
        self.watch = Some(self.kv.watch(WatchCreateRequest {
            start_revision: revision.saturating_add(1),
            progress_notify: true,
            ..WatchCreateRequest::prefix(self.prefix.clone())
        }));
    }

    async fn next(&mut self) -> Result<Update, K::Error> {
        loop {
            let update = match self.watch.take() {
                None => self.list().await.map(Some),
                Some(mut watch) => match watch.next().await {
                    Some(Ok(response)) if !response.canceled && response.compact_revision == 0 => {
                        self.watch = Some(watch);
                        self.failures = 0;
                        Ok((!response.events.is_empty()).then_some(Update::Changed(response.events)))
                    }
                    end => end.transpose().map(|_| None),
                },
            };
            match update {
                Ok(Some(update)) => return Ok(update),
                Err(error) if self.kv.error_kind(&error) != ErrorKind::Compacted => return Err(error),
                _ => {}
            }
        }
    }

    async fn list(&mut self) -> Result<Update, K::Error> {
        self.failures = self.failures.saturating_add(1);
        if self.failures > 1 {
            self.kv.sleep(backoff(self.failures)).await;
        }
        let mut listing = Listing::new(self.prefix.clone(), 0, i64::MAX);
        let mut kvs = Vec::new();
        while let Some(request) = listing.request() {
            // A member that lags may not have the revision of the first page.
            let serializable = self.serializable && kvs.is_empty();
            kvs.extend(listing.accept(self.kv.range(RangeRequest { serializable, ..request }).await?));
        }
        self.serializable = false;
        self.watch_after(listing.revision());
        Ok(Update::Listed { kvs, revision: listing.revision() })
    }
}

/// The requests that read a prefix in pages of one revision, and then watch it without a gap or an overlap.
#[derive(Debug)]
pub struct Listing {
    prefix: Bytes,
    page: RangeRequest,
    max_page_keys: i64,
    is_finished: bool,
}

impl Listing {
    /// Starts at the first key. A `revision` of 0 stands for the revision of the first response.
    pub fn new(prefix: Bytes, revision: i64, max_page_keys: i64) -> Self {
        let page = RangeRequest { limit: FIRST_PAGE_KEYS, revision, ..RangeRequest::prefix(prefix.clone()) };
        Listing { prefix, page, max_page_keys, is_finished: false }
    }

    /// Returns the revision of all pages.
    pub fn revision(&self) -> i64 {
        self.page.revision
    }

    /// Returns the request for the next page, or `None` after the last.
    pub fn request(&self) -> Option<RangeRequest> {
        (!self.is_finished).then(|| self.page.clone())
    }

    /// Moves past the page of `response`, and returns its keys.
    pub fn accept(&mut self, mut response: RangeResponse) -> Vec<KeyValue> {
        if self.page.revision == 0 {
            self.page.revision = response.revision();
        }
        // etcd counts the rest of the range for each page, so pages of a fixed size take quadratic time.
        if response.encoded_len() <= SMALL_PAGE_BYTES {
            self.page.limit = self.page.limit.saturating_mul(2).min(self.max_page_keys);
        }
        match response.kvs.last() {
            Some(last) if response.more => self.page.key = [&last.key[..], &[0]].concat().into(),
            _ => self.is_finished = true,
        }
        mem::take(&mut response.kvs)
    }

    /// Asks for fewer keys, after a response was too large.
    pub fn shrink(&mut self) {
        self.page.limit = (self.page.limit / 8).max(1);
    }

    /// Returns the request for every change after the listing.
    pub fn watch(&self) -> WatchCreateRequest {
        let start_revision = self.revision().saturating_add(1);
        WatchCreateRequest { start_revision, ..WatchCreateRequest::prefix(self.prefix.clone()) }
    }
}
