//! A database file as a read-only engine, so that code written for a store also works on a file.

use oxetcd_storage::{Batch, Checkpoint, Durability, Engine, Error, Result, Size, Table, Visit};
use oxetcd_storage_bolt::Reader;
use std::{ops::ControlFlow, sync::Arc};

/// A read-only engine over a database file.
pub struct FileEngine(Arc<Reader>);

impl FileEngine {
    /// Wraps an open database file.
    pub fn new(reader: Reader) -> Self {
        FileEngine(Arc::new(reader))
    }

    fn visit(&self, table: Table, from: &[u8], visit: &mut Visit<'_>) -> Result<()> {
        self.0.scan_if_present(table.name().as_bytes(), from, visit).map_err(failed)
    }
}

impl Engine for FileEngine {
    fn name(&self) -> &'static str {
        "bbolt file"
    }

    fn get(&self, table: Table, key: &[u8]) -> Result<Option<bytes::Bytes>> {
        match self.0.get(table.name().as_bytes(), key) {
            Err(oxetcd_storage_bolt::Error::NoBucket(_)) => Ok(None),
            found => Ok(found.map_err(failed)?.map(Into::into)),
        }
    }

    fn scan(&self, table: Table, from: &[u8], to: Option<&[u8]>, visit: &mut Visit<'_>) -> Result<()> {
        self.visit(table, from, &mut |key, value| {
            if to.is_some_and(|to| key >= to) { ControlFlow::Break(()) } else { visit(key, value) }
        })
    }

    fn commit(&self, _batch: &Batch, _durability: Durability) -> Result<()> {
        Err(Error::Engine { engine: self.name(), message: "it is open for reading only".to_owned() })
    }

    fn size(&self) -> Result<Size> {
        Ok(Size { total_bytes: self.0.bytes(), in_use_bytes: self.0.bytes() })
    }

    fn checkpoint(&self) -> Result<Box<dyn Checkpoint>> {
        // The file does not change while its reader holds the lock.
        Ok(Box::new(FileEngine(self.0.clone())))
    }
}

impl Checkpoint for FileEngine {
    fn scan(&self, table: Table, from: &[u8], visit: &mut Visit<'_>) -> Result<()> {
        self.visit(table, from, visit)
    }
}

fn failed(error: oxetcd_storage_bolt::Error) -> Error {
    Error::Corrupt(error.to_string())
}
