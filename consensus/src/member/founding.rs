//! Gives all founders one initial state, through the log.
//!
//! Founders may be opened with different states, and their snapshots cannot show that: equal states may give different bytes.
//! So the leader of a cluster without a common state proposes its own, every member restores it, and requests wait until then.
//!
//! The state is an entry with its length in eight bytes, which is too short for a command, followed at once by its chunks. A new
//! leader's empty entry voids an incomplete state. That leader then proposes its own.
//!
//! Members send no heartbeats while they write, so the leader proposes one batch of chunks at a time, and sizes the next by how
//! long that took. **It must append nothing else meanwhile**: a command would be taken for a chunk.

use std::time::Duration;

use bytes::Bytes;

/// Small enough that followers on a slow link keep hearing from the leader.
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
    /// The shortest time that a batch has taken, which smaller batches would not save.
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

    /// The next entries. Call it when all earlier ones are applied.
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

    /// Aims at batches that take one to three heartbeat intervals, of the ten after which an election begins.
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

/// Puts an initial state together from applied entries.
#[derive(Default)]
pub(super) struct Assembly {
    /// The length of the state that has begun.
    length: Option<u64>,
    bytes: Vec<u8>,
}

impl Assembly {
    /// Looks at the payload of the next entry. Returns false if it has to be a command.
    pub(super) fn take_entry(&mut self, data: &[u8]) -> bool {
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
