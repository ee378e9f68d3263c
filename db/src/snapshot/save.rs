//! Writes a checkpoint to a snapshot file.

use super::{copy_record, failed, from_bolt};
use crate::Result;
use oxetcd_fs::Replacement;
use oxetcd_storage::{Checkpoint, Table, Visit, internal::if_exists};
use oxetcd_storage_bolt::{
    ExportError, Reader,
    internal::{checksum::Appender, has_trailer},
};
use std::{
    fs::File,
    io::{self, BufWriter, ErrorKind},
    path::Path,
};

/// Writes under a temporary name first, so that a failure leaves the previous snapshot intact.
pub(crate) fn save(checkpoint: &dyn Checkpoint, path: &Path) -> Result<()> {
    let save = || {
        let path = std::path::absolute(path)?;
        check_replaceable(&path)?;
        let new = Replacement::begin_backup(&path)?;
        write(checkpoint, new.file())?;
        Ok(new.commit()?)
    };
    save().map_err(|error| failed(path, error))
}

/// Checks that `path` is absent, an empty file or an earlier snapshot. A mistaken path could name the
/// database's own file.
fn check_replaceable(path: &Path) -> io::Result<()> {
    let Some(found) = if_exists(path.metadata())? else { return Ok(()) };
    if found.is_file() && found.len() == 0 {
        return Ok(());
    }
    if found.is_file() && has_trailer(found.len()) {
        match Reader::open(path) {
            Ok(_) => return Ok(()),
            Err(oxetcd_storage_bolt::Error::InUse) => {
                return Err(io::Error::new(ErrorKind::ResourceBusy, "it is in use as a database"));
            }
            Err(oxetcd_storage_bolt::Error::Io(error)) => return Err(error),
            Err(_) => {}
        }
    }
    Err(io::Error::new(ErrorKind::AlreadyExists, "it exists, and is not an earlier snapshot"))
}

fn write(checkpoint: &dyn Checkpoint, file: &File) -> io::Result<()> {
    let buckets = Table::ALL.map(Table::name);
    let scan = |bucket: usize, visit: &mut Visit<'_>| {
        let table = Table::ALL[bucket];
        checkpoint.scan(table, b"", &mut |key, value| copy_record(table, key, value, visit))
    };
    let out = Appender::new(BufWriter::new(file));
    let layout = oxetcd_storage_bolt::plan(&buckets, scan);
    let written = layout.and_then(|layout| oxetcd_storage_bolt::write(&buckets, layout, out, scan));
    let out = written.map_err(|error| match error {
        ExportError::Scan(error) => io::Error::other(error),
        ExportError::Bolt(error) => from_bolt(error),
    })?;
    out.finish().map(drop)
}
