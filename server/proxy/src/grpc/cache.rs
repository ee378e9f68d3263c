//! A cache of range responses, for serializable reads.
//!
//! A serializable read may be stale, so a response can be reused until a write through this proxy touches its
//! keys. Writes that bypass the proxy are not seen, so entries also expire after [`MAX_AGE`]. The token is
//! part of the cache key, because another user may lack the permission.

use bytes::Bytes;
use oxetcd_api::{KeyRange, etcdserverpb::RangeRequest};
use parking_lot::Mutex;
use prost::Message;
use std::{
    collections::{BTreeMap, VecDeque},
    time::{Duration, Instant},
};

/// The capacity of the cache.
const MAX_ENTRIES: usize = 2048;
/// The size of all cached responses. A larger one is not cached.
const MAX_BYTES: usize = 64 << 20;
/// A larger response is cached only for a serializable read, and a smaller one is copied out of its read
/// buffer.
const SMALL_BYTES: usize = 16 << 10;
/// The lifetime of an entry.
pub(crate) const MAX_AGE: Duration = Duration::from_secs(1);

/// The caller's token, and the request with `serializable` set.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct CacheKey {
    /// The common prefix of the requested keys. Entries are sorted by it, so that a write can find those that
    /// it may invalidate.
    prefix: Bytes,
    token: Option<Bytes>,
    request: Bytes,
}

impl CacheKey {
    pub(crate) fn new(token: Option<&[u8]>, request: &RangeRequest) -> Self {
        let mut request = request.clone();
        request.serializable = true;
        let prefix = match KeyRange::new(request.key.clone(), request.range_end.clone()) {
            KeyRange::Single(key) => Bytes::copy_from_slice(&key),
            KeyRange::Between(start, end) => Bytes::copy_from_slice(&start[..common_len(&start, &end)]),
            KeyRange::From(_) => Bytes::new(),
        };
        CacheKey { prefix, token: token.map(Bytes::copy_from_slice), request: request.encode_to_vec().into() }
    }

    /// The cache key that sorts before all other keys with `prefix`.
    fn first_with(prefix: &Bytes) -> Self {
        CacheKey { prefix: prefix.clone(), token: None, request: Bytes::new() }
    }
}

/// The cached responses, in wire format.
#[derive(Default)]
pub(crate) struct Cache(Mutex<State>);

#[derive(Default)]
struct State {
    entries: BTreeMap<CacheKey, Entry>,
    /// Keys and response sizes in insertion order; their entries may have been removed or replaced since.
    order: VecDeque<(Instant, CacheKey, usize)>,
    /// Counts invalidations, so that a read that raced with a write is not cached.
    generation: u64,
    /// The size of the responses in `order`.
    size_bytes: usize,
}

struct Entry {
    response: Bytes,
    keys: KeyRange,
    revision: i64,
    since: Instant,
}

impl Cache {
    /// The cached response, unless it has expired at `now`.
    pub(crate) fn get(&self, cache_key: &CacheKey, now: Instant) -> Option<Bytes> {
        let state = self.0.lock();
        let entry = state.entries.get(cache_key)?;
        (now.duration_since(entry.since) < MAX_AGE).then(|| entry.response.clone())
    }

    /// The current generation. Read it before sending a request, and pass it to [`Cache::add`].
    pub(crate) fn generation(&self) -> u64 {
        self.0.lock().generation
    }

    /// Caches a response, unless there was an invalidation since `generation`.
    pub(crate) fn add(
        &self,
        cache_key: CacheKey,
        request: &RangeRequest,
        response: &Bytes,
        generation: u64,
        now: Instant,
    ) {
        let size_bytes = response.len();
        let response = match size_bytes {
            ..=SMALL_BYTES => Some(Bytes::copy_from_slice(response)),
            _ => (request.serializable && size_bytes <= MAX_BYTES).then(|| response.clone()),
        };
        let mut state = self.0.lock();
        let Some(response) = response.filter(|_| state.generation == generation) else {
            // Drops any cached response too, or the client could next get one that is older than this one.
            state.entries.remove(&cache_key);
            return;
        };
        state.size_bytes += size_bytes;
        state.evict(now);
        // Slices of the request would keep its whole read buffer alive.
        let keys =
            KeyRange::new(Bytes::copy_from_slice(&request.key), Bytes::copy_from_slice(&request.range_end));
        let entry = Entry { response, keys, revision: request.revision, since: now };
        state.entries.insert(cache_key.clone(), entry);
        state.order.push_back((now, cache_key, size_bytes));
    }

