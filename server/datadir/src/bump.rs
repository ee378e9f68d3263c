//! [Bumps](oxetcd_machine::bump) the revision of data on disk. As in etcd, a bump there is an empty record at the
//! new revision, and a scheduled compaction.

use crate::{Altered, DatadirError};
use oxetcd_api::Revision;
use oxetcd_storage::{Buffer, Durability, Step, Table};
use oxetcd_storage_bolt::Reader;
use std::{ops::ControlFlow, path::Path};

pub use oxetcd_machine::bump::{MARGIN, clock, safe_revision};

/// Key of the revision of the last scheduled compaction.
const SCHEDULED: &[u8] = b"scheduledCompactRev";
/// Key of the revision of the last finished compaction.
const FINISHED: &[u8] = b"finishedCompactRev";
/// Key of a later revision that clients are known to have seen. Only a snapshot file has it.
pub(crate) const SEEN: &[u8] = b"seenRev";

/// The number of revisions between the newest one of `snapshot` and its [`safe_revision`]. Members that are restored
/// separately must arrive at the same revision, and so have no `clock`. They skip [`MARGIN`] instead.
///
/// # Errors
/// When the snapshot cannot be read.
pub fn safe_amount(snapshot: &Path, clock: Option<i64>) -> Result<u64, oxetcd_storage_bolt::Error> {
    let reader = Reader::open(snapshot)?;
    let newest = newest_revision(&reader)?;
    let seen = newest.max(mark(&reader, SEEN)?);
    let safe = clock.map_or(seen.saturating_add(MARGIN), |clock| safe_revision(seen, clock));
    Ok(safe.abs_diff(newest))
}

/// Notes in the data of a future snapshot, which are at `revision`, that clients have seen the revision `seen`.
/// The note is left out where [`MARGIN`] easily covers the difference.
pub fn note_seen(step: &Step<'_>, revision: i64, seen: i64) {
    if seen - revision >= MARGIN / 2 {
        step.put(Table::Meta, SEEN, encode(seen));
    }
}

/// Durably bumps the data of a member that is not running to `revision`. The store must then be opened again.
///
/// # Errors
/// When the engine fails.
pub fn in_place(buffer: &Buffer, revision: i64) -> oxetcd_storage::Result<()> {
    // The index cache knows neither the empty record nor the compaction.
    buffer.engine().resumable().map_or(Ok(()), |engine| engine.set_token(None))?;
    let step = buffer.begin();
    step.put(Table::Key, encode(revision), Vec::new());
    step.put(Table::Meta, SCHEDULED, encode(revision));
    drop(step);
    buffer.commit(Durability::Synced).map(drop)
}

/// Takes back the bump to `revision`, after which nothing was written. The caller must bump [in place](in_place)
/// next, which commits both changes together. That revision may be lower.
///
/// # Errors
/// When the engine fails.
pub fn withdraw(buffer: &Buffer, revision: i64) -> oxetcd_storage::Result<()> {
    let is_finished = buffer.get(Table::Meta, FINISHED)?.is_some_and(|mark| mark[..] == encode(revision)[..]);
    let step = buffer.begin();
    step.delete(Table::Key, encode(revision));
    if is_finished {
        step.delete(Table::Meta, FINISHED);
    }
    Ok(())
}

/// Bumps the contents of `snapshot` by `revisions`.
pub(crate) fn by(
    snapshot: &Path,
    reader: &Reader,
    altered: &mut Altered<'_>,
    revisions: u64,
) -> Result<(), DatadirError> {
    let damaged = DatadirError::in_database(snapshot);
    let newest = newest_revision(reader).map_err(damaged)?;
    let bumped = newest.checked_add_unsigned(revisions).filter(|main| *main < i64::MAX / 2);
    let bumped = bumped.ok_or(DatadirError::RevisionOverflow { revision: newest, bump: revisions })?;
    // Bumps to at least 2, because etcd counts from 0 in a store without records, although such a store is at
    // revision 1.
    let key = encode(bumped.max(2));
    altered.add_key(key.clone(), Vec::new());
    altered.table(Table::Meta).map_err(damaged)?.insert(SCHEDULED.to_vec(), key);
    Ok(())
}

fn encode(main: i64) -> Vec<u8> {
    Revision::new(main, 0).to_bytes().to_vec()
}

/// The revision that is stored under `key` in the table `meta`, or 0.
fn mark(reader: &Reader, key: &[u8]) -> Result<i64, oxetcd_storage_bolt::Error> {
    let value = reader.get(Table::Meta.name().as_bytes(), key)?.unwrap_or_default();
    Ok(Revision::from_bytes(&value).map_or(0, |(revision, _)| revision.main))
}

fn newest_revision(reader: &Reader) -> Result<i64, oxetcd_storage_bolt::Error> {
    // A reader scans only forwards, so the last record is found bit by bit, with one seek for each.
    let mut newest = 0;
    for bit in (0..i64::BITS - 1).rev() {
        let from = newest | 1 << bit;
        reader.scan(Table::Key.name().as_bytes(), &encode(from), |_, _| {
            newest = from;
            ControlFlow::Break(())
        })?;
    }
    // A compaction may have removed the newest records.
    Ok(newest.max(mark(reader, SCHEDULED)?).max(mark(reader, FINISHED)?))
}
