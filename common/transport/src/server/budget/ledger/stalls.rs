//! Finds the connections that hold memory without making progress.

use super::{Awaits, Connection, Ledger};
use crate::limits::server::{HASTY_STALL_TICKS, PROGRESS_BYTES, STALL_TICKS};
use std::{
    cmp::Reverse,
    collections::{HashMap, HashSet},
    sync::Arc,
};

/// So many ticks without progress span a whole interval, and make a pause.
const PAUSE_TICKS: u32 = 2;

impl Ledger {
    /// Only progress in proportion to the charge counts, or a client could hold it for hours by trickling.
    pub(in super::super) fn progress(&mut self, id: u64, bytes: usize) {
        let Some(entry) = self.entries.get_mut(&id) else { return };
        entry.moved_bytes += bytes;
        if entry.moved_bytes >= PROGRESS_BYTES.max(entry.bytes / 32) {
            if entry.stalled_ticks >= PAUSE_TICKS {
                self.balances.entry(entry.connection).and_modify(|balance| balance.has_resumed = true);
            }
            (entry.moved_bytes, entry.stalled_ticks) = (0, 0);
        }
    }

    /// Counts an interval of exhaustion. Returns the connections that must close: those with the most stalled bytes, and only
    /// as many as needed.
    ///
    /// A quarter of the limit may stay stalled, since every reservation fits beside it. So a slow stream does not end the
    /// other calls of its connection.
    pub(in super::super) fn tick(&mut self) -> Vec<Arc<Connection>> {
        let missing_bytes = (self.used_bytes + self.wanted_bytes).saturating_sub(self.limit_bytes);
        // A capped connection waits although memory is free.
        let missing_bytes = missing_bytes.max(usize::from(!self.queue.is_empty()));
        // With a long queue, patience with each wave of stuck readers would add up.
        let is_hasty = missing_bytes > self.limit_bytes;
        let mut stalled: HashMap<u64, usize> = HashMap::new();
        for entry in self.entries.values_mut().filter(|entry| entry.tag.is_none()) {
            let has_resumed =
                || self.balances.get(&entry.connection).is_some_and(|balance| balance.has_resumed);
            let limit_ticks = match entry.awaits {
                Awaits::Member | Awaits::BulkRead => continue,
                Awaits::Download | Awaits::Stream if is_hasty && !has_resumed() => HASTY_STALL_TICKS,
                Awaits::Upload | Awaits::Download | Awaits::Stream => STALL_TICKS,
            };
            entry.stalled_ticks += 1;
            if entry.stalled_ticks >= limit_ticks {
                *stalled.entry(entry.connection).or_default() += entry.bytes;
            }
        }
        let stalled_bytes: usize = stalled.values().sum();
        let mut excess_bytes = missing_bytes.min(stalled_bytes.saturating_sub(self.limit_bytes / 4));
        let mut stalled: Vec<(u64, usize)> = stalled.into_iter().collect();
        stalled.sort_unstable_by_key(|&(id, bytes)| (Reverse(bytes), id));
        let mut evicted = Vec::new();
        for (id, bytes) in stalled {
            if excess_bytes == 0 {
                break;
            }
            excess_bytes = excess_bytes.saturating_sub(bytes);
            evicted.extend(self.balances.get(&id).map(|balance| balance.connection.clone()));
        }
        self.promote_newest(evicted.len().div_ceil(2));
        evicted
    }

    /// Moves the newest reservation of `count` connections to the front of the queue.
    ///
    /// Stuck clients come in crowds, and each is recognized only after it has had its turn. So half of the memory that is
    /// taken from them goes to clients that came after the crowd.
    fn promote_newest(&mut self, count: usize) {
        let mut keys: Vec<(u64, u64)> = self.queue.keys().copied().filter(|_| count > 0).collect();
        keys.sort_unstable_by_key(|&(_, id)| Reverse(id));
        let mut connections = HashSet::new();
        for (tag, id) in keys {
            if connections.len() < count
                && let Some(entry) = self.entries.get_mut(&id)
                && connections.insert(entry.connection)
                && let Some(waiter) = self.queue.remove(&(tag, id))
            {
                entry.tag = Some(0);
                self.queue.insert((0, id), waiter);
            }
        }
    }
}
