//! The `Engine` trait: everything that a member needs from storage.

use crate::{Batch, Remote, Result, Table, record_sum::RecordSum};
use bytes::Bytes;
use std::{
    io::{self, Write},
    ops::ControlFlow,
};

/// A key that table `meta` never keeps. The default of [`Engine::sync`] writes and deletes it.
const SYNC_KEY: &str = "oxetcdSync";

/// Visitor of a scan: gets each key and value in ascending key order, and returns whether to continue. The
/// slices are valid only during the call.
pub type Visit<'a> = dyn FnMut(&[u8], &[u8]) -> ControlFlow<()> + 'a;

/// Visitor of a multi-key lookup: gets a key's index and its value (`None` if it is missing), and returns
/// whether to continue. The slice is valid only during the call.
pub type VisitFound<'a> = dyn FnMut(usize, Option<&[u8]>) -> ControlFlow<()> + 'a;

/// How durable a commit must be when it returns.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Durability {
    /// Synced to disk: it survives a power cut, and so do all earlier commits.
    Synced,
    /// At least written to the operating system. A power cut may lose the latest batches, but only whole
    /// ones, and the files stay readable. An engine may sync anyway.
    Buffered,
}

/// The size of an engine.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Size {
    /// Bytes of its files (or of memory).
    pub total_bytes: u64,
    /// Bytes of those that hold live data; the rest is reused by later writes. The quota counts these, so
    /// space that only an open [`Checkpoint`] still needs is not among them. An engine that compresses may
    /// give an upper bound.
    pub in_use_bytes: u64,
}

/// Ordered byte tables with an atomic batch.
///
/// All methods may be called from several threads at once. Writers are serialised. Readers wait for a writer
/// at most while it publishes a commit, and see all of a batch or none of it.
///
/// # Examples
/// ```
/// use oxetcd_storage::{Batch, Durability, Engine, Memory, Table};
///
/// let engine = Memory::new();
/// engine.commit(Batch::new().put(Table::Key, "job", "queued"), Durability::Synced)?;
/// assert_eq!(engine.get(Table::Key, b"job")?, Some("queued".into()));
/// assert_eq!(engine.get(Table::Meta, b"job")?, None); // Each table has its own keys.
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
pub trait Engine: Send + Sync + 'static {
    /// Name by which the server's `--backend` picks it: `memory`, `lmdb` ...
    fn name(&self) -> &'static str;

    /// The value of `key`, if there is one.
    ///
    /// # Errors
    /// On any failure to read; the caller stops the member.
    fn get(&self, table: Table, key: &[u8]) -> Result<Option<Bytes>>;

    /// Looks up `keys` in order and passes each index and value (`None` if missing) to `visit`, without
    /// copying where possible. Uses one consistent view of the table if the engine can do so cheaply.
    ///
    /// # Errors
    /// As [`Engine::get`].
    fn get_many(&self, table: Table, keys: &[&[u8]], visit: &mut VisitFound<'_>) -> Result<()> {
        for (at, key) in keys.iter().enumerate() {
            if visit(at, self.get(table, key)?.as_deref()).is_break() {
                break;
            }
        }
        Ok(())
    }

    /// Visits keys from `from` (included) up to `to` (excluded; `None`: to the end) in ascending order, in
    /// one consistent view, until the visitor breaks. Visits nothing if `to` is not above `from`. The visitor
    /// may itself read from the engine.
    ///
    /// # Errors
    /// As [`Engine::get`].
    fn scan(&self, table: Table, from: &[u8], to: Option<&[u8]>, visit: &mut Visit<'_>) -> Result<()>;

    /// Writes `batch` atomically, also across a crash. A batch with an empty key must be rejected. An engine
    /// may skip a batch without changes, even a synced one: call [`Engine::sync`] instead.
    ///
    /// The one exception is a batch that a compaction has marked: an engine may commit its first deletions
    /// ahead of the rest, even if that then fails.
    ///
    /// # Errors
    /// [`Error::Full`](crate::Error::Full) when there is no space: nothing was written, and the engine stays
    /// usable for reads and for commits that free space. After any other error the engine must not be written
    /// again.
    fn commit(&self, batch: &Batch, durability: Durability) -> Result<()>;

    /// Makes all earlier commits survive a power cut. It changes no record.
    ///
    /// The default commits a synced batch that writes a key and deletes it again, because many libraries skip
    /// a transaction that writes nothing. Override it if there is a cheaper way, and forward it in a wrapper.
    ///
    /// # Errors
    /// As [`Engine::commit`].
    fn sync(&self) -> Result<()> {
        if self.is_read_only() {
            return Ok(());
        }
        let mut batch = Batch::new();
        batch.put(Table::Meta, SYNC_KEY, "").delete(Table::Meta, SYNC_KEY);
        self.commit(&batch, Durability::Synced)
    }

    /// The current size.
    ///
    /// # Errors
    /// As [`Engine::get`].
    fn size(&self) -> Result<Size>;

    /// Returns unused space to the operating system. Reads continue; commits may block.
    ///
    /// # Errors
    /// As [`Engine::commit`]; after an error the engine holds what it held before.
    fn defragment(&self) -> Result<()> {
        Ok(())
    }

    /// A consistent view of all tables as of now, unaffected by later commits.
    ///
    /// # Errors
    /// As [`Engine::get`].
    fn checkpoint(&self) -> Result<Box<dyn Checkpoint>>;

    /// Whether the engine refuses every commit. `oxetcd-db` then attempts none.
    fn is_read_only(&self) -> bool {
        false
    }

    /// Whether the engine's file is a backup, whose checksum the first commit would destroy. `oxetcd-db` then
    /// commits nothing before its program writes.
    fn is_backup(&self) -> bool {
        false
    }

    /// Checks that the next open would find the files that this engine writes. It may block.
    ///
    /// # Errors
    /// When they were removed, moved or replaced.
    #[doc(hidden)]
    fn check_files(&self) -> Result<()> {
        Ok(())
    }

    /// `Some` if the engine keeps its records on another machine.
    fn remote(&self) -> Option<&dyn Remote> {
        None
    }

    /// `Some` if the engine can store the token that ties a cache of the key index to its data.
    #[doc(hidden)]
    fn resumable(&self) -> Option<&dyn Resumable> {
        None
    }
}

