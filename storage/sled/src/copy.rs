//! Copying all records of a view into a new database.

use crate::{room, store::Store, undo::View};
use bytes::Bytes;
use oxetcd_storage::{Batch, Result, Table};
use std::{
    ops::ControlFlow,
    time::{Duration, Instant},
};

/// Records of a batch, and bytes of their keys and values.
const CHUNK_RECORDS: usize = 1000;
const CHUNK_BYTES: usize = 1 << 20;
/// Bytes after which the copy is flushed: whoever flushes another file must not wait behind much of it.
const FLUSH_BYTES: u64 = 4 << 20;
/// Longest rest between two flushes: on a device that is slow anyhow, rests would only add to it.
const REST_MAX: Duration = Duration::from_millis(50);

/// Copies every table from `old`, as `view` sees it, to the empty `new`, and flushes it.
pub(crate) fn copy(old: &Store, view: &View, new: &Store) -> Result<()> {
    let mut flushed_bytes = 0;
    each_chunk(old, view, |chunk| {
        room::check(new, chunk, None)?;
        new.apply(chunk.ops())?;
        if new.live_bytes() >= flushed_bytes + FLUSH_BYTES {
            flushed_bytes = new.live_bytes();
            let began = Instant::now();
            new.flush()?;
            // The device is left to others for as long as that took.
            std::thread::sleep(began.elapsed().min(REST_MAX));
        }
        Ok(())
    })?;
    new.flush()
}

/// Hands all records that `view` sees to `take`, in batches of bounded size.
pub(crate) fn each_chunk(
    store: &Store,
    view: &View,
    mut take: impl FnMut(&Batch) -> Result<()>,
) -> Result<()> {
    let (mut chunk, mut bytes) = (Batch::new(), 0);
    for table in Table::ALL {
        let mut taken = Ok(());
        store.scan(view, table, b"", None, &mut |key, value| {
            chunk.put(table, Bytes::copy_from_slice(key), Bytes::copy_from_slice(value));
            bytes += key.len() + value.len();
            if chunk.ops().len() >= CHUNK_RECORDS || bytes >= CHUNK_BYTES {
                (taken, bytes) = (take(&std::mem::take(&mut chunk)), 0);
            }
            if taken.is_ok() { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
        })?;
        taken?;
    }
    take(&chunk)
}
