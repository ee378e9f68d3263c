//! A leaf of the index tree: some tens of neighbouring keys with their histories, as four flat arrays.
//!
//! Adjacent keys usually share a prefix, which a leaf stores once. The next eight bytes of each key are kept
//! as integers in their own array, so a search touches few cache lines and compares whole keys only on ties.
//! The leaf also tracks its number of live keys and its last creation or deletion, so that counting can
//! usually skip its contents.

use super::{
    history::{At, History, KeyVersion},
    version_log::{Garbage, RecordInfo},
};
use oxetcd_api::Revision;
use std::sync::{
    OnceLock,
    atomic::{AtomicI64, Ordering::Relaxed},
};

/// Keys of a full leaf.
pub(crate) const LEAF_KEYS: usize = 128;
/// A leaf is also full when its suffixes exceed this size. That bounds the bytes that an insert has to shift.
const LEAF_BYTES: usize = 64 << 10;
/// Capacity grows by this many keys: doubling would leave a third of the index empty.
const GROWTH_KEYS: usize = 16;
/// A search first finds a block of this many keys.
const BLOCK_KEYS: usize = 16;

/// A borrowed key: the prefix that its leaf shares, and its own suffix.
#[derive(Clone, Copy, Debug)]
pub(crate) struct KeyRef<'a> {
    pub(crate) prefix: &'a [u8],
    pub(crate) suffix: &'a [u8],
}

impl<'a> From<&'a [u8]> for KeyRef<'a> {
    fn from(key: &'a [u8]) -> Self {
        KeyRef { prefix: &[], suffix: key }
    }
}

impl KeyRef<'_> {
    pub(crate) fn len(&self) -> usize {
        self.prefix.len() + self.suffix.len()
    }

    pub(crate) fn to_vec(self) -> Vec<u8> {
        [self.prefix, self.suffix].concat()
    }
}

/// Keys in order, with their histories.
#[derive(Debug, Default)]
pub(crate) struct Leaf {
    prefix: Box<[u8]>,
    /// First bytes of each suffix, big-endian, padded with zeros.
    heads: Vec<u64>,
    /// Where each suffix ends in `suffixes`.
    ends: Vec<u32>,
    suffixes: Vec<u8>,
    histories: Vec<History>,
    /// An upper bound of the revisions of all changes in this leaf.
    newest: i64,
    /// An upper bound of [`History::settled_from`] over all keys. An update does not raise it.
    settled_from: i64,
    /// A lower bound of [`History::compactable_from`] over all keys. Every change lowers it as needed, and
    /// only [`Leaf::is_compactable`] raises it. It is atomic because that runs under the index's read lock.
    compactable_from: AtomicI64,
    live: u32,
    /// Computed on demand, and dropped when a live key changes.
    summary: OnceLock<Option<Box<Summary>>>,
}

fn head(suffix: &[u8]) -> u64 {
    if let Some(first) = suffix.first_chunk() {
        return u64::from_be_bytes(*first);
    }
    let mut bytes = [0; 8];
    bytes[..suffix.len()].copy_from_slice(suffix);
    u64::from_be_bytes(bytes)
}

fn common_len(a: &[u8], b: &[u8]) -> usize {
    a.iter().zip(b).take_while(|(a, b)| a == b).count()
}

/// The shortest key that is above `left` and not above `right`.
fn separator(left: &[u8], right: &[u8]) -> Vec<u8> {
    right[..right.len().min(common_len(left, right) + 1)].to_vec()
}

/// Grows a full vector as described at [`GROWTH_KEYS`].
fn grow<T>(vec: &mut Vec<T>, more: usize) {
    if vec.capacity() == vec.len() {
        vec.reserve_exact(more);
    }
}

impl Leaf {
    pub(crate) fn len(&self) -> usize {
        self.heads.len()
    }

    pub(crate) fn is_full(&self) -> bool {
        self.len() >= LEAF_KEYS || self.suffixes.len() > LEAF_BYTES && self.len() > 1
    }

