//! The cached hashes of recent compactions.

use parking_lot::Mutex;

/// Number of cached hashes.
const REMEMBERED: usize = 10;

/// A hash and the revisions that it covers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct KeyValueHash {
    /// The hash.
    pub hash: u32,
    /// The compacted revision that it was taken at; -1 before the first compaction.
    pub compact_revision: i64,
    /// The last revision that it covers.
    pub revision: i64,
}

/// etcd's hash of some records, and the hash that earlier releases of this crate compute for them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct HashPair {
    /// etcd's hash.
    pub etcd: KeyValueHash,
    /// The hash that treats a [bump marker](crate::Store::bump_revision) as a tombstone. It is the same
    /// whether or not the marker was compacted away, and equals etcd's in a store without one.
    pub legacy: u32,
    /// Both hashes as etcd's other code path computes them. They differ only for a revision that deletes the
    /// last key: etcd then counts the records from before the last compaction in `HashKV`, but not while it
    /// compacts that revision.
    pub(crate) alternatives: [u32; 2],
    pub(crate) is_emptied: bool,
}

impl HashPair {
    /// Whether a store with the same records may report `hash`.
    pub fn matches(&self, hash: u32) -> bool {
        self.accepted().contains(&hash)
    }

    /// Whether the store was compacted, and has no key at the hashed revision. etcd's hash then also covers
    /// the records that its running compaction has yet to remove, so it may not match although the data are
    /// the same.
    #[doc(hidden)]
    pub fn is_emptied(&self) -> bool {
        self.is_emptied
    }

    /// The hashes that [match](HashPair::matches), etcd's first.
    #[doc(hidden)]
    pub fn accepted(&self) -> [u32; 4] {
        [self.etcd.hash, self.legacy, self.alternatives[0], self.alternatives[1]]
    }
}

/// Hashes of the last compactions, in order of revision.
#[derive(Default)]
pub(crate) struct Hashes(Mutex<Vec<HashPair>>);

impl Hashes {
    pub(crate) fn all(&self) -> Vec<KeyValueHash> {
        self.0.lock().iter().map(|known| known.etcd).collect()
    }

    pub(crate) fn add(&self, hash: HashPair) {
        let mut hashes = self.0.lock();
        let at = hashes.partition_point(|known| known.etcd.revision <= hash.etcd.revision);
        hashes.insert(at, hash);
        if hashes.len() > REMEMBERED {
            hashes.remove(0);
        }
    }

    pub(crate) fn find(&self, revision: i64) -> Option<HashPair> {
        self.0.lock().iter().find(|known| known.etcd.revision == revision).copied()
    }
}
