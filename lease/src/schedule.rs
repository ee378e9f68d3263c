//! A priority queue of leases by time.
//!
//! A binary heap with lazy deletion. Each lease stores the time of its one live entry (its *slot*); an entry
//! that differs from the slot is stale, and is dropped when it reaches the top. So a renewal, which moves a
//! lease to a later time, does not touch the heap: the entry pops too early, and the caller reschedules it.
//! Stale entries are swept when they are the majority, so the heap is at most twice as large as needed.

use crate::{
    lease::{Lease, UNSCHEDULED},
    table::LeaseTable,
};
use oxetcd_api::LeaseId;
use std::{cmp::Reverse, collections::BinaryHeap};

/// Below this many stale entries a sweep is not worth its time.
const SWEEP_MIN: usize = 1024;

#[derive(Debug, Default)]
pub(crate) struct Schedule {
    heap: BinaryHeap<Reverse<(u64, LeaseId)>>,
    stale: usize,
}

impl Schedule {
    /// Schedules the lease at `at_ms` or earlier.
    pub(crate) fn at_latest(&mut self, slot: &mut u64, at_ms: u64, id: LeaseId) {
        let at_ms = at_ms.min(UNSCHEDULED - 1);
        if at_ms < *slot {
            self.forget(slot);
            *slot = at_ms;
            self.heap.push(Reverse((at_ms, id)));
        }
    }

    /// Turns the live entry of a lease, if there is one, into a stale one.
    pub(crate) fn forget(&mut self, slot: &mut u64) {
        if std::mem::replace(slot, UNSCHEDULED) != UNSCHEDULED {
            self.stale += 1;
            debug_assert!(self.stale <= self.heap.len(), "every scheduled lease has an entry in the heap");
        }
    }

    /// The earliest entry, live or stale.
    pub(crate) fn first(&self) -> Option<(u64, LeaseId)> {
        self.heap.peek().map(|Reverse(entry)| *entry)
    }

    /// Pops the earliest live entry that is due at `now_ms`, and returns its time and its lease, which is
    /// then unscheduled. Stale entries before it are dropped. `slot` selects a lease's slot for this
    /// schedule.
    pub(crate) fn pop_due<'a>(
        &mut self,
        now_ms: u64,
        leases: &'a mut LeaseTable,
        slot: fn(&mut Lease) -> &mut u64,
    ) -> Option<(u64, LeaseId, &'a mut Lease)> {
        loop {
            let (at_ms, id) = self.first().filter(|(at_ms, _)| *at_ms <= now_ms)?;
            self.heap.pop();
            if let Some(live_slot) = leases.get_mut(id).map(slot).filter(|slot| **slot == at_ms) {
                *live_slot = UNSCHEDULED;
                return Some((at_ms, id, leases.get_mut(id)?));
            }
            self.stale = self.stale.saturating_sub(1);
        }
    }

    /// Sweeps stale entries when they are the majority. `slot` gives the slot of a lease.
    pub(crate) fn sweep(&mut self, slot: impl Fn(LeaseId) -> u64) {
        if self.stale >= SWEEP_MIN && self.stale > self.heap.len() / 2 {
            self.heap.retain(|Reverse((at_ms, id))| slot(*id) == *at_ms);
            self.stale = 0;
        }
    }

    /// Drops everything; the slots are the caller's to reset.
    pub(crate) fn clear(&mut self) {
        *self = Schedule::default();
    }

    #[cfg(test)]
    pub(crate) fn len(&self) -> usize {
        self.heap.len()
    }
}
