//! A consistent view of the engine, counted while it is open.
//!
//! Engines retain the data of an open view, so a long-lived one costs disk space. Metrics therefore report how many are
//! open, and for how long.

use oxetcd_datadir::Export;
use oxetcd_metrics::Metrics;
use oxetcd_storage::Buffer;
use prometheus::{Histogram, IntGauge};
use std::{ops::Deref, sync::Arc, time::Instant};

/// A view as a database that can be written out.
pub struct OpenView {
    export: Export,
    /// The view keeps the engine's files open, so it counts as a user of the buffer.
    _buffer: Arc<Buffer>,
    open: IntGauge,
    times: Histogram,
    began: Instant,
}

impl OpenView {
    /// A view of `buffer` as of now.
    ///
    /// # Errors
    /// When the engine fails.
    pub fn of(buffer: &Arc<Buffer>, metrics: &Metrics) -> oxetcd_storage::Result<OpenView> {
        let began = Instant::now();
        let export = Export::new(buffer.checkpoint()?)?;
        let (open, times) = (metrics.mvcc.open_reads.clone(), metrics.disk.backend_snapshot.clone());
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
        self.open.dec();
        self.times.observe(self.began.elapsed().as_secs_f64());
    }
}
