//! The two directions of a snapshot: [`plan()`] and [`write()`] export records to a file in two passes, and
//! [`import`] fills an engine. Both take the records from a scan callback, which may change or skip some.
//!
//! ```
//! use oxetcd_storage_bolt::{plan, write, Reader, Visit};
//! let (names, records) = (["key"], [(b"a", b"1"), (b"b", b"2")]);
//! let scan = |_bucket: usize, visit: &mut Visit<'_>| {
//!     records.iter().take_while(|(key, value)| visit(*key, *value).is_continue()).count();
//!     Ok::<(), std::io::Error>(())
//! };
//! let layout = plan(&names, scan).unwrap();
//! let file = write(&names, layout, Vec::new(), scan).unwrap();
//! assert_eq!(file.len() as u64, layout.bytes());
//! assert_eq!(Reader::new(file).unwrap().get(b"key", b"b").unwrap().unwrap(), b"2");
//! ```

use crate::{ExportError, Layout, Plan, Result, Writer};
use bytes::Bytes;
use oxetcd_hooks::{CodePath, Limit};
use oxetcd_storage::{Batch, Durability, Engine, Table};
use std::{io::Write, ops::ControlFlow};

/// An import commits a batch when its records reach this size.
const BATCH_BYTES: usize = 8 << 20;
/// Maximum records per batch, since small records have a large memory overhead.
const BATCH_RECORDS: usize = 32 << 10;

/// Visitor that a scan calls with each record, keys ascending, until it breaks.
pub type Visit<'a> = dyn FnMut(&[u8], &[u8]) -> ControlFlow<()> + 'a;

/// Computes the layout of the file that [`write()`] will write. `scan(i, visit)` visits all records of
/// `buckets[i]`. It must yield the same records in both passes, so it should read from a checkpoint.
///
/// # Errors
/// When the scan fails, or a record exceeds bbolt's limits.
pub fn plan<E, S>(buckets: &[impl AsRef<[u8]>], mut scan: S) -> Result<Layout, ExportError<E>>
where
    S: FnMut(usize, &mut Visit<'_>) -> Result<(), E>,
{
    let mut plan = Plan::new();
    for (at, name) in buckets.iter().enumerate() {
        plan.bucket(name.as_ref())?;
        run(|visit| scan(at, visit), |key, value| plan.put(key, value))?;
    }
    Ok(plan.finish()?)
}

/// Writes the planned file and returns `out`. See [`Writer`] for how `out` is used.
///
/// # Errors
/// As [`plan()`], and as [`Writer::finish`].
pub fn write<W, E, S>(
    buckets: &[impl AsRef<[u8]>],
    layout: Layout,
    out: W,
    mut scan: S,
) -> Result<W, ExportError<E>>
where
    W: Write,
    S: FnMut(usize, &mut Visit<'_>) -> Result<(), E>,
{
    let mut writer = Writer::new(out, layout)?;
    for (at, name) in buckets.iter().enumerate() {
        writer.bucket(name.as_ref())?;
        run(|visit| scan(at, visit), |key, value| writer.put(key, value))?;
    }
    Ok(writer.finish()?)
}

/// Feeds the records of a scan to `put`, stopping at the first error.
fn run<E>(
    scan: impl FnOnce(&mut Visit<'_>) -> Result<(), E>,
    mut put: impl FnMut(&[u8], &[u8]) -> Result<()>,
) -> Result<(), ExportError<E>> {
    let mut outcome = Ok(());
    scan(&mut |key, value| {
        outcome = put(key, value);
        if outcome.is_ok() { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
    })
    .map_err(ExportError::Scan)?;
    Ok(outcome?)
}

/// Puts the records that `scan` visits for each table into `engine`, in batches of bounded size.
///
/// # Errors
/// When the scan or the engine fails.
pub fn import<E: From<oxetcd_storage::Error>>(
    engine: &dyn Engine,
    durability: Durability,
    mut scan: impl FnMut(Table, &mut Visit<'_>) -> Result<(), E>,
) -> Result<(), E> {
    for table in Table::ALL {
        let mut batch = Batch::new();
        let mut bytes = 0;
        let mut committed = Ok(());
        scan(table, &mut |key, value| {
            // One allocation for both.
            let mut record = Bytes::from([key, value].concat());
            bytes += record.len();
            batch.put(table, record.split_to(key.len()), record);
            if bytes >= BATCH_BYTES || batch.ops().len() >= Limit::ImportBatchRecords.cap(BATCH_RECORDS) {
                CodePath::ImportInBatches.taken();
                committed = engine.commit(&std::mem::take(&mut batch), durability);
                bytes = 0;
            }
            if committed.is_ok() { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
        })?;
        committed?;
        if !batch.is_empty() {
            engine.commit(&batch, durability)?;
        }
    }
    Ok(())
}
