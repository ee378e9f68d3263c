//! Writes a segment of the cache, concurrently with requests.

use super::{Coverage, block::Block};
use crate::{
    Error, Result, Store,
    compaction::marks,
    index::version_log::Entry,
    open::load::Version,
    record::{self, fetch},
};
use oxetcd_api::LeaseId;
use oxetcd_hooks::{CodePath, Limit};
use oxetcd_storage::Durability;

/// A block ends when it has reached this size.
const BLOCK_BYTES: usize = 256 << 10;

impl Store {
    /// Counts the versions in the index, tombstones included.
    #[doc(hidden)]
    pub fn indexed_versions(&self) -> u64 {
        self.shared.index.versions()
    }

    /// Adds up the lengths of the records that the index lists, without reading them. A copy of the store has
    /// at least as many bytes.
    #[doc(hidden)]
    pub fn indexed_bytes(&self) -> u64 {
        let mut bytes = 0;
        self.shared.index.all_histories(|_, history| {
            bytes += history.after(0).map(|(_, entry)| u64::from(entry.record.len())).sum::<u64>();
        });
        bytes
    }

    /// Passes the blocks of the segment that follows `previous`, or of a first one, to `emit`. Returns `None`
    /// if a compaction forbids that segment; blocks that were emitted are void then.
    ///
    /// `lease_of` returns a key's current lease, which saves reading its record. The lease may stem from a
    /// write after the segment's revision. That is harmless: [`Store::commit_cache_token`] makes the write
    /// durable, and its record then supersedes the cached version.
    ///
    /// # Errors
    /// The errors of `emit` and of the engine.
    #[doc(hidden)]
    pub fn write_cache_segment<E: From<Error>>(
        &self,
        previous: Option<Coverage>,
        lease_of: &dyn Fn(&[u8]) -> Option<LeaseId>,
        emit: &mut dyn FnMut(&[u8]) -> Result<(), E>,
    ) -> Result<Option<Coverage>, E> {
        let finished = marks::read(self.buffer(), marks::FINISHED)?.unwrap_or(-1);
        let drift = *self.shared.drift.lock();
        let is_allowed = match previous {
            Some(previous) => drift.pruned_to <= previous.revision,
            None => {
                drift.pruned_to <= finished && !drift.names_removed_records && !drift.has_stray_tombstones
            }
        };
        if !is_allowed {
            return Ok(None);
        }
        let previous =
            previous.unwrap_or(Coverage { revision: 0, compacted: finished, bump: None, versions: 0 });
        let mut coverage = Coverage { revision: self.revision(), bump: self.bump_revision(), ..previous };
        let mut block = Block::default();
        let mut next = Some(Vec::new());
        while let Some(from) = next {
            // Copies the versions out, because `lease_of` and `emit` must not be called under the index's
            // lock.
            let mut changed = Vec::new();
            next = self.shared.index.histories(&from, previous.revision, |key, history| {
                let versions: Vec<_> = history
                    .after(previous.revision)
                    .take_while(|(_, entry)| entry.main <= coverage.revision)
                    .collect();
                if !versions.is_empty() {
                    changed.push((key.to_vec(), versions));
                }
            });
            for (key, versions) in &changed {
                coverage.versions += versions.len() as u64;
                for (at, &(created, entry)) in versions.iter().enumerate() {
                    let is_attached = at + 1 == versions.len() && entry.record.leased();
                    let lease = if is_attached {
                        lease_of(key).map_or_else(|| self.recorded_lease(&entry), Ok)?
                    } else {
                        0
                    };
                    block.push(&Version { key, created, entry, lease });
                    if block.bytes.len() >= Limit::CacheBlockBytes.cap(BLOCK_BYTES) {
                        CodePath::CacheBlockFull.taken();
                        emit(&std::mem::take(&mut block).bytes)?;
                    }
                }
            }
        }
        emit(&block.bytes)?;
        let has_compaction_begun = self.shared.drift.lock().pruned_to != drift.pruned_to;
        Ok((!has_compaction_begun).then_some(coverage))
    }

    fn recorded_lease(&self, entry: &Entry) -> Result<LeaseId> {
        fetch::one(self.buffer(), entry.revision(), |record| Ok(record::fields(record)?.lease))
    }

    /// Makes the records that a cache covers durable, and then stores the cache's token in the engine.
    /// Returns `false` if the engine keeps no token, or if the bump marker has changed since `coverage` was
    /// taken.
    ///
    /// # Errors
    /// [`Error::Storage`].
    #[doc(hidden)]
    pub fn commit_cache_token(&self, coverage: Coverage, token: u128) -> Result<bool> {
        let Some(engine) = self.buffer().engine().resumable() else { return Ok(false) };
        self.buffer().commit(Durability::Buffered)?;
        let _token = self.shared.drift.lock();
        if coverage.bump != self.bump_revision() {
            return Ok(false);
        }
        engine.set_token(Some(token))?;
        Ok(true)
    }
}
