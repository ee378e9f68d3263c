//! The remembered hashes of recent compactions.

use parking_lot::Mutex;

/// Hashes of compactions that are remembered.
const REMEMBERED: usize = 10;

/// A hash with what it was taken over.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct KeyValueHash {
    /// The hash.
    pub hash: u32,
    /// The compacted revision that it was taken at; -1 before the first compaction.
    pub compact_revision: i64,
    /// The last revision that it covers.
    pub revision: i64,
}

/// Hashes of the last compactions, in order of revision.
#[derive(Default)]
pub(crate) struct Hashes(Mutex<Vec<KeyValueHash>>);

impl Hashes {
    pub(crate) fn all(&self) -> Vec<KeyValueHash> {
        self.0.lock().clone()
    }

    pub(crate) fn add(&self, hash: KeyValueHash) {
        let mut hashes = self.0.lock();
        let at = hashes.partition_point(|known| known.revision <= hash.revision);
        hashes.insert(at, hash);
        if hashes.len() > REMEMBERED {
            hashes.remove(0);
        }
    }

    pub(crate) fn find(&self, revision: i64) -> Option<KeyValueHash> {
        self.0.lock().iter().find(|known| known.revision == revision).copied()
    }
}
