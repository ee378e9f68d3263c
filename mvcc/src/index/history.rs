//! The index entry of one key: its versions.
//!
//! Most keys have one live version, which takes 24 bytes inline. All others use a [`Log`].

use super::version_log::{Entry, Garbage, Log, RecordInfo};
use oxetcd_api::Revision;
use std::num::NonZeroI64;

/// A live version of a key: its record's revision, and the record's fields that the index holds.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct KeyVersion {
    pub(crate) revision: Revision,
    /// `create_revision` of the record.
    pub(crate) created: i64,
    /// `version` of the record.
    pub(crate) version: i64,
    /// Whether the record names a lease.
    pub(crate) leased: bool,
    /// Length of the record.
    pub(crate) len: u32,
}

/// A state of the store: after revision `main`, or inside it.
#[derive(Clone, Copy, Debug)]
pub(crate) struct At {
    pub(crate) main: i64,
    /// The number of leading changes of `main` that are visible; `None` for all.
    pub(crate) changes: Option<u32>,
}

impl From<i64> for At {
    fn from(main: i64) -> Self {
        At { main, changes: None }
    }
}

impl At {
    /// The newest revision that is visible as a whole.
    pub(crate) fn complete(self) -> i64 {
        self.main - i64::from(self.changes.is_some())
    }

    fn sees(self, entry: &Entry) -> bool {
        entry.main < self.main || entry.main == self.main && self.changes.is_none_or(|end| entry.sub < end)
    }
}

/// The compact form of a single live version whose numbers fit.
#[derive(Clone, Copy, Debug)]
pub(crate) struct One {
    main: NonZeroI64,
    /// Revisions since the key was created.
    age: u32,
    version: u32,
    sub: u32,
    record: RecordInfo,
}

impl One {
    fn new(created: i64, entry: &Entry) -> Option<One> {
        let main = NonZeroI64::new(entry.main)?;
        let age = u32::try_from(entry.main.checked_sub(created)?).ok()?;
        let version = u32::try_from(entry.version).ok().filter(|version| *version > 0)?;
        Some(One { main, age, version, sub: entry.sub, record: entry.record })
    }

    fn created(&self) -> i64 {
        self.main.get() - i64::from(self.age)
    }

    fn entry(&self) -> Entry {
        Entry { main: self.main.get(), version: i64::from(self.version), sub: self.sub, record: self.record }
    }
}

impl KeyVersion {
    /// The version that the put `entry` made, of a key created at revision `created`.
    pub(crate) fn new(created: i64, entry: &Entry) -> Self {
        let leased = entry.record.leased();
        let len = entry.record.len();
        KeyVersion { revision: entry.revision(), created, version: entry.version, leased, len }
    }
}

/// The versions of one key that are not compacted away; at least one.
#[derive(Debug)]
#[cfg_attr(test, derive(Clone))]
pub(crate) enum History {
    /// A single live version.
    One(One),
    /// Several versions, a lone tombstone, or a version whose numbers do not fit into [`One`].
    Many(Box<Log>),
}

impl History {
    /// A history that starts with `entry`, in a generation created at revision `created`.
    pub(crate) fn new(created: i64, entry: Entry) -> Self {
        match One::new(created, &entry) {
            Some(one) => History::One(one),
            None => History::Many(Box::new(Log::new(created, entry))),
        }
    }

    /// The version that a reader at `at` sees; `None` if the key does not exist then.
    #[inline]
    pub(crate) fn at(&self, at: impl Into<At>) -> Option<KeyVersion> {
        let at = at.into();
        match self {
            History::One(one) => at.sees(&one.entry()).then(|| KeyVersion::new(one.created(), &one.entry())),
            History::Many(log) => {
                let found = (0..=log.find(at.main)?).rfind(|number| at.sees(log.get(*number)))?;
                let entry = log.get(found);
                (!entry.is_tombstone()).then(|| KeyVersion::new(log.created(found), entry))
            }
        }
    }

    /// The current version; `None` if the key is deleted.
    pub(crate) fn newest(&self) -> Option<KeyVersion> {
        self.at(i64::MAX)
    }

    /// Revision of the latest change, also if that was a deletion.
    pub(crate) fn modified(&self) -> Revision {
        match self {
            History::One(one) => one.entry().revision(),
            History::Many(log) => log.newest().revision(),
        }
    }

    /// The revision from which on readers agree whether the key exists: that of its deletion, or else of the
    /// oldest put since then. Unless the history [is normal](History::is_normal), it is that of any version.
    pub(crate) fn settled_from(&self) -> i64 {
        match self {
            History::One(one) => one.main.get(),
            History::Many(log) => {
                let puts = usize::try_from(log.newest().version).unwrap_or(0);
                log.get(log.len().saturating_sub(puts.max(1))).main
            }
        }
    }

