//! Fetching records of known revisions.

use crate::{Error, Result};
use oxetcd_api::Revision;
use oxetcd_storage::{Buffer, Table};
use std::ops::ControlFlow;

/// Records per engine lookup.
pub(crate) const FETCH_RECORDS: usize = 256;
/// Bytes of records per engine lookup. An engine may wait for the disk once for all of them, so even long
/// records get many.
pub(crate) const FETCH_BYTES: usize = 4 << 20;

/// Passes the records of the puts at `revisions` to `visit`, in order.
///
/// # Errors
/// [`Error::Corrupt`] when one is missing, and the errors of `visit`.
pub(crate) fn many(
    buffer: &Buffer,
    revisions: &[Revision],
    visit: &mut dyn FnMut(usize, &[u8]) -> Result<()>,
) -> Result<()> {
    for (number, some) in revisions.chunks(FETCH_RECORDS).enumerate() {
        let base = number * FETCH_RECORDS;
        batch(buffer, some, &mut |at, record| visit(base + at, record))?;
    }
    Ok(())
}

fn batch(
    buffer: &Buffer,
    revisions: &[Revision],
    visit: &mut dyn FnMut(usize, &[u8]) -> Result<()>,
) -> Result<()> {
    let keys: Vec<_> = revisions.iter().map(|revision| revision.to_bytes()).collect();
    let keys: Vec<&[u8]> = keys.iter().map(|key| &key[..]).collect();
    let mut outcome = Ok(());
    buffer.get_many(Table::Key, &keys, &mut |at, record| {
        outcome = match record {
            Some(record) => visit(at, record),
            None => Err(missing(revisions[at])),
        };
        if outcome.is_ok() { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
    })?;
    outcome
}

/// Hands the record of `revision` to `visit`; cheaper than [`many`] for one.
///
/// # Errors
/// As [`many`].
pub(crate) fn one<T>(
    buffer: &Buffer,
    revision: Revision,
    visit: impl FnOnce(&[u8]) -> Result<T>,
) -> Result<T> {
    let mut visit = Some(visit);
    let mut outcome = None;
    buffer.get_many(Table::Key, &[&revision.to_bytes()], &mut |_, record| {
        outcome = record.and_then(|record| Some(visit.take()?(record)));
        ControlFlow::Break(())
    })?;
    outcome.unwrap_or_else(|| Err(missing(revision)))
}

/// The error for a record that the index lists but the engine lacks.
pub(crate) fn missing(revision: Revision) -> Error {
    Error::Corrupt(format!("the record of revision {}.{} is missing", revision.main, revision.sub))
}