    /// Number of live keys.
    pub(crate) fn live(&self) -> u32 {
        self.live
    }

    /// Number of keys that are live at `at`; `None` if a key may have been created or deleted since.
    pub(crate) fn live_at(&self, at: At) -> Option<u32> {
        (self.settled_from <= at.complete()).then_some(self.live)
    }

    /// An upper bound of the revision of the leaf's last change.
    pub(crate) fn newest(&self) -> i64 {
        self.newest
    }

    /// The summary of its live keys as of [`Leaf::newest`], if there are any. Adds the keys that it visits to
    /// `visited`.
    pub(crate) fn summary(&self, visited: &mut usize) -> Option<&Summary> {
        let summarize = || {
            *visited += self.len();
            Summary::of(self.histories.iter().filter_map(History::newest)).map(Box::new)
        };
        self.summary.get_or_init(summarize).as_deref()
    }

    /// Whether a compaction at `main` may remove a version from this leaf. Adds the keys that it visits in
    /// vain to `visited`.
    pub(crate) fn is_compactable(&self, main: i64, visited: &mut usize) -> bool {
        if self.compactable_from.load(Relaxed) > main {
            return false;
        }
        let mut lowest = i64::MAX;
        for history in &self.histories {
            lowest = lowest.min(history.compactable_from());
            if lowest <= main {
                return true;
            }
        }
        *visited += self.len();
        self.compactable_from.store(lowest, Relaxed);
        false
    }

    fn note_compactable_from(&mut self, main: i64) {
        let bound = self.compactable_from.get_mut();
        *bound = main.min(*bound);
    }

