//! Makes another database file, such as a received snapshot, the engine's data.

use super::{Bolt, dense, error::failed, name::Name, store::Store};
use crate::LockedFile;
use bytes::Bytes;
use oxetcd_storage::{Batch, Durability, Engine, Error, Result, Table};
use std::{
    fs,
    io::ErrorKind,
    ops::ControlFlow,
    path::{Path, PathBuf},
};

/// Bytes of records in one commit of a copy in place.
const CHUNK_BYTES: usize = 8 << 20;

impl Bolt {
    /// Opens the database at `from` and durably moves it to `path`. An engine that is open on `path` keeps
    /// using the old file until it is dropped.
    ///
    /// If `path` is a mount point, the records are copied into it instead, which requires that it is not
    /// open. Table `meta` is written last and `from` is kept until then, so an interrupted copy can be
    /// repeated.
    ///
    /// # Errors
    /// As [`Bolt::open`]. A file that cannot be opened is not moved.
    pub fn adopt(from: &Path, path: impl Into<PathBuf>) -> Result<Self> {
        Bolt::adopt_with(from, &path.into(), Store::open)
    }

    /// As [`Bolt::adopt`], and passes the key table's records to `visit` in the order of the file. One
    /// sequential pass then serves the engine and the caller's index.
    ///
    /// # Errors
    /// As [`Bolt::adopt`].
    #[doc(hidden)]
    pub fn adopt_visiting(from: &Path, path: &Path, visit: &mut dyn FnMut(&[u8], &[u8])) -> Result<Self> {
        Bolt::adopt_with(from, path, |locked| Store::open_visiting(locked, visit))
    }

    fn adopt_with(
        from: &Path,
        path: &Path,
        open: impl FnOnce(LockedFile) -> crate::Result<Store>,
    ) -> Result<Self> {
        let name = Name::new(path)?;
        // Opening syncs the file and walks its trees. So the rename below never replaces the database with a
        // file that is incomplete on disk.
        let store = LockedFile::open_alone(from).and_then(open).map_err(failed)?;
        let adopted = match name.take_over(from, &store.file.locked) {
            Ok(()) => {
                name.sync()?;
                return Ok(Bolt::over(store, name));
            }
            // The path is a symbolic link to another file system. Copy the file there, and adopt the copy.
            Err(error) if error.kind() == ErrorKind::CrossesDevices => {
                let temporary = name.temporary(&store.file.locked)?;
                let copied = dense::copy(from, &temporary).map_err(|error| failed(error.into()));
                let adopted = copied.and_then(|()| Bolt::adopt(&temporary, name.path()));
                adopted.inspect_err(|_| drop(fs::remove_file(&temporary)))?
            }
            // The path is a mount point, which no rename can replace.
            Err(error) if error.kind() == ErrorKind::ResourceBusy => {
                let target = Bolt::open(name.path()).map_err(|cause| match cause {
                    Error::Locked(_) => Error::Locked(format!("{error}, or start again to copy into it")),
                    cause => cause,
                })?;
                overwrite(&target, &Bolt::over(store, Name::new(from)?))?;
                target
            }
            Err(error) => return Err(error.into()),
        };
        // Both ways of copying have synced the data at `path`, so `from` is no longer the only copy.
        fs::remove_file(from)?;
        Ok(adopted)
    }
}

/// Replaces the records of `target` with those of `source`, in many commits. Table `meta` is replaced last
/// and in one commit, because its applied index declares the copy complete.
///
/// A crash in between leaves a mix of both databases under the old applied index. A member never serves that
/// mix: the index is below that of its log's snapshot, so startup adopts the source again.
fn overwrite(target: &Bolt, source: &Bolt) -> Result<()> {
    for table in Table::ALL.into_iter().filter(|table| *table != Table::Meta).chain([Table::Meta]) {
        let mut batch = Batch::new();
        let mut bytes = 0;
        // Delete the table's old records, and then put the new ones.
        for (engine, is_deletion) in [(target, true), (source, false)] {
            let mut committed = Ok(());
            engine.scan(table, b"", None, &mut |key, value| {
                bytes += key.len() + value.len();
                let key = Bytes::copy_from_slice(key);
                if is_deletion {
                    batch.delete(table, key);
                } else {
                    batch.put(table, key, Bytes::copy_from_slice(value));
                }
                if bytes >= CHUNK_BYTES && table != Table::Meta {
                    (committed, bytes) = (target.commit(&std::mem::take(&mut batch), Durability::Synced), 0);
                }
                if committed.is_ok() { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
            })?;
            committed?;
        }
        target.commit(&batch, Durability::Synced)?;
    }
    Ok(())
}
