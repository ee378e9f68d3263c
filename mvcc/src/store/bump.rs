//! The bump marker: the empty record that a restore with `--bump-revision` writes to raise the revision.
//!
//! etcd indexes it as a put of the empty key, which no request can name. So the newest marker survives every
//! compaction and counts in every hash. Here it stays out of the index, and the store remembers its revision.

use super::shared::Shared;
use crate::{Result, Store};
use bytes::Bytes;
use oxetcd_api::Revision;
use oxetcd_storage::{Step, Table};

/// Whether a record of the key table is a bump marker. All others hold at least a key.
pub(crate) fn is_marker(record: &[u8]) -> bool {
    record.is_empty()
}

impl Shared {
    pub(crate) fn bump_revision(&self) -> Option<i64> {
        self.bump.get().copied()
    }
}

impl Store {
    /// The revision of the marker that the last restore with `--bump-revision` left, if the store holds one.
    pub fn bump_revision(&self) -> Option<i64> {
        self.shared.bump_revision()
    }

    /// Rewrites a bump marker that an earlier release of this crate compacted away, so that hashes equal
    /// etcd's again. Returns `false` and changes nothing if the store has a marker, or if `revision` is in
    /// use or not compacted.
    ///
    /// # Errors
    /// [`Error::Storage`](crate::Error::Storage).
    #[doc(hidden)]
    pub fn restore_bump_marker(&self, step: &Step<'_>, revision: i64) -> Result<bool> {
        let rev_key = Revision::new(revision, 0).to_bytes();
        let restores = (1..=self.compacted()).contains(&revision)
            && step.buffer().get(Table::Key, &rev_key)?.is_none()
            && self.shared.bump.set(revision).is_ok();
        if restores {
            // Invalidates the index cache: a start from the cache reads only newer records, and would miss
            // the marker.
            if let Some(engine) = step.buffer().engine().resumable() {
                let _token = self.shared.drift.lock();
                engine.set_token(None)?;
            }
            step.put(Table::Key, Bytes::copy_from_slice(&rev_key), Bytes::new());
        }
        Ok(restores)
    }
}
