//! Lets a compaction commit although the engine is full.
//!
//! Engines keep a small reserve for batches that delete. That is not enough by itself, so a batch that was
//! refused as full is tried again in three ways:
//!
//! * **With a deletion.** A compaction's first and last commit only set a marker in table `meta`.
//! * **In pieces.** A tree copies every page that it deletes from, which for a whole batch can exceed the
//!   reserve.
//! * **After a defragmentation.** A log-structured engine frees nothing before that, nor does a tree whose
//!   pages all keep some records.
//!
//! Other writes must not use the reserve. A revocation deletes its lease, so it would qualify, and then fill
//! the reserve with the tombstones of its keys. Such a batch explicitly forgoes the reserve.

use bytes::Bytes;
use oxetcd_storage::{
    Batch, Checkpoint, Durability, Engine, Error, Remote, Result, Size, Table, Visit, VisitFound,
    internal::{commit_in_pieces, is_compacted},
};
use std::sync::{
    Arc,
    atomic::{AtomicBool, Ordering::Relaxed},
};

/// A batch with more deletions than this is split before a defragmentation is tried.
const PIECE_RECORDS: usize = 16;
/// A key that table `meta` never has.
const ABSENT: &[u8] = b"dbAbsent";

/// Lets a small batch use the engine's reserve, by a deletion that changes nothing.
pub(crate) fn admit(batch: &mut Batch) -> &Batch {
    batch.delete(Table::Meta, ABSENT)
}

/// Whether `batch` would get the reserve although it adds keys or leases.
fn adds_to_reserve(batch: &Batch) -> bool {
    batch.may_use_reserve() && batch.ops().iter().any(|op| op.value.is_some() && op.table != Table::Meta)
}

/// An engine whose commits are retried when it is full.
pub(crate) struct WithReserve {
    engine: Arc<dyn Engine>,
    /// Whether records were removed since the last defragmentation. Otherwise another would gain nothing.
    has_garbage: AtomicBool,
}

impl WithReserve {
    pub(crate) fn new(engine: Arc<dyn Engine>) -> Self {
        WithReserve { engine, has_garbage: AtomicBool::new(false) }
    }

    pub(crate) fn note_garbage(&self) {
        self.has_garbage.store(true, Relaxed);
    }

    fn commit_whole(&self, batch: &Batch, durability: Durability) -> Result<()> {
        let mut outcome = self.engine.commit(batch, durability);
        if matches!(outcome, Err(Error::Full(_))) && batch.ops().iter().all(|op| op.table == Table::Meta) {
            outcome = self.engine.commit(admit(&mut batch.clone()), durability);
        }
        if matches!(outcome, Err(Error::Full(_))) && self.has_garbage.swap(false, Relaxed) {
            let before_bytes = self.engine.size()?.total_bytes;
            self.engine.defragment()?;
            if self.engine.size()?.total_bytes < before_bytes {
                outcome = self.engine.commit(batch, durability);
            }
        }
        if outcome.is_ok() && batch.ops().iter().any(is_compacted) {
            self.note_garbage();
        }
        outcome
    }
}

impl Engine for WithReserve {
    fn commit(&self, batch: &Batch, durability: Durability) -> Result<()> {
        if adds_to_reserve(batch) {
            return self.commit_whole(batch.clone().forgo_reserve(), durability);
        }
        // A compaction's start marker is durable before its first deletion, as pieces require.
        commit_in_pieces(batch, &|piece| {
            if piece.ops().iter().filter(|op| is_compacted(op)).count() <= PIECE_RECORDS {
                return self.commit_whole(piece, durability);
            }
            self.engine.commit(piece, durability).inspect(|()| self.note_garbage())
        })
    }

    fn sync(&self) -> Result<()> {
        self.engine.sync()
    }

    fn name(&self) -> &'static str {
        self.engine.name()
    }

    fn get(&self, table: Table, key: &[u8]) -> Result<Option<Bytes>> {
        self.engine.get(table, key)
    }

    fn get_many(&self, table: Table, keys: &[&[u8]], visit: &mut VisitFound<'_>) -> Result<()> {
        self.engine.get_many(table, keys, visit)
    }

    fn scan(&self, table: Table, from: &[u8], to: Option<&[u8]>, visit: &mut Visit<'_>) -> Result<()> {
        self.engine.scan(table, from, to, visit)
    }

    fn size(&self) -> Result<Size> {
        self.engine.size()
    }

    fn checkpoint(&self) -> Result<Box<dyn Checkpoint>> {
        self.engine.checkpoint()
    }

    fn remote(&self) -> Option<&dyn Remote> {
        self.engine.remote()
    }
}
