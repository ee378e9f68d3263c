//! Compares an index that was loaded from a cache with the stored records, which the start did not read.
//!
//! Both sides add up a hash of each version. So the records can come in the file's order, and the index is
//! free to change meanwhile.

use crate::{
    Error, Result,
    index::{Index, version_log::Entry},
    open::load::{Parsed, parse},
};
use oxetcd_api::Revision;
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};

/// A comparison of the index with the records, both as of the store's opening.
#[derive(Debug)]
pub struct IndexCheck {
    indexed: Sum,
    stored: Sum,
    /// The versions that an interrupted compaction may have removed, in order. They count on neither side.
    superseded: Vec<Revision>,
}

#[derive(Debug, Default, PartialEq, Eq)]
struct Sum {
    versions: u64,
    hashes: u64,
}

impl Sum {
    fn add(&mut self, key_crc: u32, entry: &Entry) {
        let fields = (key_crc, entry.main, entry.sub, entry.record.len(), entry.record.leased());
        self.hashes = self.hashes.wrapping_add(BuildHasherDefault::<DefaultHasher>::new().hash_one(fields));
        self.versions += 1;
    }
}

impl IndexCheck {
    pub(super) fn new(index: &Index, interrupted: Option<i64>) -> Self {
        let mut indexed = Sum::default();
        let mut superseded = Vec::new();
        index.all_histories(|key, history| {
            let before = superseded.len();
            if let Some(revision) = interrupted {
                superseded.extend(history.superseded(revision).map(Entry::revision));
            }
            let key_crc = crc32c::crc32c_append(crc32c::crc32c(key.prefix), key.suffix);
            for (_, entry) in history.after(0).skip(superseded.len() - before) {
                indexed.add(key_crc, &entry);
            }
        });
        superseded.sort_unstable();
        IndexCheck { indexed, stored: Sum::default(), superseded }
    }

    /// Whether the interrupted compaction at `revision` removes a record of that very revision.
    pub(super) fn may_lack_record_of(&self, revision: i64) -> bool {
        self.superseded.last().is_some_and(|newest| newest.main == revision)
    }

    /// Counts a record of the key table.
    ///
    /// # Errors
    /// [`Error::Corrupt`] if it is invalid.
    pub fn add(&mut self, rev_key: &[u8], record: &[u8]) -> Result<()> {
        // Ignores keys below revision 1, as a start without the cache does.
        if rev_key >= &Revision::new(1, 0).to_bytes()[..]
            && let Parsed::Version(version) = parse(rev_key, record, record.len())?
            && self.superseded.binary_search(&version.entry.revision()).is_err()
        {
            self.stored.add(crc32c::crc32c(version.key), &version.entry);
        }
        Ok(())
    }

    /// Compares the two sums. Call it after the last record has been added.
    ///
    /// # Errors
    /// [`Error::Corrupt`] if the records are not those of the index.
    pub fn finish(self) -> Result<()> {
        if self.indexed == self.stored {
            return Ok(());
        }
        Err(Error::Corrupt(format!(
            "its records differ from those that the index cache lists ({} stored, {} listed), so they have changed on disk",
            self.stored.versions, self.indexed.versions
        )))
    }
}
