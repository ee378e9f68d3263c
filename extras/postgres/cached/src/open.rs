//! Loads a member's state from the database at startup.
//!
//! The member first registers as a reader. From then on, the leader deletes neither records nor log entries
//! until this member reports that it has passed them. So what it loads stays valid for as long as loading
//! takes.

use crate::{
    Error, Options, RecordStore, Stored,
    audit::Audit,
    format::{self, APPLIED_INDEX, FINISHED_COMPACTION, SCHEDULED_COMPACTION},
    local::Local,
    shared::Shared,
    usage::Usage,
};
use oxetcd_api::Revision;
use oxetcd_datastore::{Registration, Severity, StoreError};
use oxetcd_storage::{Batch, Durability, Engine, Memory, Table};
use std::{
    sync::Arc,
    time::{Duration, Instant},
};

/// How long each call is repeated while the database is unreachable.
const RETRY_TIMEOUT: Duration = Duration::from_secs(10);

pub(crate) fn load(store: Arc<dyn RecordStore>, options: Options) -> Result<(Shared, Audit), Error> {
    let session = Registration::new_session(fastrand::u64(..));
    let pause = options.retry_interval();
    if !retry(pause, || store.register(options.reader, session))? {
        return Err(Error::Restoring);
    }
    let local = retry(pause, || store.load()).map_err(Error::from).and_then(|stored| local(stored, &options));
    let local = local.inspect_err(|_| drop(store.unregister(options.reader, session)))?;
    let audit = retry(pause, || Audit::new(&*store, local.flushed))?;
    let (holds, control, changed) = Default::default();
    let shared = Shared {
        store,
        options,
        session,
        local: local.into(),
        backlog_bytes: 0.into(),
        holds,
        control,
        changed,
    };
    // A successful heartbeat is a commit, and so proves that the state loaded above is durable.
    let status = retry(pause, || shared.store.heartbeat(shared.reader(1)))?;
    shared.accept(&status)?;
    Ok((shared, audit))
}

/// Repeats `call` for a while after transient errors.
pub(crate) fn retry<T>(pause: Duration, call: impl Fn() -> Result<T, StoreError>) -> Result<T, StoreError> {
    let began = Instant::now();
    loop {
        match call() {
            Err(error) if error.severity == Severity::Transient && began.elapsed() < RETRY_TIMEOUT => {
                std::thread::sleep(pause);
            }
            result => return result,
        }
    }
}

/// Builds the in-memory state from the stored tables.
fn local(Stored { progress, state, last_deleted }: Stored, options: &Options) -> Result<Local, Error> {
    let mut batch = Batch::new();
    let mut index = 0;
    let mut compaction = None;
    for (table, key, value) in state {
        match (table, &key[..]) {
            (Table::Meta, SCHEDULED_COMPACTION | FINISHED_COMPACTION) => {
                compaction = compaction.max(Some(format::parse_mark(&value)?));
                continue;
            }
            (Table::Meta, APPLIED_INDEX) => index = format::parse_index(&value),
            _ => {}
        }
        batch.put(table, key, value);
    }
    if index != progress.index {
        return Err(Error::IndexMismatch { state: index, flushed: progress.index });
    }
    if let Some(revision) = compaction {
        let mark = Revision::new(revision, 0).to_bytes().to_vec();
        // Mark the compaction as finished only if all its records are deleted. Otherwise the MVCC store runs
        // it again, which tells the engine which records remain to be deleted.
        if revision <= progress.compacted {
            batch.put(Table::Meta, FINISHED_COMPACTION, mark.clone());
        }
        batch.put(Table::Meta, SCHEDULED_COMPACTION, mark);
    }
    let tables = Memory::new();
    tables.commit(&batch, Durability::Buffered).map_err(|error| StoreError::new(Severity::Fatal, error))?;
    let mut local = Local::new(tables, progress, options.cache_bytes);
    local.usage = Usage::resuming(compaction);
    for revision in last_deleted {
        _ = local.removed.add(revision, 0);
    }
    Ok(local)
}
