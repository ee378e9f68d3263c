//! Opens a store from a cache: adds the newer records, and repeats the later compactions on the index.

use super::{Coverage, IndexCheck, block};
use crate::{Compaction, Result, Store, compaction::marks, index::Index, open::load::Loader};
use oxetcd_api::LeaseId;
use oxetcd_storage::Buffer;
use std::sync::Arc;

/// An index that is being read from a cache.
#[derive(Default)]
pub struct CachedIndex(Loader);

impl std::fmt::Debug for CachedIndex {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("CachedIndex").finish_non_exhaustive()
    }
}

impl CachedIndex {
    /// Adds the next block. Returns `false` if it is malformed.
    #[must_use]
    pub fn add(&mut self, block: &[u8]) -> bool {
        block::decode(block, |version| self.0.add(version)).is_some()
    }

    /// As [`Store::open`]. Returns `None`, without a call of `leased`, if the cache cannot give the result of
    /// a full scan. The caller must have checked the token.
    ///
    /// # Errors
    /// As [`Store::open`].
    pub fn open(
        mut self,
        coverage: Coverage,
        buffer: Arc<Buffer>,
        leased: &mut dyn FnMut(&[u8], LeaseId),
    ) -> Result<Option<(Store, Option<Compaction>, IndexCheck)>> {
        let finished = marks::read(&buffer, marks::FINISHED)?.unwrap_or(-1);
        let scheduled = marks::read(&buffer, marks::SCHEDULED)?.unwrap_or(-1);
        let is_overtaken = scheduled.max(finished) > coverage.revision;
        if is_overtaken
            || self.0.newest > coverage.revision
            || self.0.versions != coverage.versions
            || !crate::open::load::SANE.contains(&coverage.revision)
        {
            return Ok(None);
        }
        self.0.newest = coverage.revision;
        self.0.bump = coverage.bump;
        let contents = self.0.finish(&buffer)?;
        if finished > coverage.compacted {
            prune(&contents.index, finished);
        }
        let interrupted = (scheduled > finished).then_some(scheduled);
        let check = IndexCheck::new(&contents.index, interrupted);
        // Refuses the cache if the index may list a removed record of the compacted revision: a watch may
        // begin at that revision, and would look for all of its records.
        if !contents.is_complete || check.may_lack_record_of(scheduled) {
            return Ok(None);
        }
        let (store, compaction) = Store::assemble(buffer, contents, leased)?;
        store.shared.drift.lock().names_removed_records = interrupted.is_some();
        Ok(Some((store, compaction, check)))
    }
}

/// Drops the versions that a compaction at `revision` has removed.
fn prune(index: &Index, revision: i64) {
    let mut next = Some(Vec::new());
    while let Some(from) = next {
        let mut keys = Vec::new();
        next = index.histories(&from, i64::MIN, |key, history| {
            keys.extend(history.superseded(revision).next().map(|_| key.to_vec()))
        });
        index.compact(keys.iter().map(Vec::as_slice), revision);
    }
}
