//! Copying all records of a view into a new database.

use crate::{room, store::Store, undo::View};
use oxetcd_storage::Result;
use std::time::{Duration, Instant};

/// Bytes after which the copy is flushed: a sync of another file must not wait behind much of it.
const FLUSH_BYTES: u64 = 4 << 20;
/// Longest rest between two flushes: on a device that is slow anyhow, rests would only add to it.
const REST_MAX: Duration = Duration::from_millis(50);

/// Copies every table from `old`, as `view` sees it, to the empty `new`, and flushes it.
pub(crate) fn copy(old: &Store, view: &View, new: &Store) -> Result<()> {
    let mut flushed_bytes = 0;
    old.each_chunk(view, |chunk| {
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