    /// Frees the entries that have expired at `now`.
    pub(crate) fn expire(&self, now: Instant) {
        self.0.lock().evict(now);
    }

    /// Removes the entries that overlap this range.
    pub(crate) fn invalidate(&self, key: &Bytes, range_end: &Bytes) {
        let written = KeyRange::new(key.clone(), range_end.clone());
        let mut state = self.0.lock();
        state.generation += 1;
        let mut stale = Vec::new();
        state.visit_candidates(key, &written, |cache_key, entry| {
            stale.extend(overlap(&entry.keys, &written).then(|| cache_key.clone()));
        });
        for cache_key in &stale {
            drop(state.entries.remove(cache_key));
        }
    }

    /// Removes the entries for compacted revisions.
    pub(crate) fn compact(&self, revision: i64) {
        let mut state = self.0.lock();
        state.generation += 1;
        state.entries.retain(|_, entry| entry.revision == 0 || entry.revision >= revision);
    }

    /// Removes all entries.
    pub(crate) fn clear(&self) {
        let mut state = self.0.lock();
        *state = State { generation: state.generation + 1, ..State::default() };
    }

    pub(crate) fn len(&self) -> usize {
        self.0.lock().entries.len()
    }
}

impl State {
    /// Visits the entries that may overlap `written`: those whose prefix lies in it, or is a prefix of its
    /// `start`.
    fn visit_candidates(&self, start: &Bytes, written: &KeyRange, mut visit: impl FnMut(&CacheKey, &Entry)) {
        let mut visit_from = |first: &Bytes, is_wanted: &dyn Fn(&[u8]) -> bool| {
            let entries = self.entries.range(CacheKey::first_with(first)..);
            for (key, entry) in entries.take_while(|(key, _)| is_wanted(&key.prefix)) {
                visit(key, entry);
            }
        };
        visit_from(start, &|prefix| written.contains(prefix));
        let mut shorter = start.clone();
        while let Some((before, _)) = self.entries.range(..CacheKey::first_with(&shorter)).next_back() {
            shorter.truncate(common_len(&shorter, &before.prefix));
            visit_from(&shorter, &|prefix| shorter == prefix);
        }
    }

    /// Evicts expired entries, and the oldest ones while the cache is full.
    fn evict(&mut self, now: Instant) {
        while let Some((since, ..)) = self.order.front() {
            if now.duration_since(*since) < MAX_AGE
                && self.entries.len() < MAX_ENTRIES
                && self.order.len() < 2 * MAX_ENTRIES
                && self.size_bytes <= MAX_BYTES
            {
                return;
            }
            let Some((since, cache_key, size_bytes)) = self.order.pop_front() else { return };
            self.size_bytes -= size_bytes;
            if self.entries.get(&cache_key).is_some_and(|entry| entry.since <= since) {
                self.entries.remove(&cache_key);
            }
        }
    }
}

fn common_len(one: &[u8], other: &[u8]) -> usize {
    one.iter().zip(other).take_while(|(one, other)| one == other).count()
}

