//! A consistent view of the engine, counted while it is open.
//!
//! Engines retain the data of an open view, so a long-lived one costs disk space. Metrics therefore report
//! how many are open, and for how long.

use super::{Database, damage};
use crate::tasks::Shutdown;
use oxetcd_datadir::Export;
use oxetcd_machine::MemberId;
use oxetcd_metrics::Metrics;
use oxetcd_storage::{
    Buffer, Checkpoint, Table, Visit,
    internal::{FileCopy, checksum::RecordSum},
};
use prometheus::{Histogram, IntGauge};
use std::{io, ops::Deref, sync::Arc, time::Instant};

/// A view as a database that can be written out.
pub(crate) struct OpenView {
    export: Export,
    /// The view keeps the engine's files open, so it counts as a user of the buffer. After a leader's
    /// snapshot, the old engine's directory is removed only when its buffer has no user left.
    _buffer: Arc<Buffer>,
    open: IntGauge,
    times: Histogram,
    began: Instant,
}

impl OpenView {
    /// A view of `buffer` as of now. It commits the buffer first, so the view holds whole batches of entries
    /// with their applied index. That commit is not synced, so the view may be ahead of what is durable.
    ///
    /// # Errors
    /// When the engine fails.
    pub(crate) fn of(buffer: &Arc<Buffer>, metrics: &Metrics) -> oxetcd_storage::Result<OpenView> {
        OpenView::over(buffer.checkpoint()?, buffer, metrics)
    }

    /// A view of the member's state whose scans stop it if they find damage.
    ///
    /// # Errors
    /// When the engine fails.
    pub(crate) fn guarded(database: &Database) -> oxetcd_storage::Result<OpenView> {
        let buffer = database.machine().buffer().clone();
        let guarded = Guarded {
            _reader: database.long_reader(),
            checkpoint: buffer.checkpoint()?,
            shutdown: database.shutdown.clone(),
            member_id: database.member_id,
            quota_bytes: database.policy().quota_bytes,
        };
        OpenView::over(Box::new(guarded), &buffer, &database.metrics)
    }

    fn over(
        checkpoint: Box<dyn Checkpoint>,
        buffer: &Arc<Buffer>,
        metrics: &Metrics,
    ) -> oxetcd_storage::Result<OpenView> {
        let began = Instant::now();
        let export = Export::new(checkpoint)?;
        let open = metrics.mvcc.open_reads.clone();
        let times = metrics.disk.backend_snapshot.clone();
        open.inc();
        Ok(OpenView { export, _buffer: buffer.clone(), open, times, began })
    }
}

impl Deref for OpenView {
    type Target = Export;

    fn deref(&self) -> &Export {
        &self.export
    }
}

impl Drop for OpenView {
    fn drop(&mut self) {
        self.times.observe(self.began.elapsed().as_secs_f64());
        self.open.dec();
    }
}

/// An engine checkpoint that stops the member when a scan finds damage, and that counts as a long reader.
struct Guarded {
    checkpoint: Box<dyn Checkpoint>,
    shutdown: Shutdown,
    member_id: MemberId,
    quota_bytes: Option<u64>,
    /// See [`Database::long_reader`].
    _reader: Arc<()>,
}

impl Guarded {
    fn check(&self, error: &oxetcd_storage::Error) {
        if damage::is_engine_damage(error) {
            damage::stop(&self.shutdown, self.member_id, error);
        }
    }
}

impl Checkpoint for Guarded {
    fn scan(&self, table: Table, from: &[u8], visit: &mut Visit<'_>) -> oxetcd_storage::Result<()> {
        self.checkpoint.scan(table, from, visit).inspect_err(|error| self.check(error))
    }

    fn file_copy(&self) -> oxetcd_storage::Result<Option<Box<dyn FileCopy + '_>>> {
        let copy = self.checkpoint.file_copy().inspect_err(|error| self.check(error))?;
        // Copies the file only up to three quarters of the quota. A rebuilt file is packed more tightly, and
        // an official member that received a nearly full one would raise NOSPACE for the whole cluster.
        let copy = copy.filter(|copy| self.quota_bytes.is_none_or(|quota| copy.bytes() <= quota / 4 * 3));
        Ok(copy.map(|copy| Box::new(GuardedCopy { copy, guard: self }) as _))
    }
}

struct GuardedCopy<'a> {
    copy: Box<dyn FileCopy + 'a>,
    guard: &'a Guarded,
}

impl FileCopy for GuardedCopy<'_> {
    fn bytes(&self) -> u64 {
        self.copy.bytes()
    }

    fn write(
        &self,
        out: &mut dyn io::Write,
        check: &mut dyn FnMut(RecordSum) -> oxetcd_storage::Result<()>,
    ) -> oxetcd_storage::Result<io::Result<()>> {
        self.copy.write(out, check).inspect_err(|error| self.guard.check(error))
    }
}
