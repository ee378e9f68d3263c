//! The state that the database, its handles and its threads share.

use crate::{
    Error, Result, Retention, access::Access, committed::Committed, compactor::Compactor,
    deadlines::Deadlines, meta, queue::Queue, reserve::WithReserve, wait::Signal, writer::Writer,
};
use oxetcd_lease::{LeaseBook, LeaseConfig};
use oxetcd_mvcc::{Progress, Store};
use oxetcd_storage::{Buffer, Engine, Table};
use oxetcd_watch::{History, Hub};
use std::{sync::Arc, thread, time::Duration};

/// How long a compaction waits for a reader of an older revision before it tries again.
const COMPACTION_RETRY: Duration = Duration::from_millis(1);

pub(crate) struct Shared {
    pub(crate) committed: Arc<Committed>,
    pub(crate) deadlines: Arc<Deadlines>,
    pub(crate) queue: Queue,
    pub(crate) hub: Arc<Hub>,
    /// Raised when a watcher is behind.
    pub(crate) lagging: Arc<Signal>,
    pub(crate) access: Arc<Access>,
}

impl Shared {
    pub(crate) fn open(engine: &Arc<dyn Engine>, retention: Retention) -> Result<Self> {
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
        let access = Arc::new(Access::new(&**engine));
        let is_active = !engine.is_read_only() && !engine.is_backup();
        // Until the database is active, leases keep their full TTL, so that none expires.
        let remaining_ms =
            if is_active { meta::take_lease_times(&**engine, store.revision())? } else { Vec::new() };
        let committed = Arc::new(Committed::new(store));
        let deadlines =
            Arc::new(Deadlines::new(committed.clone(), access.clone(), open_book()?, &remaining_ms));
        if is_active {
            access.activate();
        }
        let lagging = Arc::new(Signal::default());
        let signal = lagging.clone();
        let hub = Hub::new(committed.clone(), move || signal.raise());
        let writer = Writer {
            book,
            compactor: Compactor::new(retention, interrupted),
            access: access.clone(),
            committed: committed.clone(),
            deadlines: deadlines.clone(),
            hub: hub.clone(),
        };
        Ok(Shared { committed, deadlines, queue: Queue::new(writer), hub, lagging, access })
    }

    pub(crate) fn compact(&self, revision: i64) -> Result<()> {
        self.access.check_writable()?;
        // Compactions run in order, so the pending ones finish first.
        self.finish_compactions(self.committed.compacted_revision())?;
        // A commit of its own meets both conditions of `schedule`.
        self.queue.write_alone(|write| write.compactor.schedule(write.store, revision))?;
        self.finish_compactions(revision)
    }

    /// Runs the compactions up to `revision` to their end. Writers may schedule later ones meanwhile.
    fn finish_compactions(&self, revision: i64) -> Result<()> {
        loop {
            match self.queue.write_alone(|write| write.compactor.run_up_to(revision))? {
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