fn overlap(one: &KeyRange, other: &KeyRange) -> bool {
    if one.is_empty() || other.is_empty() {
        return false;
    }
    one.contains(other.start()) || other.contains(one.start())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(key: &str, end: &str) -> RangeRequest {
        let key = key.to_owned().into();
        let range_end = end.to_owned().into();
        RangeRequest { key, range_end, ..Default::default() }
    }

    fn response(count: i64) -> Bytes {
        count.to_string().into()
    }

    fn bytes(text: &str) -> Bytes {
        Bytes::copy_from_slice(text.as_bytes())
    }

    #[test]
    fn an_entry_serves_the_same_request_and_user_until_it_expires() {
        let cache = Cache::default();
        let now = Instant::now();
        let request = read("a", "");
        cache.add(CacheKey::new(Some(b"t"), &request), &request, &response(1), cache.generation(), now);
        let serializable = RangeRequest { serializable: true, ..request.clone() };
        assert_eq!(cache.get(&CacheKey::new(Some(b"t"), &serializable), now), Some(response(1)));
        assert_eq!(cache.get(&CacheKey::new(None, &serializable), now), None, "another user");
        assert_eq!(cache.get(&CacheKey::new(Some(b"t"), &read("b", "")), now), None, "another key");
        assert_eq!(cache.get(&CacheKey::new(Some(b"t"), &serializable), now + MAX_AGE), None, "too old");
    }

    #[test]
    fn large_and_expired_responses_do_not_accumulate() {
        let cache = Cache::default();
        let now = Instant::now();
        let large = Bytes::from(vec![0; 10 << 20]);
        for number in 0..20 {
            let request = RangeRequest { serializable: true, ..read(&number.to_string(), "") };
            cache.add(CacheKey::new(None, &request), &request, &large, cache.generation(), now);
        }
        assert_eq!(cache.len(), 6);
        let linearizable = read("19", "");
        cache.add(CacheKey::new(None, &linearizable), &linearizable, &large, cache.generation(), now);
        assert_eq!(cache.len(), 5, "it displaces the older response, and is not kept");
        cache.expire(now + MAX_AGE);
        assert_eq!(cache.len(), 0);
    }

    #[test]
    fn no_stale_response_after_a_write() {
        let cache = Cache::default();
        let now = Instant::now();
        let range = read("a", "c");
        let cache_key = CacheKey::new(None, &range);
        let before = cache.generation();
        for (key, end, hides) in
            [("d", "", false), ("c", "", false), ("b", "", true), ("0", "\0", true), ("0", "a", false)]
        {
            cache.add(cache_key.clone(), &range, &response(1), cache.generation(), now);
            cache.invalidate(&bytes(key), &bytes(end));
            assert_eq!(cache.get(&cache_key, now).is_none(), hides, "{key:?} {end:?}");
        }
        cache.add(cache_key.clone(), &range, &response(0), before, now);
        assert_ne!(
            cache.get(&cache_key, now),
            Some(response(0)),
            "a read that raced with a write is not cached"
        );
    }

    fn filled(requests: &[RangeRequest], now: Instant) -> Cache {
        let cache = Cache::default();
        for request in requests {
            cache.add(CacheKey::new(None, request), request, &response(1), cache.generation(), now);
        }
        cache
    }

    proptest::proptest! {
            #[test]
            fn a_write_removes_exactly_the_entries_that_it_overlaps(
                reads in proptest::collection::vec(("[ab\0]{0,4}", "[ab\0]{0,4}"), 1..30),
                (key, end) in ("[ab\0]{0,4}", "[ab\0]{0,3}"),
            ) {
                let requests = Vec::from_iter(reads.iter().map(|(key, end)| read(key, end)));
    let now = Instant::now();
                let cache = filled(&requests, now);
    let written = KeyRange::new(bytes(&key), bytes(&end));
                cache.invalidate(&bytes(&key), &bytes(&end));
                for request in requests {
                    let is_kept = cache.get(&CacheKey::new(None, &request), now).is_some();
                    proptest::prop_assert_eq!(is_kept, !overlap(&KeyRange::new(request.key, request.range_end), &written));
                }
            }
        }

    #[test]
    fn a_write_examines_only_the_entries_near_its_key() {
        let reads = |n| [read(&format!("/{n:04}/a"), ""), read(&format!("/{n:04}/"), &format!("/{n:04}0"))];
        let cache = filled(&Vec::from_iter((0..1000).flat_map(reads)), Instant::now());
        let key = bytes("/0500/a");
        let mut examined = 0;
        cache.0.lock().visit_candidates(&key, &KeyRange::Single(key.clone()), |_, _| examined += 1);
        assert_eq!(examined, 2);
    }

    #[test]
    fn compacted_revisions_are_removed_and_the_size_is_bounded() {
        let cache = Cache::default();
        let now = Instant::now();
        for revision in [0, 4, 5] {
            let request = RangeRequest { revision, ..read("a", "") };
            cache.add(CacheKey::new(None, &request), &request, &response(revision), cache.generation(), now);
        }
        cache.compact(5);
        assert_eq!(cache.len(), 2);
        for number in 0..3 * MAX_ENTRIES {
            let request = read(&number.to_string(), "");
            cache.add(CacheKey::new(None, &request), &request, &response(1), cache.generation(), now);
        }
        assert!(cache.len() <= MAX_ENTRIES, "{}", cache.len());
    }
}