    pub(crate) fn key(&self, at: usize) -> KeyRef<'_> {
        KeyRef { prefix: &self.prefix, suffix: self.suffix(at) }
    }

    pub(crate) fn history(&self, at: usize) -> &History {
        &self.histories[at]
    }

    /// Checks, in debug builds, that the arrays and the count describe the same keys.
    fn check_invariants(&self) {
        debug_assert!(
            self.ends.len() == self.len() && self.histories.len() == self.len(),
            "each key has a head, an end and a history"
        );
        debug_assert_eq!(
            self.start(self.len()),
            self.suffixes.len(),
            "the last key ends where the suffixes end"
        );
        debug_assert!(self.live as usize <= self.len(), "a leaf counts only its own keys as live");
    }

    fn start(&self, at: usize) -> usize {
        if at == 0 { 0 } else { self.ends[at - 1] as usize }
    }

    fn suffix(&self, at: usize) -> &[u8] {
        &self.suffixes[self.start(at)..self.ends[at] as usize]
    }

    /// The index of `key`, or where it would be inserted.
    pub(crate) fn search(&self, key: &[u8]) -> Result<usize, usize> {
        let Some(suffix) = key.strip_prefix(&*self.prefix) else {
            return Err(if *key < *self.prefix { 0 } else { self.len() });
        };
        let head = head(suffix);
        // Searches linearly, first for the block and then within it. Unlike in a binary search, the loads do
        // not depend on each other, so their cache misses overlap.
        let start = BLOCK_KEYS
            * self
                .heads
                .as_chunks::<BLOCK_KEYS>()
                .0
                .iter()
                .filter(|block| block[BLOCK_KEYS - 1] < head)
                .count();
        let first =
            start + self.heads[start..].iter().take(BLOCK_KEYS).filter(|other| **other < head).count();
        let same = self.heads[first..].iter().take_while(|other| **other == head).count();
        let mut low = first;
        let mut high = first + same;
        while low < high {
            let middle = low + (high - low) / 2;
            match self.suffix(middle).cmp(suffix) {
                std::cmp::Ordering::Less => low = middle + 1,
                std::cmp::Ordering::Equal => return Ok(middle),
                std::cmp::Ordering::Greater => high = middle,
            }
        }
        Err(low)
    }

    /// Number of keys below `key`.
    pub(crate) fn count_below(&self, key: &[u8]) -> usize {
        self.search(key).unwrap_or_else(|at| at)
    }

    /// Inserts a new key at index `at`.
    pub(crate) fn insert(&mut self, at: usize, key: &[u8], history: History) {
        debug_assert_eq!(self.search(key), Err(at), "a leaf's keys are distinct and in order");
        if self.len() == 0 {
            self.prefix = key.into();
        } else if !key.starts_with(&self.prefix) {
            self.set_prefix(common_len(&self.prefix, key));
        }
        let suffix = &key[self.prefix.len()..];
        self.summary.take();
        self.live += u32::from(history.newest().is_some());
        self.newest = self.newest.max(history.modified().main);
        self.settled_from = self.settled_from.max(history.settled_from());
        self.note_compactable_from(history.compactable_from());
        let start = self.start(at);
        grow(&mut self.heads, GROWTH_KEYS);
        grow(&mut self.ends, GROWTH_KEYS);
        grow(&mut self.histories, GROWTH_KEYS);
        if self.suffixes.capacity() - self.suffixes.len() < suffix.len() {
            self.suffixes.reserve_exact(suffix.len().max(self.suffixes.len() / 8));
        }
        self.heads.insert(at, head(suffix));
        self.ends.insert(at, start as u32);
        self.histories.insert(at, history);
        for end in &mut self.ends[at..] {
            *end += suffix.len() as u32;
        }
        let end = self.suffixes.len();
        self.suffixes.resize(end + suffix.len(), 0);
        self.suffixes.copy_within(start..end, start + suffix.len());
        self.suffixes[start..][..suffix.len()].copy_from_slice(suffix);
        self.check_invariants();
    }

    /// Removes a key.
    pub(crate) fn remove(&mut self, at: usize) {
        let suffix = self.start(at)..self.ends[at] as usize;
        self.summary.take();
        self.live -= u32::from(self.histories[at].newest().is_some());
        for end in &mut self.ends[at..] {
            *end -= suffix.len() as u32;
        }
        self.suffixes.drain(suffix);
        self.heads.remove(at);
        self.ends.remove(at);
        self.histories.remove(at);
        self.check_invariants();
        if self.histories.capacity() > 2 * (self.len() + GROWTH_KEYS) {
            self.shrink();
        }
    }

    /// Releases unused capacity.
    pub(crate) fn shrink(&mut self) {
        self.heads.shrink_to_fit();
        self.ends.shrink_to_fit();
        self.histories.shrink_to_fit();
        self.suffixes.shrink_to_fit();
    }

    /// Splits a full leaf before `key` is inserted. Returns the right half and its lower bound. Ascending
    /// inserts leave the left half full.
    pub(crate) fn split(&mut self, key: &[u8]) -> (Vec<u8>, Leaf) {
        let last = self.key(self.len() - 1).to_vec();
        if *last < *key {
            return (separator(&last, key), Leaf::default());
        }
        let middle = self.len() / 2;
        let bound = separator(&self.key(middle - 1).to_vec(), &self.key(middle).to_vec());
        let cut = self.start(middle);
        let mut right = Leaf {
            prefix: self.prefix.clone(),
            heads: self.heads.split_off(middle),
            ends: self.ends.split_off(middle),
            suffixes: self.suffixes.split_off(cut),
            histories: self.histories.split_off(middle),
            newest: self.newest,
            settled_from: self.settled_from,
            compactable_from: self.compactable_from.load(Relaxed).into(),
            live: 0,
            summary: OnceLock::new(),
        };
        for end in &mut right.ends {
            *end -= cut as u32;
        }
        right.live = right.histories.iter().filter(|history| history.newest().is_some()).count() as u32;
        self.summary.take();
        self.live -= right.live;
        self.lengthen_prefix();
        right.lengthen_prefix();
        self.check_invariants();
        right.check_invariants();
        (bound, right)
    }

    /// Appends all keys of the next leaf.
    pub(crate) fn append(&mut self, mut next: Leaf) {
        for (at, history) in std::mem::take(&mut next.histories).into_iter().enumerate() {
            self.insert(self.len(), &next.key(at).to_vec(), history);
        }
    }

    /// Moves the common start of all suffixes into the prefix.
    fn lengthen_prefix(&mut self) {
        let common = common_len(self.suffix(0), self.suffix(self.len() - 1));
        if common > 0 {
            self.set_prefix(self.prefix.len() + common);
        }
        self.shrink();
    }

    /// Sets the prefix to the first `len` bytes, which all keys share.
    fn set_prefix(&mut self, len: usize) {
        let whole = self.key(0).to_vec();
        let more = self.prefix.get(len..).unwrap_or_default();
        let less = len.saturating_sub(self.prefix.len());
        let mut suffixes = Vec::with_capacity(self.suffixes.len() + self.len() * more.len());
        let mut ends = Vec::with_capacity(self.ends.capacity());
        for at in 0..self.len() {
            let start = suffixes.len();
            suffixes.extend_from_slice(more);
            suffixes.extend_from_slice(&self.suffix(at)[less..]);
            ends.push(suffixes.len() as u32);
            self.heads[at] = head(&suffixes[start..]);
        }
        (self.suffixes, self.ends) = (suffixes, ends);
        self.prefix = whole[..len].into();
    }

    /// Adds a put; returns the previous version and the new one.
    pub(crate) fn put(
        &mut self,
        at: usize,
        main: i64,
        sub: u32,
        record: impl FnOnce(i64, i64) -> RecordInfo,
    ) -> (Option<KeyVersion>, KeyVersion) {
        let before = self.histories[at].newest();
        let key_version = self.histories[at].put(main, sub, record);
        self.summary.take();
        if before.is_none() {
            self.live += 1;
            self.settled_from = self.settled_from.max(main);
        }
        self.newest = self.newest.max(main);
        self.note_compactable_from(main);
        (before, key_version)
    }

    /// Adds a tombstone if the key is live; returns the previous version.
    pub(crate) fn delete(&mut self, at: usize, main: i64, sub: u32) -> Option<KeyVersion> {
        let before = self.histories[at].newest()?;
        self.histories[at].delete(main, sub);
        self.summary.take();
        self.live -= 1;
        self.settled_from = self.settled_from.max(main);
        self.newest = self.newest.max(main);
        self.note_compactable_from(main);
        Some(before)
    }

    /// Applies any `change` to a history, and updates the leaf's counts.
    pub(crate) fn edit(&mut self, at: usize, change: impl FnOnce(&mut History)) {
        let history = &mut self.histories[at];
        self.live -= u32::from(history.newest().is_some());
        change(history);
        self.live += u32::from(history.newest().is_some());
        self.newest = self.newest.max(history.modified().main);
        self.settled_from = self.settled_from.max(history.settled_from());
        // The versions may be out of order, so the bound is unknown.
        self.note_compactable_from(0);
        self.summary.take();
    }

    /// See [`History::compact`].
    pub(crate) fn compact(&mut self, at: usize, main: i64, last: Revision, garbage: &mut Garbage) -> bool {
        self.histories[at].compact(main, last, garbage)
    }
}

/// The minimum and maximum of each field over a leaf's live keys. They let a comparison skip the whole leaf.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Summary {
    pub(crate) min: KeyVersion,
    pub(crate) max: KeyVersion,
}

impl Summary {
    /// Summarizes `versions`; `None` if there are none.
    pub(crate) fn of(versions: impl Iterator<Item = KeyVersion>) -> Option<Self> {
        versions.map(|one| Summary { min: one, max: one }).reduce(Summary::merge)
    }

    fn merge(self, other: Self) -> Self {
        macro_rules! bound {
            ($which:ident) => {
                KeyVersion {
                    revision: self.$which.revision.$which(other.$which.revision),
                    created: self.$which.created.$which(other.$which.created),
                    version: self.$which.version.$which(other.$which.version),
                    leased: self.$which.leased.$which(other.$which.leased),
                    len: self.$which.len.$which(other.$which.len),
                }
            };
        }
        Summary { min: bound!(min), max: bound!(max) }
    }
}
