//! Detects lost records at startup, by comparing their total length with [`Progress::record_bytes`].
//!
//! The database updates that total with each insert and deletion. Startup scans the records up to the flushed
//! revision, but the total also includes the newer records of an unfinished flush, so those are measured and
//! subtracted. A concurrent insert lowers the expected length, so it can hide a loss but cannot cause a false
//! alarm. No deletion runs meanwhile, because this member is registered and has finished no compaction.

use crate::{Error, Progress, RecordStore, format, shared::Shared};
use oxetcd_api::Revision;
use oxetcd_datastore::StoreError;
use std::time::Instant;

const PAGE_RECORDS: usize = 4096;
/// A commit over several shards becomes visible shard by shard. So a shortfall counts only if it is still
/// there after this many retry intervals.
const SETTLE_INTERVALS: u32 = 10;

/// The expected result of the first scan.
pub(crate) struct Audit {
    /// The flushed revision at the start.
    pub(crate) revision: i64,
    /// A lower bound on the total length of the records up to `revision`.
    bytes: u64,
}

impl Audit {
    /// Computes the expected length. `progress` must have been read before this call.
    pub(crate) fn new(store: &dyn RecordStore, progress: Progress) -> Result<Audit, StoreError> {
        let mut from = Revision::new(progress.revision + 1, 0);
        let mut bytes = progress.record_bytes;
        loop {
            let page = store.list(from, i64::MAX, PAGE_RECORDS)?;
            bytes = bytes.saturating_sub(page.iter().map(|record| record.len as u64).sum());
            match page.last() {
                Some(last) if page.len() >= PAGE_RECORDS => from = format::successor(last.revision),
                _ => return Ok(Audit { revision: progress.revision, bytes }),
            }
        }
    }

    /// Fails if a scan up to the audit's revision has found too few bytes.
    pub(crate) fn check(self, shared: &Shared, found_bytes: u64) -> Result<(), Error> {
        if found_bytes >= self.bytes {
            return Ok(());
        }
        let began = Instant::now();
        let patience = shared.call(|store| store.recovery_time())?;
        if !patience.is_zero() {
            tracing::warn!(
                ?patience,
                "records are missing; waiting for the database to recover its transactions"
            );
        }
        loop {
            std::thread::sleep(SETTLE_INTERVALS * shared.options.retry_interval());
            let is_last = began.elapsed() >= patience;
            let again = shared.call(|store| {
                Audit::new(store, Progress { revision: self.revision, ..store.load()?.progress })
            })?;
            shared.check_registered()?;
            match again.bytes.saturating_sub(found_bytes) {
                0 => return Ok(()),
                bytes if is_last => return Err(Error::MissingRecords { bytes }),
                _ => {}
            }
        }
    }
}
