//! The state that the database, its handles and its thread share, and the one path of all writes.

use crate::{Error, Result, committed::Committed, error::MAX_REQUEST_BYTES};
use futures::channel::mpsc::Sender;
use oxetcd_api::{
    EventBatch, LeaseId,
    etcdserverpb::{TxnRequest, TxnResponse},
};
use oxetcd_concurrency::Renewal;
use oxetcd_lease::{LeaseBook, LeaseConfig};
use oxetcd_mvcc::{Compaction, LeaseBinding, Progress, Ranges, Store, check};
use oxetcd_storage::{Buffer, Durability, Engine, Step};
use oxetcd_watch::Hub;
use parking_lot::Mutex;
use prost::Message;
use std::{
    sync::{Arc, mpsc::SyncSender},
    thread,
    time::{Duration, Instant},
};

/// Records that a compaction processes while writes wait.
const COMPACTION_RECORDS: usize = 1000;
/// How long a compaction waits for a reader of an older revision before it tries again.
const COMPACTION_RETRY: Duration = Duration::from_millis(1);

pub(crate) struct Shared {
    pub(crate) committed: Arc<Committed>,
    pub(crate) hub: Arc<Hub>,
    /// Its lock is the writer's.
    pub(crate) book: Mutex<LeaseBook>,
    /// The leases that the worker renews, each for as long as its receiver exists.
    pub(crate) sessions: Mutex<Vec<(LeaseId, Sender<Renewal>)>>,
    /// Compactions run in order. One that was interrupted goes before the next, so that a full disk does not prevent opening.
    compacting: Mutex<Option<Compaction>>,
    worker: SyncSender<()>,
    opened: Instant,
}

/// One write in progress.
pub(crate) struct Write<'a> {
    pub(crate) store: &'a Store,
    pub(crate) book: &'a mut LeaseBook,
    pub(crate) events: Vec<EventBatch>,
}

impl<'a> Write<'a> {
    pub(crate) fn step(&self) -> Step<'a> {
        self.store.buffer().begin()
    }
}

impl Shared {
    pub(crate) fn open(engine: Arc<dyn Engine>, worker: SyncSender<()>) -> Result<Self> {
        let buffer = Arc::new(Buffer::new(engine));
        let mut book = LeaseBook::open(&buffer, LeaseConfig { min_ttl_s: 1, ..LeaseConfig::default() })?;
        let (store, interrupted) = Store::open(buffer, &mut |key, id| _ = book.attach(id, key))?;
        let (committed, waker) = (Arc::new(Committed::new(store)), worker.clone());
        book.promote(0, 0);
        Ok(Shared {
            hub: Hub::new(committed.clone(), move || _ = waker.try_send(())),
            committed,
            book: Mutex::new(book),
            sessions: Mutex::default(),
            compacting: Mutex::new(interrupted),
            worker,
            opened: Instant::now(),
        })
    }

    pub(crate) fn now_ms(&self) -> u64 {
        u64::try_from(self.opened.elapsed().as_millis()).unwrap_or(u64::MAX)
    }

    pub(crate) fn wake_worker(&self) {
        // A full channel holds a wake-up already.
        _ = self.worker.try_send(());
    }

    /// Runs `change`, commits it, and only then shows it to readers and watchers.
    pub(crate) fn write<T>(&self, change: impl FnOnce(&mut Write<'_>) -> Result<T>) -> Result<T> {
        let mut book = self.book.lock();
        self.committed.with(|store| {
            let mut write = Write { store, book: &mut book, events: Vec::new() };
            let outcome = change(&mut write)?;
            store.buffer().commit(Durability::Synced)?;
            self.committed.advance(store);
            self.hub.publish(write.events);
            Ok(outcome)
        })
    }

    pub(crate) fn txn(&self, request: &TxnRequest) -> Result<TxnResponse> {
        check::txn(request, usize::MAX)?;
        if request.encoded_len() > MAX_REQUEST_BYTES {
            return Err(Error::TooLarge(request.encoded_len()));
        }
        self.write(|write| {
            let (response, events) =
                write.store.apply_txn(&write.step(), request, &mut Bindings(write.book), Ranges::Execute)?;
            write.events.extend(events);
            Ok(response)
        })
    }

    pub(crate) fn compact(&self, revision: i64) -> Result<()> {
        let mut interrupted = self.compacting.lock();
        interrupted.take().map(|compaction| self.finish(compaction)).transpose()?;
        self.finish(self.write(|write| Ok(write.store.compact(&write.step(), revision)?))?)
    }

    fn finish(&self, mut compaction: Compaction) -> Result<()> {
        loop {
            match self.write(|_| Ok(compaction.run_batch(COMPACTION_RECORDS)?))? {
                Progress::More => {}
                Progress::Waiting => thread::sleep(COMPACTION_RETRY),
                Progress::Done => return Ok(()),
            }
        }
    }
}

/// Keeps the book's attachments equal to the store's.
pub(crate) struct Bindings<'a>(pub(crate) &'a mut LeaseBook);

impl LeaseBinding for Bindings<'_> {
    fn exists(&self, id: LeaseId) -> bool {
        self.0.contains(id)
    }

    fn lease_of(&self, key: &[u8]) -> Option<LeaseId> {
        Some(self.0.lease_of(key).unwrap_or(0))
    }

    fn attach(&mut self, id: LeaseId, key: &[u8]) {
        // The store has checked that the lease exists.
        _ = self.0.attach(id, key);
    }

    fn detach(&mut self, _: LeaseId, key: &[u8]) {
        self.0.detach(key);
    }
}
