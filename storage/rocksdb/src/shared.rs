//! The open database, which the engine shares with its checkpoints.

use crate::{
    error::{engine, from_rocksdb},
    files::Dir,
};
use oxetcd_storage::{Error, Result, Table, Visit};
use rocksdb::{DB, DBRawIterator, ReadOptions};
use std::{collections::BTreeSet, path::PathBuf};

/// The database and the lock on its directory, kept as long as any reader exists.
pub(crate) struct Shared {
    // Before `_dir`: fields drop in order, and the database closes before the directory is unlocked.
    pub(crate) db: DB,
    pub(crate) path: PathBuf,
    _dir: Dir,
}

/// A key with its table's byte in front.
pub(crate) fn full_key(table: Table, key: &[u8]) -> Vec<u8> {
    let mut full = Vec::with_capacity(key.len() + 1);
    full.push(table as u8);
    full.extend_from_slice(key);
    full
}

impl Shared {
    pub(crate) fn new(db: DB, path: PathBuf, dir: Dir) -> Self {
        Shared { db, path, _dir: dir }
    }

    pub(crate) fn failed(&self, error: rocksdb::Error) -> Error {
        from_rocksdb(&error, &self.path)
    }

    pub(crate) fn property(&self, name: &str) -> Result<u64> {
        let value = self.db.property_int_value(name).map_err(|error| self.failed(error))?;
        value.ok_or_else(|| engine(format!("does not know its {name}")))
    }

    pub(crate) fn sst_files(&self) -> Result<BTreeSet<String>> {
        let files = self.db.live_files().map_err(|error| self.failed(error))?;
        Ok(files.into_iter().map(|file| file.name).collect())
    }

    /// Read options for a range.
    pub(crate) fn range(table: Table, to: Option<&[u8]>) -> ReadOptions {
        let mut options = ReadOptions::default();
        options.set_iterate_upper_bound(to.map_or_else(|| vec![table as u8 + 1], |to| full_key(table, to)));
        options
    }

    pub(crate) fn visit(
        &self,
        mut records: DBRawIterator<'_>,
        from: &[u8],
        visit: &mut Visit<'_>,
    ) -> Result<()> {
        records.seek(from);
        while let Some((key, value)) = records.item() {
            if visit(&key[1..], value).is_break() {
                return Ok(());
            }
            records.next();
        }
        records.status().map_err(|error| self.failed(error))
    }
}
