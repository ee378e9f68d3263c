//! The size of a set of keys, and the search for the prefix that takes the most space.

use oxetcd_api::{Event, EventKind};
use std::ops::{AddAssign, SubAssign};

/// A size, or a change of it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Size {
    /// The bytes of all records that are not compacted away. A tombstone counts as the length of its key.
    pub bytes: i64,
    /// The live keys.
    pub keys: i64,
}

impl Size {
    pub(crate) fn added_by(event: &Event) -> Size {
        match event.kind {
            EventKind::Put => Size { bytes: event.kv.len() as i64, keys: event.created.into() },
            EventKind::Delete => Size { bytes: event.key.len() as i64, keys: -1 },
        }
    }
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
