//! The updates of a group that some watcher has not read yet: one copy, and a cursor for each watcher.
//!
//! All backlogs share one memory limit. Beyond it a backlog drops its oldest updates, and the cursors that
//! pointed at them are lost. The newest update stays up to a second, higher limit: overlapping ranges each get their
//! own copy of a large revision, so those copies must be bounded too.

use oxetcd_client::WatchUpdate;
use prost::Message;
use std::{
    collections::VecDeque,
    ops::Deref,
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
    },
};

/// The limit of all backlogs together.
const LIMIT_BYTES: usize = 64 << 20;
/// The bytes that a backlog may always hold, so that stuck watchers do not break up the groups of others.
const RESERVE_BYTES: usize = 64 << 10;
/// The limit of all updates in memory, beyond which a large one is dropped as it arrives.
const EXCESS_BYTES: usize = 2 * LIMIT_BYTES;

/// An update that counts towards the limits until its last reader has dropped it.
pub(super) struct Held {
    update: WatchUpdate,
    size_bytes: usize,
    total_bytes: Arc<AtomicUsize>,
}

impl Held {
    pub(super) fn new(update: WatchUpdate, total_bytes: &Arc<AtomicUsize>) -> Arc<Held> {
        let events = &update.response.events;
        let size_bytes = size_of::<WatchUpdate>() + size_of_val(&events[..]) + update.response.encoded_len();
        total_bytes.fetch_add(size_bytes, Ordering::Relaxed);
        Arc::new(Held { update, size_bytes, total_bytes: total_bytes.clone() })
    }

    /// Whether there is no memory to keep it.
    pub(super) fn is_excessive(&self) -> bool {
        self.size_bytes > RESERVE_BYTES && self.total_bytes.load(Ordering::Relaxed) > EXCESS_BYTES
    }
}

impl Deref for Held {
    type Target = WatchUpdate;

    fn deref(&self) -> &WatchUpdate {
        &self.update
    }
}

impl Drop for Held {
    fn drop(&mut self) {
        self.total_bytes.fetch_sub(self.size_bytes, Ordering::Relaxed);
    }
}

/// The position of the next update that a watcher reads.
#[derive(Debug)]
pub(super) struct Cursor(u64);

impl Cursor {
    pub(super) fn position(&self) -> u64 {
        self.0
    }
}

/// The update at a cursor has been dropped.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Lost;

struct Entry {
    update: Arc<Held>,
    /// The number of cursors that point at this entry.
    cursors: usize,
}

#[derive(Default)]
pub(super) struct Backlog {
    entries: VecDeque<Entry>,
    /// The position of the first entry.
    first: u64,
    /// The cursors that have read everything.
    at_end: usize,
    size_bytes: usize,
}

impl Backlog {
    /// A cursor for the updates that are pushed from now on. It must be closed.
    pub(super) fn open(&mut self) -> Cursor {
        self.at_end += 1;
        Cursor(self.end())
    }

    pub(super) fn close(&mut self, cursor: &Cursor) {
        if !self.is_lost(cursor) {
            *self.cursors_at(cursor) -= 1;
            self.trim();
        }
    }

    pub(super) fn is_lost(&self, cursor: &Cursor) -> bool {
        cursor.0 < self.first
    }

    /// The position of the next update that is pushed.
    pub(super) fn end(&self) -> u64 {
        self.first + self.entries.len() as u64
    }

    /// Appends `update`. `false` if it was dropped at once, which loses all cursors.
    pub(super) fn push(&mut self, update: Arc<Held>) -> bool {
        let total_bytes = update.total_bytes.clone();
        self.size_bytes += update.size_bytes;
        self.entries.push_back(Entry { update, cursors: std::mem::take(&mut self.at_end) });
        while self.entries.len() > 1
            && self.size_bytes > RESERVE_BYTES
            && total_bytes.load(Ordering::Relaxed) > LIMIT_BYTES
        {
            self.pop();
        }
        let is_excessive = self.entries.len() == 1 && self.entries[0].update.is_excessive();
        if is_excessive {
            self.pop();
        }
        self.trim();
        !is_excessive
    }

    /// The update at `cursor`, which moves past it; `None` at the end.
    pub(super) fn read(&mut self, cursor: &mut Cursor) -> Result<Option<Arc<Held>>, Lost> {
        let at = cursor.0.checked_sub(self.first).ok_or(Lost)?;
        let Some(entry) = self.entries.get_mut(at as usize) else { return Ok(None) };
        let update = entry.update.clone();
        entry.cursors -= 1;
        cursor.0 += 1;
        *self.cursors_at(cursor) += 1;
        self.trim();
        Ok(Some(update))
    }

    fn cursors_at(&mut self, cursor: &Cursor) -> &mut usize {
        let entry = self.entries.get_mut((cursor.0 - self.first) as usize);
        entry.map_or(&mut self.at_end, |entry| &mut entry.cursors)
    }

    /// Drops the updates that all watchers have read.
    fn trim(&mut self) {
        while self.entries.front().is_some_and(|entry| entry.cursors == 0) {
            self.pop();
        }
        if self.entries.is_empty() {
            self.entries.shrink_to(4);
        }
    }

    fn pop(&mut self) {
        if let Some(entry) = self.entries.pop_front() {
            self.first += 1;
            self.size_bytes -= entry.update.size_bytes;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use bytes::Bytes;
    use oxetcd_api::{
        etcdserverpb::WatchResponse,
        mvccpb::{Event, KeyValue},
    };

    fn update(watch_id: i64, value: &Bytes) -> WatchUpdate {
        let kv = Some(KeyValue { value: value.clone(), ..Default::default() });
        let events = vec![Event { kv, ..Default::default() }];
        WatchUpdate { response: WatchResponse { watch_id, events, ..Default::default() }, error: None }
    }

    fn read(backlog: &mut Backlog, cursor: &mut Cursor) -> Result<Option<i64>, Lost> {
        Ok(backlog.read(cursor)?.map(|update| update.response.watch_id))
    }

    #[test]
    fn slow_watchers_share_one_copy_until_the_last_has_read_it() {
        let total = Arc::new(AtomicUsize::new(0));
        let value = Bytes::from(vec![0; 100_000]);
        let mut backlog = Backlog::default();
        let mut cursors: Vec<Cursor> = (0..50).map(|_| backlog.open()).collect();
        for id in 0..100 {
            backlog.push(Held::new(update(id, &value), &total));
        }
        for cursor in &mut cursors {
            assert!((10_000_000..10_100_000).contains(&total.load(Ordering::Relaxed)));
            for id in 0..100 {
                assert_eq!(read(&mut backlog, cursor), Ok(Some(id)));
            }
            assert_eq!(read(&mut backlog, cursor), Ok(None));
        }
        assert_eq!(total.load(Ordering::Relaxed), 0);
    }

    #[test]
    fn overflow_drops_only_the_stuck_cursor() {
        let total = Arc::new(AtomicUsize::new(0));
        let value = Bytes::from(vec![0; 1 << 20]);
        let mut backlog = Backlog::default();
        let mut stuck = backlog.open();
        let mut quick = backlog.open();
        for id in 0..100 {
            backlog.push(Held::new(update(id, &value), &total));
            assert!(total.load(Ordering::Relaxed) <= LIMIT_BYTES);
            assert_eq!(read(&mut backlog, &mut quick), Ok(Some(id)));
        }
        assert_eq!(read(&mut backlog, &mut stuck), Err(Lost));
        backlog.push(Held::new(update(100, &value), &total));
        backlog.close(&stuck);
        backlog.close(&quick);
        assert_eq!(total.load(Ordering::Relaxed), 0);
    }
}
