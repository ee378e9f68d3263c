//! The exported contract against engines that split large batches or long scans into several transactions.

use bytes::Bytes;
use oxetcd_storage::{
    Batch, Checkpoint, Durability, Engine, Memory, Result, Size, Table, Visit,
    contract::{self, Subject},
};
use std::{
    ops::ControlFlow::Break,
    path::Path,
    sync::atomic::{AtomicUsize, Ordering::SeqCst},
    thread,
};

/// The most records in one transaction.
#[derive(Clone, Copy)]
struct Limits {
    commit: usize,
    scan: usize,
}

impl Subject for Limits {
    type Engine = Splitting;

    fn open(&self, _: &Path) -> Result<Splitting> {
        Ok(Splitting { tables: Memory::new(), limits: *self, gets: AtomicUsize::new(0) })
    }
}

struct Splitting {
    tables: Memory,
    limits: Limits,
    gets: AtomicUsize,
}

impl Engine for Splitting {
    fn name(&self) -> &'static str {
        "splitting"
    }

    fn get(&self, table: Table, key: &[u8]) -> Result<Option<Bytes>> {
        self.gets.fetch_add(1, SeqCst);
        self.tables.get(table, key)
    }

    fn scan(&self, table: Table, from: &[u8], to: Option<&[u8]>, visit: &mut Visit<'_>) -> Result<()> {
        let mut seen = 0;
        let mut rest = None;
        self.tables.scan(table, from, to, &mut |key, value| {
            seen += 1;
            if seen <= self.limits.scan {
                return visit(key, value);
            }
            rest = Some(key.to_vec());
            Break(())
        })?;
        rest.map_or(Ok(()), |rest| self.scan(table, &rest, to, visit))
    }

    fn commit(&self, batch: &Batch, durability: Durability) -> Result<()> {
        for (at, part) in batch.ops().chunks(self.limits.commit).enumerate() {
            // The reader gets its turn between two parts, however busy the machine is.
            let enough = self.gets.load(SeqCst) + 8;
            while at > 0 && self.gets.load(SeqCst) < enough {
                thread::yield_now();
            }
            self.tables.commit(&part.iter().cloned().collect(), durability)?;
        }
        Ok(())
    }

    fn size(&self) -> Result<Size> {
        self.tables.size()
    }

    fn checkpoint(&self) -> Result<Box<dyn Checkpoint>> {
        self.tables.checkpoint()
    }
}

#[test]
#[should_panic = "a reader saw part of a batch"]
fn suite_catches_split_batches() {
    contract::batches_are_seen_whole(&Limits { commit: 32_768, scan: usize::MAX });
}

#[test]
#[should_panic = "saw part of a later batch"]
fn suite_catches_scans_of_several_views() {
    contract::batches_are_seen_whole(&Limits { commit: usize::MAX, scan: 32_768 });
}