/// All tables at one point in time.
pub trait Checkpoint: Send {
    /// Visits keys from `from` (included) in ascending order until the visitor breaks.
    ///
    /// # Errors
    /// As [`Engine::get`].
    fn scan(&self, table: Table, from: &[u8], visit: &mut Visit<'_>) -> Result<()>;

    /// Plans a copy of the engine's own file, if that is the better way to export these tables.
    ///
    /// # Errors
    /// As [`Engine::get`].
    #[doc(hidden)]
    fn file_copy(&self) -> Result<Option<Box<dyn FileCopy + '_>>> {
        Ok(None)
    }
}

/// A checkpoint as a bbolt file, made by copying pages.
pub trait FileCopy {
    /// Exact length of the file.
    fn bytes(&self) -> u64;

    /// Writes the file. Before the file is complete, `check` gets the sum of the key table's records.
    ///
    /// # Errors
    /// The outer error is that of the engine or of `check`, and the inner one that of `out`.
    fn write(
        &self,
        out: &mut dyn Write,
        check: &mut dyn FnMut(RecordSum) -> Result<()>,
    ) -> Result<io::Result<()>>;
}

/// An engine that lets a member start from a cache of the key index, without reading all records.
///
/// A *token* is a random number that identifies a state of the cache. The engine stores it with each commit.
/// Any other program that writes the engine's files erases or invalidates the token, so a member that finds
/// its token knows that the cache still describes these records.
pub trait Resumable {
    /// The token of the newest commit.
    fn token(&self) -> Option<u128>;

    /// Makes all commits durable, and then stores `token` durably. In the other order, a power cut could
    /// leave a token whose cache lists records that the engine lacks.
    ///
    /// # Errors
    /// As [`Engine::commit`].
    fn set_token(&self, token: Option<u128>) -> Result<()>;

    /// Does the work that opening has skipped: checks all records, and finds the free pages. `visit` gets the
    /// records that the key table had at opening, in any order. Returns whether `visit` has seen them all. If
    /// it breaks, the next call starts from the beginning.
    ///
    /// # Errors
    /// As [`Engine::get`].
    fn finish_open(&self, visit: &mut Visit<'_>) -> Result<bool>;
}