    /// Adds a put, and returns the new version. `record` is called with the put's `create_revision` and
    /// `version`, on which the record's length depends.
    pub(crate) fn put(
        &mut self,
        main: i64,
        sub: u32,
        record: impl FnOnce(i64, i64) -> RecordInfo,
    ) -> KeyVersion {
        let (created, version) = match self.newest() {
            Some(old) => (old.created, old.version + 1),
            None => (main, 1),
        };
        let entry = Entry { main, version, sub, record: record(created, version) };
        self.push(entry);
        KeyVersion::new(created, &entry)
    }

    /// Adds a tombstone after a live version.
    pub(crate) fn delete(&mut self, main: i64, sub: u32) {
        debug_assert!(self.newest().is_some(), "only a live key is deleted");
        self.push(Entry { main, version: 0, sub, record: RecordInfo::default() });
    }

    /// Adds a stored version of any age, with its `create_revision`. The history must not be read until it
    /// [is normal](History::is_normal).
    pub(crate) fn load(&mut self, created: i64, entry: Entry) {
        self.with_log(|log| log.push_unordered(created, entry));
    }

    /// Whether the versions are as [`History::put`] and [`History::delete`] make them: oldest first, numbered
    /// without a gap, and with no tombstone after another.
    pub(crate) fn is_normal(&self) -> bool {
        let History::Many(log) = self else { return true };
        (1..log.len()).map(|at| (log.get(at - 1), log.get(at))).all(|(before, entry)| {
            let follows = if entry.is_tombstone() {
                !before.is_tombstone()
            } else {
                entry.version == before.version + 1
            };
            follows && before.revision() < entry.revision()
        })
    }

    /// Makes loaded versions [normal](History::is_normal), by replaying them oldest first.
    pub(crate) fn normalize(&mut self) {
        let History::Many(log) = self else { return };
        let mut later: Vec<Entry> = (1..log.len()).map(|at| *log.get(at)).collect();
        later.sort_unstable_by_key(Entry::revision);
        *self = History::new(log.created(0), *log.get(0));
        for entry in later {
            if !entry.is_tombstone() {
                self.put(entry.main, entry.sub, |_, _| entry.record);
            } else if self.newest().is_some() {
                self.delete(entry.main, entry.sub);
            }
        }
    }

    fn push(&mut self, entry: Entry) {
        // A damaged file may have a put and a tombstone at the same revision.
        assert!(entry.revision() >= self.modified(), "a key's revisions never fall");
        self.with_log(|log| log.push(entry));
    }

    fn with_log(&mut self, change: impl FnOnce(&mut Log)) {
        match self {
            History::Many(log) => change(log),
            History::One(one) => {
                let mut log = Log::new(one.created(), one.entry());
                change(&mut log);
                *self = History::Many(Box::new(log));
            }
        }
    }

    /// The one record at or below `main` that a compaction at `main` keeps: the one visible at `main`. A
    /// tombstone is kept only if it belongs to that revision, so that watchers starting there get its event.
    pub(crate) fn kept(&self, main: i64) -> Option<Entry> {
        let entry = match self {
            History::One(one) => Some(one.entry()).filter(|entry| entry.main <= main),
            History::Many(log) => log.find(main).map(|at| *log.get(at)),
        };
        entry.filter(|entry| !entry.is_tombstone() || entry.main == main)
    }

    /// The version that etcd's hash counts at `main`: the one that a reader sees, but none if that revision
    /// deleted the key and then put it again.
    pub(crate) fn hashed(&self, main: i64) -> Option<Entry> {
        let newest = self.kept(main).filter(|entry| !entry.is_tombstone())?;
        let History::Many(log) = self else { return Some(newest) };
        let mut before =
            (0..log.find(main)?).rev().map(|at| log.get(at)).take_while(|entry| entry.main == main);
        if before.any(Entry::is_tombstone) { None } else { Some(newest) }
    }

    /// The number of versions, tombstones included.
    pub(crate) fn len(&self) -> usize {
        match self {
            History::One(_) => 1,
            History::Many(log) => log.len(),
        }
    }

    /// The versions after revision `main`, oldest first, each with its `create_revision`.
    pub(crate) fn after(&self, main: i64) -> impl Iterator<Item = (i64, Entry)> {
        let first = match self {
            History::One(one) => usize::from(one.main.get() <= main),
            History::Many(log) => log.find(main).map_or(0, |at| at + 1),
        };
        (first..self.len()).map(move |at| match self {
            History::One(one) => (one.created(), one.entry()),
            History::Many(log) if log.get(at).is_tombstone() => (0, *log.get(at)),
            History::Many(log) => (log.created(at), *log.get(at)),
        })
    }

