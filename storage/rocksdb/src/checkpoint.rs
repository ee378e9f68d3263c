//! A checkpoint: one of RocksDB's snapshots.
//!
//! A snapshot keeps only the records that it sees, but an iterator keeps all files of its time. A scan of a
//! large store takes minutes, in which compactions replace those files. So it takes a new iterator every few
//! megabytes.

use crate::shared::{Shared, full_key};
use oxetcd_storage::{Checkpoint, Result, Table, Visit};
use rocksdb::Snapshot;
use std::{ops::ControlFlow, sync::Arc};

/// Bytes of keys and values that a scan reads with one iterator.
const ITERATOR_BYTES: usize = 8 << 20;

self_cell::self_cell!(
    /// A snapshot together with its database.
    struct Held {
        owner: Arc<Shared>,

        #[not_covariant]
        dependent: Snapshot,
    }
);

pub(crate) struct RocksCheckpoint(Held);

impl RocksCheckpoint {
    /// The present state of the database.
    pub(crate) fn of(shared: &Arc<Shared>) -> Self {
        RocksCheckpoint(Held::new(shared.clone(), |shared| shared.db.snapshot()))
    }
}

impl Checkpoint for RocksCheckpoint {
    fn scan(&self, table: Table, from: &[u8], visit: &mut Visit<'_>) -> Result<()> {
        self.0.with_dependent(|shared, snapshot| {
            let mut next = Some(full_key(table, from));
            while let Some(from) = next.take() {
                let mut options = Shared::range(table, None);
                // Each block is read once, and would only evict those that clients read.
                options.fill_cache(false);
                let mut bytes = 0;
                shared.visit(snapshot.raw_iterator_opt(options), &from, &mut |key, value| {
                    if bytes >= ITERATOR_BYTES {
                        next = Some(full_key(table, key));
                        return ControlFlow::Break(());
                    }
                    bytes += key.len() + value.len();
                    visit(key, value)
                })?;
            }
            Ok(())
        })
    }
}
