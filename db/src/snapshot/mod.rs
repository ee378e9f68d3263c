//! Snapshots in etcd's format: a bbolt file with a bucket for each table, followed by its SHA-256.

mod restore;
mod save;

pub(crate) use restore::restore;
pub(crate) use save::save;

use crate::{Error, meta};
use oxetcd_api::leasepb::Lease;
use oxetcd_storage::{Table, Visit};
use prost::Message;
use std::{io, ops::ControlFlow, path::Path, sync::Arc};

/// Passes a record to `visit` in the form that a saved or restored copy needs, or skips it if the copy must
/// not have it.
///
/// Users and roles are kept although a `Db` ignores them. Otherwise restoring the data to a cluster would
/// turn authentication off.
fn copy_record(table: Table, key: &[u8], value: &[u8], visit: &mut Visit<'_>) -> ControlFlow<()> {
    match table {
        // These tables describe the source cluster's members. An alarm would make a restored cluster refuse
        // writes.
        Table::Members | Table::MembersRemoved | Table::Alarm => ControlFlow::Continue(()),
        Table::Meta if meta::ALL.contains(&key) => ControlFlow::Continue(()),
        Table::Lease => match Lease::decode(value) {
            // Clear the checkpoint: a `Db` renews without clearing it, so a restored cluster would end the
            // lease early.
            Ok(lease) => visit(key, &Lease { remaining_ttl: 0, ..lease }.encode_to_vec()),
            Err(_) => visit(key, value),
        },
        _ => visit(key, value),
    }
}

fn failed(path: &Path, source: io::Error) -> Error {
    Error::Snapshot { path: path.to_owned(), source: Arc::new(source) }
}

fn from_bolt(error: oxetcd_storage_bolt::Error) -> io::Error {
    match error {
        oxetcd_storage_bolt::Error::Io(error) => error,
        error if error.is_damage() => io::Error::new(io::ErrorKind::InvalidData, error),
        error => io::Error::other(error),
    }
}
