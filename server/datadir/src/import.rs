//! Imports a database in etcd's file format into an engine: a snapshot from the leader, or an official
//! member's file.
//!
//! The tables have the buckets' names and hold the same records, so this is a copy, in batches of bounded
//! size.

use crate::DatadirError;
use oxetcd_machine::meta::Notes;
use oxetcd_storage::{Durability, Engine, Table, Visit};
use oxetcd_storage_bolt::{Reader, Report, internal::import};
use std::{
    ops::ControlFlow,
    path::{Path, PathBuf},
};

/// A database file, open for reading.
pub struct Database {
    reader: Reader,
    path: PathBuf,
}

impl Database {
    /// Opens the file at `path`.
    ///
    /// # Errors
    /// When it is missing, damaged or locked.
    pub fn open_file(path: &Path) -> Result<Self, DatadirError> {
        let reader = Reader::open(path)
            .map_err(|source| DatadirError::OpenDatabase { path: path.to_owned(), source })?;
        Ok(Database::from_reader(reader, path))
    }

    /// Wraps a reader that is open on `path`.
    pub fn from_reader(reader: Reader, path: &Path) -> Self {
        Database { reader, path: path.to_owned() }
    }

    /// Reads the applied index, raft configuration and storage version.
    ///
    /// # Errors
    /// When the file is damaged.
    pub fn read_notes(&self) -> Result<Notes, DatadirError> {
        let mut notes = Notes::default();
        self.scan(Table::Meta, &mut |key, value| {
            notes.take(key, value);
            ControlFlow::Continue(())
        })?;
        Ok(notes)
    }

    /// Whether the key table has any record.
    pub(crate) fn has_keys(&self) -> Result<bool, DatadirError> {
        let mut has_keys = false;
        self.scan(Table::Key, &mut |_, _| {
            has_keys = true;
            ControlFlow::Break(())
        })?;
        Ok(has_keys)
    }

    /// Checks the file, and returns the bytes that the bolt engine would count against the quota.
    ///
    /// # Errors
    /// When the file is damaged.
    pub fn in_use_bytes(&self) -> Result<u64, DatadirError> {
        let report = self.reader.check().map_err(DatadirError::in_database(&self.path))?;
        Ok(in_use_bytes(&self.reader, &report))
    }

    /// Whether the last commit of the database at `path` was made by our bolt engine rather than by etcd.
    pub fn is_ours(path: &Path) -> bool {
        Reader::open(path).and_then(|reader| reader.is_last_commit_ours()).unwrap_or(false)
    }

    /// Copies all tables into the empty `engine`, without syncing.
    ///
    /// # Errors
    /// When the file is damaged, or the engine fails.
    pub fn copy_into(&self, engine: &dyn Engine) -> Result<(), DatadirError> {
        import(engine, Durability::Buffered, |table, visit| self.scan(table, visit))
    }

    fn scan(&self, table: Table, visit: &mut Visit<'_>) -> Result<(), DatadirError> {
        self.reader
            .scan_if_present(table.name().as_bytes(), b"", visit)
            .map_err(DatadirError::in_database(&self.path))
    }
}

pub(crate) fn in_use_bytes(reader: &Reader, report: &Report) -> u64 {
    (report.pages - report.free_pages) * reader.page_bytes()
}
