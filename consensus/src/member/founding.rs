//! Gives all founders one initial state, through the log.
//!
//! Founders may be opened with different states, and their snapshots cannot show that: equal states may give different bytes.
//! So the leader of a cluster without a common state proposes its own, every member restores it, and requests wait until then.
//!
//! The state is an entry with its length in eight bytes, which is too short for a command, followed at once by its chunks. A new
//! leader's empty entry voids an incomplete state. That leader then proposes its own.

use bytes::Bytes;

/// Small enough that followers on a slow link keep hearing from the leader.
const CHUNK_BYTES: usize = 256 << 10;

/// The entries for a state's snapshot. They must be proposed as one batch.
pub(super) fn entries(state: &Bytes) -> Vec<Bytes> {
    let length = (state.len() as u64).to_be_bytes();
    let chunks = state.chunks(CHUNK_BYTES).map(|chunk| state.slice_ref(chunk));
    [Bytes::copy_from_slice(&length)].into_iter().chain(chunks).collect()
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
