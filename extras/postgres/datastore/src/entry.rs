//! Entries, their encoding in a batch, and the running hash. Both are part of the stored format.
//!
//! An entry is one byte for its kind, four for its length (big-endian), and its data.

use crate::{Batch, Position};
use bytes::{Buf, BufMut, Bytes};

const HEADER_BYTES: usize = 5;
const DATA: u8 = 0;
const CHANGE: u8 = 1;

/// One entry of the log. The protocol does not read its bytes, which must be fewer than 4 GiB.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Entry {
    /// A request for the state machine; empty in a leader's first entry.
    Data(Bytes),
    /// A membership change.
    Change(Bytes),
}

/// Bytes that are not a valid batch or message.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the encoding is invalid or does not match its checksum")]
pub struct Malformed;

impl Entry {
    fn parts(&self) -> (u8, &Bytes) {
        match self {
            Entry::Data(data) => (DATA, data),
            Entry::Change(data) => (CHANGE, data),
        }
    }

    pub(crate) fn encoded_len(&self) -> usize {
        HEADER_BYTES + self.parts().1.len()
    }

    /// The length and checksum of the data, which rarely match those of another entry.
    pub(crate) fn fingerprint(&self) -> (usize, u32) {
        let data = self.parts().1;
        (data.len(), crc32c::crc32c(data))
    }
}

pub(crate) fn encode(entries: &[Entry]) -> Bytes {
    let mut out = Vec::with_capacity(entries.iter().map(Entry::encoded_len).sum());
    for (kind, data) in entries.iter().map(Entry::parts) {
        out.put_u8(kind);
        out.put_u32(data.len() as u32);
        out.put_slice(data);
    }
    out.into()
}

pub(crate) fn decode(mut data: Bytes) -> Result<Vec<Entry>, Malformed> {
    let mut entries = Vec::new();
    while let Ok(kind) = data.try_get_u8() {
        let len = data.try_get_u32().map_err(|_| Malformed)? as usize;
        let body = (len <= data.len()).then(|| data.split_to(len)).ok_or(Malformed)?;
        entries.push(match kind {
            DATA => Entry::Data(body),
            CHANGE => Entry::Change(body),
            _ => return Err(Malformed),
        });
    }
    Ok(entries)
}

impl Batch {
    /// The batch of `entries` that follows `previous`.
    pub fn new(term: u64, previous: Position, entries: &[Entry]) -> Batch {
        let data = encode(entries);
        Batch { term, previous, last: advance(previous, term, entries.len(), &data), data }
    }

    /// Decodes the entries, and checks them against the positions.
    ///
    /// # Errors
    /// When the batch is damaged.
    pub fn entries(&self) -> Result<Vec<Entry>, Malformed> {
        let entries = decode(self.data.clone())?;
        let last = advance(self.previous, self.term, entries.len(), &self.data);
        if last == self.last { Ok(entries) } else { Err(Malformed) }
    }
}

/// The position after a batch. The hash detects accidents, not forgery.
fn advance(previous: Position, term: u64, count: usize, data: &[u8]) -> Position {
    if count == 0 {
        return previous;
    }
    let index = previous.index.wrapping_add(count as u64);
    let content = (data.len() as u64) << 32 | u64::from(crc32c::crc32c(data));
    Position {
        index,
        hash: [index, term, content].into_iter().fold(previous.hash, |hash, word| mix(hash ^ word)),
    }
}

/// One step of SplitMix64.
pub(crate) fn mix(state: u64) -> u64 {
    let word = state.wrapping_add(0x9e37_79b9_7f4a_7c15);
    let word = (word ^ (word >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    let word = (word ^ (word >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    word ^ (word >> 31)
}
