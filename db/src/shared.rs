//! The state that the database, its handles and its threads share.

use crate::{
    Error, Result, committed::Committed, deadlines::Deadlines, meta, queue::Queue, reserve::WithReserve,
    wait::Signal, writer::Writer,
};
use oxetcd_lease::{LeaseBook, LeaseConfig};
use oxetcd_mvcc::{Compaction, Progress, Store};
use oxetcd_storage::{Buffer, Engine, Table};
use oxetcd_watch::{History, Hub};
use parking_lot::Mutex;
use std::{sync::Arc, thread, time::Duration};

/// Records that a compaction processes while writes wait.
const COMPACTION_RECORDS: usize = 1000;
/// How long a compaction waits for a reader of an older revision before it tries again.
const COMPACTION_RETRY: Duration = Duration::from_millis(1);

pub(crate) struct Shared {
    pub(crate) committed: Arc<Committed>,
    pub(crate) deadlines: Arc<Deadlines>,
    pub(crate) queue: Queue,
    pub(crate) hub: Arc<Hub>,
    /// Raised when a watcher is behind.
    pub(crate) lagging: Arc<Signal>,
    /// The interrupted compaction, if any; the lock also serialises compactions. It is finished before the next
    /// compaction rather than at open, so that a full disk does not prevent opening.
    pub(crate) compacting: Mutex<Option<Compaction>>,
}

impl Shared {
    pub(crate) fn open(engine: &Arc<dyn Engine>) -> Result<Self> {
        if engine.get(Table::Meta, meta::RESTORING)?.is_some() {
            return Err(Error::IncompleteRestore);
        }
        let with_reserve = Arc::new(WithReserve::new(engine.clone()));
        let buffer = Arc::new(Buffer::new(with_reserve.clone()));
        let open_book = || LeaseBook::open(&buffer, LeaseConfig { min_ttl_s: 1, ..LeaseConfig::default() });
        let mut book = open_book()?;
        let (store, interrupted) = Store::open(buffer.clone(), &mut |key, id| _ = book.attach(id, key))?;
        if store.compacted() > 0 {
            with_reserve.note_garbage();
        }
        let remaining_ms = meta::take_lease_times(&**engine, store.revision())?;
        let committed = Arc::new(Committed::new(store));
        let deadlines = Arc::new(Deadlines::new(committed.clone(), open_book()?, &remaining_ms));
        let lagging = Arc::new(Signal::default());
        let signal = lagging.clone();
        let hub = Hub::new(committed.clone(), move || signal.raise());
        let writer =
            Writer { book, committed: committed.clone(), deadlines: deadlines.clone(), hub: hub.clone() };
        Ok(Shared {
            committed,
            deadlines,
            queue: Queue::new(writer),
            hub,
            lagging,
            compacting: Mutex::new(interrupted),
        })
    }

    pub(crate) fn compact(&self, revision: i64) -> Result<()> {
        let mut interrupted = self.compacting.lock();
        self.committed.check()?;
        interrupted.take().map(|compaction| self.finish(compaction)).transpose()?;
        // Use a commit of its own. In a group, `revision` could be uncommitted, and compacting at it would remove the
        // revision that readers still see.
        self.finish(self.queue.write_alone(|write| Ok(write.store.compact(&write.step(), revision)?))?)
    }

    fn finish(&self, mut compaction: Compaction) -> Result<()> {
        // There are no peers to compare a hash with, and computing it would read the whole store.
        compaction.skip_hash();
        loop {
            let progress;
            (progress, compaction) =
                self.queue.write(move |_| Ok((compaction.run_batch(COMPACTION_RECORDS)?, compaction)))?;
            match progress {
                Progress::More => {}
                Progress::Waiting => thread::sleep(COMPACTION_RETRY),
                Progress::Done => return Ok(()),
            }
        }
    }

    pub(crate) fn revision(&self) -> i64 {
        self.committed.current_revision()
    }
}
