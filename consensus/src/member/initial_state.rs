//! Gives all initial members the same initial state, through the log.
//!
//! The initial members may be opened with different states. Comparing their snapshots cannot detect that,
//! because equal states may have different encodings. So the leader of a cluster without a common state
//! proposes its own state, every member restores it, and requests wait until then.
//!
//! In the log, the state is a header entry that is followed directly by its chunks. The header holds the
//! state's length in eight bytes. It cannot be mistaken for a command, whose entry has at least sixteen. The
//! empty entry of a new leader discards an incomplete state, and that leader then proposes its own.
//!
//! A member sends no heartbeats while it writes to disk. So the leader proposes one batch of chunks at a
//! time, and sizes the next batch by how long the last one took. **The leader must append nothing else
//! meanwhile**, because a command would be taken for a chunk.

use std::time::Duration;

use bytes::Bytes;

/// The size of one entry. It is small enough that followers on a slow link keep hearing from the leader.
const CHUNK_BYTES: usize = 256 << 10;
const MIN_BATCH_BYTES: usize = 16 << 10;
const MAX_BATCH_BYTES: usize = 8 << 20;

/// A leader's initial state, on its way into the log.
pub(super) struct Proposal {
    pub(super) term: u64,
    remaining: Bytes,
    batch_bytes: usize,
    /// When the last batch was proposed.
    proposed_at: Option<Duration>,
    /// The shortest time that any batch has taken. It estimates the fixed cost of a commit, which smaller
    /// batches would not reduce.
    latency: Duration,
}

impl Proposal {
    pub(super) fn new(term: u64, state: Bytes) -> Proposal {
        Proposal {
            term,
            remaining: state,
            batch_bytes: MIN_BATCH_BYTES,
            proposed_at: None,
            latency: Duration::MAX,
        }
    }

    /// Returns the next entries to propose. The caller waits until all earlier entries are applied, so the
    /// time between two calls measures a batch.
    pub(super) fn next_batch(&mut self, now: Duration, heartbeat: Duration) -> Vec<Bytes> {
        let mut entries = Vec::new();
        match self.proposed_at.replace(now) {
            None => entries.push(Bytes::copy_from_slice(&(self.remaining.len() as u64).to_be_bytes())),
            Some(proposed_at) => self.resize(now.saturating_sub(proposed_at), heartbeat),
        }
        let batch = self.remaining.split_to(self.batch_bytes.min(self.remaining.len()));
        entries.extend(batch.chunks(CHUNK_BYTES).map(|chunk| batch.slice_ref(chunk)));
        entries
    }

    /// Adjusts the batch size, so that a batch takes one to three heartbeat intervals beyond the latency. An
    /// election would begin after ten.
    fn resize(&mut self, elapsed: Duration, heartbeat: Duration) {
        self.latency = self.latency.min(elapsed);
        let transfer_time = elapsed - self.latency;
        if transfer_time <= heartbeat {
            self.batch_bytes = MAX_BATCH_BYTES.min(self.batch_bytes * 2);
        } else if transfer_time > 3 * heartbeat {
            self.batch_bytes = MIN_BATCH_BYTES.max(self.batch_bytes / 2);
        }
    }
}

/// Puts an initial state together from applied entries. The parts are not stored. No snapshot is taken until
/// the state is complete, so a restart applies the same entries again.
#[derive(Default)]
pub(super) struct Assembly {
    /// The length in the header entry, while a state is being received.
    length: Option<u64>,
    bytes: Vec<u8>,
}

impl Assembly {
    /// Consumes the payload of the next entry if it is empty, a header or a chunk. Returns false if the entry
    /// is a command.
    pub(super) fn take_entry(&mut self, data: &[u8]) -> bool {
        // Neither a chunk nor a command's entry is ever empty, so this is a new leader's first entry.
        if data.is_empty() {
            *self = Assembly::default();
        } else if self.has_begun() {
            self.bytes.extend(data);
        } else if let Ok(length) = data.try_into() {
            self.length = Some(u64::from_be_bytes(length));
        } else {
            return false;
        }
        true
    }

    pub(super) fn has_begun(&self) -> bool {
        self.length.is_some()
    }

    /// Takes the state, if it is complete.
    pub(super) fn finish(&mut self) -> Option<Vec<u8>> {
        (self.bytes.len() as u64 >= self.length?).then(|| std::mem::take(self).bytes)
    }
}
