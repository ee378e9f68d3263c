//! A database file with in-memory changes applied, as written by restore, defragmentation and migration.
//!
//! The file itself is never modified. Its records are merged with the changes and streamed into a new file or
//! an engine. Small tables are edited in memory; the key table may be large, so it only accepts one appended
//! record.

use crate::{DatadirError, replace_file};
use oxetcd_storage::{Durability, Engine, Table};
use oxetcd_storage_bolt::{Error, Reader, Visit, internal::import, plan, write};
use std::{collections::BTreeMap, ops::ControlFlow, path::Path};

/// Records of a small table.
type Records = BTreeMap<Vec<u8>, Vec<u8>>;
/// Progress callback: receives the number of bytes read since the last call.
pub type Progress<'a> = dyn FnMut(u64) + 'a;

/// A database file with pending changes.
pub struct Altered<'a> {
    reader: &'a Reader,
    buckets: Vec<Vec<u8>>,
    tables: BTreeMap<&'static str, Records>,
    last_key: Option<(Vec<u8>, Vec<u8>)>,
}

impl<'a> Altered<'a> {
    /// Starts without changes, but adds any missing bucket that a member needs.
    ///
    /// # Errors
    /// When its list of buckets is damaged.
    pub fn new(reader: &'a Reader) -> Result<Self, Error> {
        let mut buckets = reader.buckets()?;
        buckets.extend(Table::ALL.map(|table| table.name().as_bytes().to_vec()));
        buckets.sort_unstable();
        buckets.dedup();
        Ok(Altered { reader, buckets, tables: BTreeMap::new(), last_key: None })
    }

    /// The records of a table other than the key table, for editing.
    ///
    /// # Errors
    /// When it is damaged.
    pub fn table(&mut self, table: Table) -> Result<&mut Records, Error> {
        if !self.tables.contains_key(table.name()) {
            let mut records = Records::new();
            self.reader.scan_if_present(table.name().as_bytes(), b"", &mut |key, value| {
                records.insert(key.to_vec(), value.to_vec());
                ControlFlow::Continue(())
            })?;
            self.tables.insert(table.name(), records);
        }
        Ok(self.tables.entry(table.name()).or_default())
    }

    /// Appends a record to the key table.
    pub fn add_key(&mut self, key: Vec<u8>, record: Vec<u8>) {
        self.last_key = Some((key, record));
    }

    /// Writes the result to `path`, atomically and durably. To replace the source file itself, open it with
    /// [`Reader::open_alone`].
    ///
    /// # Errors
    /// When the file is damaged, or the new one cannot be written.
    pub fn write_to(&self, path: &Path, progress: &mut Progress<'_>) -> Result<(), DatadirError> {
        self.write_signed_if(false, path, progress)
    }

    /// As [`Altered::write_to`]. With `is_ours` the file is signed, so that the next start does not treat it
    /// as last written by etcd.
    pub(crate) fn write_signed_if(
        &self,
        is_ours: bool,
        path: &Path,
        progress: &mut Progress<'_>,
    ) -> Result<(), DatadirError> {
        replace_file(path, |file| {
            let layout = plan(&self.buckets, |at, visit| self.scan(&self.buckets[at], &mut |_| {}, visit))?;
            write(&self.buckets, layout, file, |at, visit| self.scan(&self.buckets[at], progress, visit))?;
            if is_ours {
                oxetcd_storage_bolt::internal::sign(file)?;
            }
            Ok(())
        })
    }

    /// Copies the tables into the empty `engine`, without syncing.
    ///
    /// # Errors
    /// When the file is damaged, or the engine fails.
    pub fn copy_into(&self, engine: &dyn Engine, progress: &mut Progress<'_>) -> Result<(), DatadirError> {
        import(engine, Durability::Buffered, |table, visit| {
            Ok(self.scan(table.name().as_bytes(), progress, visit)?)
        })
    }

    /// Visits all records, table by table and in key order, until the visitor breaks.
    ///
    /// # Errors
    /// When the file is damaged.
    pub fn visit<B>(
        &self,
        progress: &mut Progress<'_>,
        mut visit: impl FnMut(Table, &[u8], &[u8]) -> ControlFlow<B>,
    ) -> Result<ControlFlow<B>, DatadirError> {
        for table in Table::ALL {
            let mut broken = None;
            self.scan(table.name().as_bytes(), progress, &mut |key, value| {
                visit(table, key, value).map_break(|b| broken = Some(b))
            })?;
            if let Some(broken) = broken {
                return Ok(ControlFlow::Break(broken));
            }
        }
        Ok(ControlFlow::Continue(()))
    }

    fn scan(&self, bucket: &[u8], progress: &mut Progress<'_>, visit: &mut Visit<'_>) -> Result<(), Error> {
        let changed = std::str::from_utf8(bucket).ok().and_then(|name| self.tables.get(name));
        if let Some(records) = changed {
            let _ = records.iter().try_for_each(|(key, value)| visit(key, value));
            return Ok(());
        }
        let mut stopped = false;
        self.reader.scan_if_present(bucket, b"", &mut |key, value| {
            progress((key.len() + value.len()) as u64);
            let next = visit(key, value);
            stopped = next.is_break();
            next
        })?;
        if let (Some((key, record)), false) = (&self.last_key, stopped)
            && bucket == Table::Key.name().as_bytes()
        {
            let _ = visit(key, record);
        }
        Ok(())
    }
}
