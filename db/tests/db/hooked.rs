//! An engine whose commits a test can hold up or fail.

use oxetcd_db::{Bytes, Engine, Memory};
use oxetcd_storage::{Batch, Checkpoint, Durability, Size, Table, Visit, internal::is_compacted};
use parking_lot::Mutex;
use std::sync::{
    atomic::{AtomicBool, AtomicUsize, Ordering::Relaxed},
    mpsc,
};

type Stored<T> = oxetcd_storage::Result<T>;
type Hook = Box<dyn FnMut() -> Stored<()> + Send>;

/// An engine that calls a hook before each commit, counts the scans of the key table, and measures or fails
/// lookups.
#[derive(Default)]
pub(crate) struct Hooked(Memory, pub(crate) Mutex<Option<Hook>>, AtomicUsize, pub(crate) Lookups);

#[derive(Default)]
pub(crate) struct Lookups {
    /// The size of all values that were looked up.
    pub(crate) bytes: AtomicUsize,
    pub(crate) are_failing: AtomicBool,
}

impl Hooked {
    pub(crate) fn key_scans(&self) -> usize {
        self.2.load(Relaxed)
    }

    /// Makes each later commit block until the test sends its outcome. Dropping the sender fails the commit.
    pub(crate) fn gate(&self) -> mpsc::Receiver<mpsc::Sender<Stored<()>>> {
        let (arrivals, gate) = mpsc::channel();
        *self.1.lock() = Some(Box::new(move || {
            let (commit, outcome) = mpsc::channel();
            _ = arrivals.send(commit);
            outcome.recv().map_err(|_| full())?
        }));
        gate
    }
}

impl Engine for Hooked {
    fn name(&self) -> &'static str {
        "hooked"
    }

    fn get(&self, table: Table, key: &[u8]) -> Stored<Option<Bytes>> {
        if self.3.are_failing.load(Relaxed) {
            return Err(std::io::Error::other("injected").into());
        }
        let value = self.0.get(table, key)?;
        self.3.bytes.fetch_add(value.as_ref().map_or(0, Bytes::len), Relaxed);
        Ok(value)
    }

    fn scan(&self, table: Table, from: &[u8], to: Option<&[u8]>, visit: &mut Visit<'_>) -> Stored<()> {
        self.2.fetch_add(usize::from(table == Table::Key), Relaxed);
        self.0.scan(table, from, to, visit)
    }

    fn commit(&self, batch: &Batch, durability: Durability) -> Stored<()> {
        assert_eq!(durability, Durability::Synced);
        let puts_keys = batch.ops().iter().any(|op| op.table == Table::Key && op.value.is_some());
        assert!(!(puts_keys && batch.ops().iter().any(is_compacted)), "puts would get the reserve");
        self.1.lock().as_mut().map_or(Ok(()), |hook| hook())?;
        self.0.commit(batch, durability)
    }

    fn size(&self) -> Stored<Size> {
        self.0.size()
    }

    fn checkpoint(&self) -> Stored<Box<dyn Checkpoint>> {
        self.0.checkpoint()
    }
}

pub(crate) fn full() -> oxetcd_storage::Error {
    oxetcd_storage::Error::Full("injected".into())
}
