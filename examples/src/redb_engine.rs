//! A storage engine over redb. It syncs every commit, and does not defragment.

use bytes::Bytes;
use oxetcd_storage::{
    Batch, Checkpoint, Durability, Engine, EngineFactory, Error, Result, Size, Table, Visit, fs::LockedDir,
};
use parking_lot::RwLock;
use redb::{
    Database, ReadTransaction, ReadableDatabase, ReadableTable, ReadableTableMetadata, TableDefinition,
    TableError, backends::FileBackend,
};
use std::{
    fs::{self, File},
    io::ErrorKind,
    ops::ControlFlow,
    path::{Path, PathBuf},
    sync::{
        Arc,
        atomic::{AtomicI64, Ordering},
    },
};

/// The engine factory for `Member::launch_with`.
pub struct RedbFactory;

impl EngineFactory for RedbFactory {
    fn name(&self) -> &str {
        "redb"
    }

    fn open(&self, dir: &Path) -> Result<Arc<dyn Engine>> {
        Ok(Arc::new(Redb::open(dir)?))
    }
}

/// One redb file.
pub struct Redb {
    file: File,
    /// `None` after a write has failed, until the next call reopens it.
    database: RwLock<Option<Database>>,
    /// The size of all keys and values. redb would read the whole file to tell it.
    live_bytes: AtomicI64,
    /// A file that keeps some disk space for deletions, which redb cannot commit on a full disk either.
    reserve: PathBuf,
    /// Keeps other processes out. redb's own lock ends when any instance on `file` is dropped.
    _lock: LockedDir,
}

impl Redb {
    /// Opens or creates the file in `dir`.
    pub fn open(dir: &Path) -> Result<Redb> {
        let lock = LockedDir::lock(dir)?;
        let path = dir.join("data.redb");
        let file = File::options().read(true).write(true).create(true).truncate(false).open(path)?;
        let reserve = dir.join("reserve");
        let engine =
            Redb { file, reserve, database: RwLock::new(None), live_bytes: AtomicI64::new(0), _lock: lock };
        let txn = engine.with(|database| database.begin_read().map_err(error))?;
        for table in txn.list_tables().map_err(error)? {
            let stats = txn.open_untyped_table(table).map_err(error)?.stats().map_err(error)?;
            engine.live_bytes.fetch_add(stats.stored_bytes() as i64, Ordering::Relaxed);
        }
        if fs::write(&engine.reserve, vec![0; 1 << 20]).is_err() {
            let _ = fs::remove_file(&engine.reserve);
        }
        Ok(engine)
    }

    /// Runs `work` on the database, which it opens if necessary.
    fn with<T>(&self, work: impl FnOnce(&Database) -> Result<T>) -> Result<T> {
        if let Some(database) = &*self.database.read() {
            return work(database);
        }
        let mut closed = self.database.write();
        let database = match closed.take() {
            Some(database) => database,
            // A checkpoint may still hold the failed instance, and with it redb's file lock. A duplicate of
            // the descriptor shares that lock, whereas opening the path again would conflict with it.
            None => Database::builder()
                .create_with_backend(FileBackend::new(self.file.try_clone()?))
                .map_err(error)?,
        };
        work(closed.insert(database))
    }
}

impl Engine for Redb {
    fn name(&self) -> &'static str {
        "redb"
    }

    fn get(&self, table: Table, key: &[u8]) -> Result<Option<Bytes>> {
        let mut found = None;
        self.scan(table, key, None, &mut |first, value| {
            found = (first == key).then(|| Bytes::copy_from_slice(value));
            ControlFlow::Break(())
        })?;
        Ok(found)
    }

    fn scan(&self, table: Table, from: &[u8], to: Option<&[u8]>, visit: &mut Visit<'_>) -> Result<()> {
        self.checkpoint()?.scan(table, from, &mut |key, value| {
            if to.is_some_and(|to| key >= to) { ControlFlow::Break(()) } else { visit(key, value) }
        })
    }

    fn commit(&self, batch: &Batch, _: Durability) -> Result<()> {
        let written = self.with(|database| write(database, batch));
        if let Err(Error::Full(_)) = written {
            // After an I/O error redb refuses every call until it is opened again.
            *self.database.write() = None;
            if batch.may_use_reserve() && fs::remove_file(&self.reserve).is_ok() {
                return self.commit(batch, Durability::Synced);
            }
        }
        self.live_bytes.fetch_add(written?, Ordering::Relaxed);
        Ok(())
    }

    fn sync(&self) -> Result<()> {
        // Every commit is synced.
        Ok(())
    }

    fn size(&self) -> Result<Size> {
        let total_bytes = self.file.metadata()?.len();
        let live_bytes = self.live_bytes.load(Ordering::Relaxed).max(0) as u64;
        Ok(Size { total_bytes, in_use_bytes: live_bytes.min(total_bytes) })
    }

    fn checkpoint(&self) -> Result<Box<dyn Checkpoint>> {
        Ok(Box::new(View(self.with(|database| database.begin_read().map_err(error))?)))
    }
}

struct View(ReadTransaction);

impl Checkpoint for View {
    fn scan(&self, table: Table, from: &[u8], visit: &mut Visit<'_>) -> Result<()> {
        let table = match self.0.open_table(definition(table)) {
            Err(TableError::TableDoesNotExist(_)) => return Ok(()),
            opened => opened.map_err(error)?,
        };
        for record in table.range(from..).map_err(error)? {
            let (key, value) = record.map_err(error)?;
            if visit(key.value(), value.value()).is_break() {
                break;
            }
        }
        Ok(())
    }
}

/// Commits `batch`, and returns by how many bytes the keys and values have grown.
fn write(database: &Database, batch: &Batch) -> Result<i64> {
    let mut growth_bytes = 0;
    let txn = database.begin_write().map_err(error)?;
    for ops in batch.ops().chunk_by(|a, b| a.table == b.table) {
        let mut table = txn.open_table(definition(ops[0].table)).map_err(error)?;
        for op in ops {
            let old = match &op.value {
                _ if op.key.is_empty() => return Err(other("a key must not be empty")),
                Some(value) => table.insert(&op.key[..], &value[..]).map_err(error)?,
                None => table.remove(&op.key[..]).map_err(error)?,
            };
            let record_bytes = |value: &[u8]| (op.key.len() + value.len()) as i64;
            growth_bytes += op.value.as_deref().map_or(0, record_bytes);
            growth_bytes -= old.map_or(0, |old| record_bytes(old.value()));
        }
    }
    txn.commit().map_err(error)?;
    Ok(growth_bytes)
}

fn definition(table: Table) -> TableDefinition<'static, &'static [u8], &'static [u8]> {
    TableDefinition::new(table.name())
}

fn error(error: impl Into<redb::Error>) -> Error {
    match error.into() {
        error @ redb::Error::DatabaseAlreadyOpen => Error::Locked(error.to_string()),
        redb::Error::Corrupted(cause) => Error::Corrupt(cause),
        redb::Error::Io(error) => match error.kind() {
            ErrorKind::StorageFull | ErrorKind::FileTooLarge => Error::Full(error.to_string()),
            ErrorKind::InvalidData => Error::Corrupt(error.to_string()),
            _ => Error::Io(error),
        },
        error => other(&error.to_string()),
    }
}

fn other(message: &str) -> Error {
    Error::Engine { engine: "redb", message: message.to_owned() }
}
