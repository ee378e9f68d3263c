//! Imports a database in etcd's file format into an engine: a snapshot from the leader, or an official
//! member's file.
//!
//! The tables have the buckets' names and hold the same records, so this is a copy, in batches of bounded
//! size.

use crate::DatadirError;
use bytes::BytesMut;
use oxetcd_limits::{CodePath, Limit};
use oxetcd_machine::meta::Notes;
use oxetcd_storage::{Batch, Durability, Engine, Table};
use oxetcd_storage_bolt::{Reader, Report};
use std::{
    ops::ControlFlow,
    path::{Path, PathBuf},
};

/// A batch is committed when its records reach this size.
const BATCH_BYTES: usize = 8 << 20;
/// Maximum records per batch, since small records have a large memory overhead.
const BATCH_RECORDS: usize = 32 << 10;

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
        self.scan(Table::Meta, |key, value| {
            notes.take(key, value);
            ControlFlow::Continue(())
        })?;
        Ok(notes)
    }

    /// Whether the key table has any record.
    pub(crate) fn has_keys(&self) -> Result<bool, DatadirError> {
        let mut has_keys = false;
        self.scan(Table::Key, |_, _| {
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
        let mut copy = BatchWriter::new(engine);
        for table in Table::ALL {
            let mut done = Ok(());
            self.scan(table, |key, value| {
                done = copy.put(table, key, value);
                if done.is_ok() { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
            })?;
            done.and_then(|()| copy.commit())?;
        }
        Ok(())
    }

    /// Visits a table's records; none if there is no such bucket, as in files of older members.
    fn scan(
        &self,
        table: Table,
        visit: impl FnMut(&[u8], &[u8]) -> ControlFlow<()>,
    ) -> Result<(), DatadirError> {
        let bucket = table.name().as_bytes();
        let scanned = match self.reader.has_bucket(bucket) {
            Ok(true) => self.reader.scan(bucket, b"", visit),
            Ok(false) => Ok(()),
            Err(error) => Err(error),
        };
        scanned.map_err(DatadirError::in_database(&self.path))
    }
}

pub(crate) fn in_use_bytes(reader: &Reader, report: &Report) -> u64 {
    (report.pages - report.free_pages) * reader.page_bytes()
}

/// Fills an engine, in batches of bounded size.
pub(crate) struct BatchWriter<'a> {
    engine: &'a dyn Engine,
    batch: Batch,
    bytes: usize,
}

impl<'a> BatchWriter<'a> {
    pub(crate) fn new(engine: &'a dyn Engine) -> Self {
        BatchWriter { engine, batch: Batch::new(), bytes: 0 }
    }

    pub(crate) fn put(&mut self, table: Table, key: &[u8], value: &[u8]) -> oxetcd_storage::Result<()> {
        // One allocation for both.
        let mut record = BytesMut::with_capacity(key.len() + value.len());
        record.extend_from_slice(key);
        record.extend_from_slice(value);
        let mut key_part = record.freeze();
        let value_part = key_part.split_off(key.len());
        self.batch.put(table, key_part, value_part);
        self.bytes += key.len() + value.len();
        if self.bytes >= BATCH_BYTES || self.batch.ops().len() >= Limit::ImportBatchRecords.cap(BATCH_RECORDS)
        {
            CodePath::ImportInBatches.taken();
            self.commit()?;
        }
        Ok(())
    }

    pub(crate) fn commit(&mut self) -> oxetcd_storage::Result<()> {
        if !self.batch.is_empty() {
            self.engine.commit(&std::mem::take(&mut self.batch), Durability::Buffered)?;
            self.bytes = 0;
        }
        Ok(())
    }
}
