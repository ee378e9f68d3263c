//! The compaction markers in the `meta` table, under etcd's keys.

use crate::{Error, Result};
use bytes::Bytes;
use oxetcd_api::Revision;
use oxetcd_storage::{Buffer, Engine, Step, Table, internal::checksum::revision_of};

/// The last scheduled compaction.
pub(crate) const SCHEDULED: &[u8] = b"scheduledCompactRev";
/// The last finished compaction.
pub(crate) const FINISHED: &[u8] = b"finishedCompactRev";

/// Reads a mark; `None` if it was never set.
pub(crate) fn read(buffer: &Buffer, mark: &'static [u8]) -> Result<Option<i64>> {
    let Some(value) = buffer.get(Table::Meta, mark)? else { return Ok(None) };
    match Revision::from_bytes(&value) {
        // Leaves a margin against overflow.
        Some((revision, false)) if (0..i64::MAX / 2).contains(&revision.main) => Ok(Some(revision.main)),
        _ => Err(Error::Corrupt(format!("{} is not a valid revision", String::from_utf8_lossy(mark)))),
    }
}

/// The revision of the last compaction that `engine` has committed, or 0 if it has had none. `None` while a
/// compaction is unfinished, so that any number of its records may be deleted.
///
/// # Errors
/// When the engine fails.
pub fn finished_compaction(engine: &dyn Engine) -> oxetcd_storage::Result<Option<i64>> {
    let read = |mark| engine.get(Table::Meta, mark).map(|value| value.map_or(0, |value| revision_of(&value)));
    let finished = read(FINISHED)?;
    Ok((read(SCHEDULED)? <= finished).then_some(finished))
}

/// Sets a mark.
pub(crate) fn write(step: &Step<'_>, mark: &'static [u8], main: i64) {
    let value = Bytes::copy_from_slice(&Revision::new(main, 0).to_bytes());
    step.put(Table::Meta, Bytes::from_static(mark), value);
}
