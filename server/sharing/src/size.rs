//! The size of a set of keys, and the search for the prefix that takes the most space.
//!
//! A size must bound what the keys take of the quota, however small their records are. So each record counts
//! with [`OVERHEAD_BYTES`]. No limit refuses a deletion, which writes a tombstone, so a key pays for its
//! tombstone when it is created.

use oxetcd_api::{Event, EventKind};
use std::ops::{AddAssign, SubAssign};

/// What an engine stores beside each record: the revision, the entry in its page, and a share of the pages above.
pub const OVERHEAD_BYTES: u64 = 48;

/// A size, or a change of it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Size {
    /// The bytes of all records and tombstones that are not compacted away, and of the live keys' future
    /// tombstones.
    pub bytes: i64,
    /// The live keys.
    pub keys: i64,
}

/// What determines the size of a put.
#[derive(Clone, Copy, Debug)]
pub struct PutShape {
    /// The length of the key.
    pub key_bytes: usize,
    /// The length of the value.
    pub value_bytes: usize,
    /// Whether the put creates the key.
    pub is_new: bool,
    /// Whether the key will have a lease.
    pub has_lease: bool,
}

impl Size {
    /// The size of a key whose stored records and tombstones take `stored_bytes`, with their overhead.
    pub fn of_key(key_bytes: usize, stored_bytes: u64, is_live: bool) -> Size {
        let tombstone_bytes = if is_live { key_bytes as u64 + OVERHEAD_BYTES } else { 0 };
        Size { bytes: (stored_bytes + tombstone_bytes) as i64, keys: is_live.into() }
    }

    /// The most that a put adds at `revision`. The bound is tight, so that a client can tell beforehand whether
    /// a series of puts fits.
    pub fn of_put(put: PutShape, revision: i64) -> Size {
        let revision = revision.unsigned_abs();
        let version = if put.is_new { 1 } else { revision };
        let lease = if put.has_lease { u64::MAX } else { 0 };
        let key_bytes = put.key_bytes as u64;
        let value_bytes = put.value_bytes as u64;
        let fields = [key_bytes, revision, revision, version, value_bytes, lease].map(field_bytes);
        let record_bytes = key_bytes + value_bytes + fields.iter().sum::<u64>();
        Size::of_key(put.key_bytes, record_bytes + OVERHEAD_BYTES, put.is_new)
    }

    pub(crate) fn added_by(event: &Event) -> Size {
        match event.kind {
            EventKind::Put => {
                Size::of_key(event.key.len(), event.kv.len() as u64 + OVERHEAD_BYTES, event.created)
            }
            EventKind::Delete => Size { bytes: 0, keys: -1 },
        }
    }
}

/// The bytes of a protobuf tag, and of the number or length that follows it. A field of zero is not stored.
fn field_bytes(number: u64) -> u64 {
    number.checked_ilog2().map_or(0, |highest_bit| 2 + u64::from(highest_bit) / 7)
}

impl AddAssign for Size {
    fn add_assign(&mut self, other: Size) {
        self.bytes += other.bytes;
        self.keys += other.keys;
    }
}

impl SubAssign for Size {
    fn sub_assign(&mut self, other: Size) {
        self.bytes -= other.bytes;
        self.keys -= other.keys;
    }
}

/// The most `/`-separated segments of a prefix that [`LargestPrefix`] considers.
const DEPTHS: usize = 4;

/// Finds the prefix to blame for a full store, in one pass over the keys and in constant memory.
#[derive(Default)]
pub struct LargestPrefix {
    /// For each depth, the prefix of the latest key and its bytes so far.
    current: [(Vec<u8>, u64); DEPTHS],
    /// For each depth, the prefix with the most bytes.
    largest: [(Vec<u8>, u64); DEPTHS],
}

impl LargestPrefix {
    /// Counts a key. Keys must come in ascending order.
    pub fn add(&mut self, key: &[u8], bytes: u64) {
        let mut ends = (1..key.len()).filter(|at| key[*at] == b'/').map(|at| at + 1);
        // A key without a separator is its own prefix.
        let first_end = ends.next().unwrap_or(key.len());
        for (depth, end) in std::iter::once(first_end).chain(ends).take(DEPTHS).enumerate() {
            let current = &mut self.current[depth];
            if current.0 != key[..end] {
                *current = (key[..end].to_vec(), 0);
            }
            current.1 += bytes;
            if current.1 > self.largest[depth].1 {
                self.largest[depth].clone_from(current);
            }
        }
    }

    /// The longest prefix that has nine tenths of the bytes of the largest top-level prefix, and its bytes.
    pub fn finish(self) -> (Vec<u8>, u64) {
        let least_bytes = self.largest[0].1 - self.largest[0].1 / 10;
        self.largest.into_iter().rfind(|(_, bytes)| *bytes >= least_bytes).unwrap_or_default()
    }
}
