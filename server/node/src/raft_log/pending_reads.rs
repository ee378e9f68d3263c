//! The reads that wait for a read index. They stay outside the raft loop, so that they can time out while it
//! waits for the disk.
//!
//! Reads are numbered in the order of their arrival, and the replica gets one number for each batch. A read
//! index that is recent enough for one read also serves all earlier reads, so reads always leave from the
//! front of the queue.

use crate::log::Read;
use parking_lot::Mutex;
use std::{collections::VecDeque, time::Instant};

/// Identifies a batch by the total number of reads that had arrived when the batch ended.
#[derive(Clone, Copy)]
pub(crate) struct ReadsUpTo(u64);

#[derive(Default)]
struct Queue {
    /// The waiting reads, each with the time of its arrival.
    reads: VecDeque<(Instant, Read)>,
    /// The number of reads that have left.
    taken: u64,
    /// Whether the raft loop is due to call [`PendingReads::end_batch`].
    has_open_batch: bool,
    is_closed: bool,
}

impl Queue {
    fn take(&mut self, count: usize) -> Vec<Read> {
        self.taken += count as u64;
        self.reads.drain(..count).map(|(_, read)| read).collect()
    }
}

/// See the module's header.
#[derive(Default)]
pub(super) struct PendingReads(Mutex<Queue>);

impl PendingReads {
    /// Queues a read. Returns whether it begins a batch, of which the raft loop must be told.
    pub(super) fn add(&self, read: Read, now: Instant) -> bool {
        let mut queue = self.0.lock();
        if queue.is_closed {
            return false;
        }
        queue.reads.push_back((now, read));
        !std::mem::replace(&mut queue.has_open_batch, true)
    }

    /// Ends the open batch. Its read index must be requested after this call.
    pub(super) fn end_batch(&self) -> ReadsUpTo {
        let mut queue = self.0.lock();
        queue.has_open_batch = false;
        ReadsUpTo(queue.taken + queue.reads.len() as u64)
    }

    /// Takes the reads of `batches` that are still here.
    pub(super) fn take(&self, batches: &[ReadsUpTo]) -> Vec<Read> {
        let end = batches.iter().map(|batch| batch.0).max().unwrap_or(0);
        let mut queue = self.0.lock();
        let count = end.saturating_sub(queue.taken);
        queue.take(count as usize)
    }

    /// Takes the reads that arrived before `deadline`.
    pub(super) fn take_expired(&self, deadline: Instant) -> Vec<Read> {
        let mut queue = self.0.lock();
        let count = queue.reads.iter().take_while(|(since, _)| *since < deadline).count();
        queue.take(count)
    }

    /// Fails all present and future reads.
    pub(super) fn close(&self) {
        let mut queue = self.0.lock();
        queue.is_closed = true;
        let count = queue.reads.len();
        queue.take(count);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::time::Duration;
    use tokio::sync::oneshot;

    #[test]
    fn a_batch_never_takes_a_later_read() {
        let pending = PendingReads::default();
        let start = Instant::now();
        let at = |seconds| start + Duration::from_secs(seconds);
        let add =
            |seconds| pending.add(Read { waiter: oneshot::channel().0, needs_state: true }, at(seconds));
        assert_eq!([add(0), add(2)], [true, false]);
        let first = pending.end_batch();
        assert!(add(3));
        assert_eq!(pending.take_expired(at(1)).len(), 1);
        assert_eq!(pending.take(&[first]).len(), 1);
        assert_eq!(pending.take(&[first]).len(), 0);
        assert_eq!(pending.take(&[pending.end_batch(), first]).len(), 1);
        add(4);
        pending.close();
        add(5);
        assert_eq!(pending.take(&[pending.end_batch()]).len(), 0);
    }
}