    /// The versions that a compaction at `main` removes.
    pub(crate) fn superseded(&self, main: i64) -> impl Iterator<Item = &Entry> {
        let log = match self {
            History::One(_) => None,
            History::Many(log) => {
                log.find(main).map(|found| (log, found + usize::from(self.kept(main).is_none())))
            }
        };
        log.into_iter().flat_map(|(log, count)| (0..count).map(|at| log.get(at)))
    }

    /// A revision below which no compaction removes any of these versions.
    pub(crate) fn compactable_from(&self) -> i64 {
        match self {
            History::Many(log) if log.get(0).is_tombstone() => log.get(0).main,
            History::Many(log) if log.len() > 1 => log.get(1).main,
            _ => i64::MAX,
        }
    }

    /// Drops the versions up to `last` that a compaction at `main` removes. `false` if none is left, and the
    /// key must be removed.
    pub(crate) fn compact(&mut self, main: i64, last: Revision, garbage: &mut Garbage) -> bool {
        let visible = cfg!(debug_assertions).then(|| self.at(main));
        let History::Many(log) = self else { return true };
        let Some(found) = log.find(main) else { return true };
        let kept = log.get(found);
        let superseded = if kept.is_tombstone() && kept.main < main { found + 1 } else { found };
        let first = superseded.min(log.partition_point(|entry| entry.revision() <= last));
        if first == log.len() {
            debug_assert!(log.newest().is_tombstone(), "a compaction removes no live key");
            return false;
        }
        garbage.append(&mut log.prune(first));
        if log.len() == 1
            && let Some(one) = One::new(log.created(0), log.newest())
        {
            *self = History::One(one);
        }
        debug_assert_eq!(
            Some(self.at(main)),
            visible,
            "a compaction changes nothing that a read at its revision sees"
        );
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn put(main: i64, version: i64) -> Entry {
        Entry { main, version, sub: 0, record: RecordInfo::default() }
    }

    fn record(leased: bool) -> impl Fn(i64, i64) -> RecordInfo {
        move |_, _| RecordInfo::new(9, leased)
    }

    /// Put at 2 and 4, deleted at 6, put at 8.
    fn sample() -> History {
        let mut history = History::new(2, put(2, 1));
        assert_eq!(history.put(4, 0, record(true)).version, 2);
        history.delete(6, 0);
        assert_eq!(history.put(8, 3, record(false)).created, 8);
        history
    }

    #[test]
    fn history_and_entry_take_24_bytes() {
        assert_eq!(size_of::<History>(), 24);
        assert_eq!(size_of::<Entry>(), 24);
    }

    #[test]
    fn readers_see_the_version_of_their_revision() {
        let history = sample();
        let seen: Vec<_> = (1..10)
            .map(|main| history.at(main).map(|key_version| (key_version.created, key_version.version)))
            .collect();
        let first = Some((2, 1));
        let second = Some((2, 2));
        let third = Some((8, 1));
        assert_eq!(seen, [None, first, first, second, second, None, None, third, third]);
        assert!(history.at(5).is_some_and(|key_version| key_version.leased));
        assert_eq!(history.modified(), Revision::new(8, 3));
    }

    #[test]
    fn compaction_keeps_the_version_visible_at_its_revision() {
        let kept: Vec<_> = (1..10).map(|main| sample().kept(main).map(|entry| entry.main)).collect();
        assert_eq!(kept, [None, Some(2), Some(2), Some(4), Some(4), Some(6), None, Some(8), Some(8)]);
        for main in 1..10 {
            let mut compacted = sample();
            let full = sample();
            assert!(compacted.compact(main, Revision::new(main, 9), &mut Garbage::new()));
            for at in main..10 {
                assert_eq!(compacted.at(at), full.at(at), "compacted at {main}, read at {at}");
            }
            assert_eq!(compacted.put(10, 0, record(false)), full.clone().put(10, 0, record(false)));
        }
    }

    #[test]
    fn a_deleted_key_is_removed_one_revision_after_its_tombstone() {
        let mut history = History::new(2, put(2, 1));
        history.delete(3, 0);
        assert!(history.compact(3, Revision::new(3, 0), &mut Garbage::new()));
        assert_eq!((history.at(2), history.at(3), history.modified().main), (None, None, 3));
        assert!(!history.compact(4, Revision::new(4, 0), &mut Garbage::new()));
    }

    #[test]
    fn versions_above_u32_max_are_not_truncated() {
        let version = i64::from(u32::MAX) + 5;
        let mut history =
            History::new(3, Entry { main: 9, version, sub: u32::MAX, record: RecordInfo::new(9, true) });
        let key_version = history.newest().expect("it is live");
        assert_eq!(
            (key_version.created, key_version.version, key_version.revision.sub),
            (3, version, i64::from(u32::MAX))
        );
        assert_eq!(history.put(10, 0, record(false)).version, version + 1);
        assert_eq!(history.at(10).map(|key_version| key_version.created), Some(3));
    }
}
