//! An engine that keeps its contract and no more: a power cut may take any commits after the last synced one.

use bytes::{Buf, BufMut, Bytes};
use oxetcd_sim::Random;
use oxetcd_storage::{Batch, Buffer, Checkpoint, Durability, Engine, Memory, Result, Size, Table, Visit};
use parking_lot::Mutex;
use std::ops::ControlFlow;

#[derive(Default)]
pub(crate) struct Lossy {
    live: Memory,
    commits: Mutex<Vec<(Batch, Durability)>>,
}

impl Lossy {
    /// The engine as the next process finds it after a crash.
    pub(crate) fn after_crash(&self, power_cut: bool, random: &mut Random) -> Result<Lossy> {
        let commits = self.commits.lock();
        let synced = commits.iter().rposition(|(_, how)| *how == Durability::Synced).map_or(0, |at| at + 1);
        let kept = if power_cut {
            random.between(synced as u64, commits.len() as u64) as usize
        } else {
            commits.len()
        };
        let engine = Lossy::default();
        commits[..kept].iter().try_for_each(|(batch, how)| engine.commit(batch, *how))?;
        Ok(engine)
    }

    pub(crate) fn is_synced(&self) -> bool {
        self.commits.lock().last().is_none_or(|(_, how)| *how == Durability::Synced)
    }

    /// Makes the last sync a lie.
    pub(crate) fn forget_sync(&self) {
        if let Some((_, how)) = self.commits.lock().last_mut() {
            *how = Durability::Buffered;
        }
    }

    /// The engine of an [`export`].
    pub(crate) fn import(mut data: Bytes) -> Result<Lossy> {
        let engine = Lossy::default();
        let mut batch = Batch::new();
        while !data.is_empty() {
            let [table, key, value] = [(); 3].map(|()| data.get_u32() as usize);
            batch.put(Table::ALL[table], data.split_to(key), data.split_to(value));
        }
        engine.commit(&batch, Durability::Synced)?;
        Ok(engine)
    }
}

/// All records of these tables.
pub(crate) fn export(buffer: &Buffer, wanted: impl Fn(Table) -> bool) -> Result<Bytes> {
    let mut data = Vec::new();
    for (at, table) in Table::ALL.into_iter().enumerate().filter(|(_, table)| wanted(*table)) {
        buffer.scan(table, &[], None, &mut |key, value| {
            for number in [at, key.len(), value.len()] {
                data.put_u32(number as u32);
            }
            data.put_slice(key);
            data.put_slice(value);
            ControlFlow::Continue(())
        })?;
    }
    Ok(data.into())
}

impl Engine for Lossy {
    fn name(&self) -> &'static str {
        "lossy"
    }

    fn get(&self, table: Table, key: &[u8]) -> Result<Option<Bytes>> {
        self.live.get(table, key)
    }

    fn scan(&self, table: Table, from: &[u8], to: Option<&[u8]>, visit: &mut Visit<'_>) -> Result<()> {
        self.live.scan(table, from, to, visit)
    }

    fn commit(&self, batch: &Batch, durability: Durability) -> Result<()> {
        if batch.is_empty() {
            return Ok(());
        }
        self.commits.lock().push((batch.clone(), durability));
        self.live.commit(batch, durability)
    }

    fn size(&self) -> Result<Size> {
        self.live.size()
    }

    fn checkpoint(&self) -> Result<Box<dyn Checkpoint>> {
        self.live.checkpoint()
    }
}
