//! Copies a snapshot file into an empty engine.

use super::{copy_record, failed, from_bolt};
use crate::{Error, Result, meta};
use oxetcd_storage::{Batch, Durability, Engine, Table};
use oxetcd_storage_bolt::{
    Reader,
    internal::{
        checksum::{self, Verdict},
        import,
    },
};
use std::{
    io::{self, ErrorKind},
    ops::ControlFlow,
    path::Path,
};

/// The copy takes several commits. The first sets a marker and the last deletes it, so that a part never
/// opens as the whole.
pub(crate) fn restore(path: &Path, engine: &dyn Engine) -> Result<()> {
    check_empty(engine)?;
    let reader = open_verified(path).map_err(|error| failed(path, error))?;
    engine.commit(Batch::new().put(Table::Meta, meta::RESTORING, "1"), Durability::Synced)?;
    import(engine, Durability::Synced, |table, visit| {
        let copy = &mut |key: &[u8], value: &[u8]| copy_record(table, key, value, visit);
        reader
            .scan_if_present(table.name().as_bytes(), b"", copy)
            .map_err(|error| failed(path, from_bolt(error)))
    })?;
    Ok(engine.commit(Batch::new().delete(Table::Meta, meta::RESTORING), Durability::Synced)?)
}

fn check_empty(engine: &dyn Engine) -> Result<()> {
    if engine.get(Table::Meta, meta::RESTORING)?.is_some() {
        return Err(Error::IncompleteRestore);
    }
    let mut outcome = Ok(());
    for table in Table::ALL {
        engine.scan(table, b"", None, &mut |_, _| {
            outcome = Err(Error::NotEmpty);
            ControlFlow::Break(())
        })?;
    }
    outcome
}

/// Checks the pages, and the checksum if there is one: the file of a stopped member has none.
fn open_verified(path: &Path) -> io::Result<Reader> {
    let invalid = |reason| Err(io::Error::new(ErrorKind::InvalidData, reason));
    let reader = Reader::open(path).map_err(from_bolt)?;
    match checksum::verify(path, &mut |_| {})? {
        Verdict::Valid | Verdict::Absent => {}
        Verdict::BadLength(_) => return invalid("it is truncated"),
        Verdict::Mismatch { .. } => return invalid("it differs from its checksum"),
    }
    reader.check().map_err(from_bolt)?;
    if !reader.has_bucket(Table::Key.name().as_bytes()).map_err(from_bolt)? {
        return invalid("it is a bbolt file, but not one of etcd");
    }
    if reader.get(Table::Meta.name().as_bytes(), meta::RESTORING).map_err(from_bolt)?.is_some() {
        return invalid("it is itself an incomplete copy of a snapshot");
    }
    Ok(reader)
}
