//! Exports an engine's checkpoint as a database in etcd's file format: for clients, for lagging members, and
//! for a return to etcd.
//!
//! The raft configuration, the members and the applied index come from the same checkpoint as the keys, so
//! the database is consistent and self-contained.

use crate::{DatadirError, conf_state, v2_membership};
use oxetcd_consensus::raftpb::{Snapshot, SnapshotMetadata};
use oxetcd_fs::Replacement;
use oxetcd_machine::{
    Members, V2Records,
    meta::{self, Notes},
};
use oxetcd_storage::{
    Batch, Buffer, Checkpoint, Durability, Engine, Memory, Table, Visit, internal::FileCopy,
};
use oxetcd_storage_bolt::{ExportError, Layout, internal::checksum::Appender, plan, write};
use std::{fs::File, io::Write, ops::ControlFlow, path::Path, sync::Arc};

/// Why an export failed.
pub type ExportFailure = ExportError<oxetcd_storage::Error>;

/// The membership tables, which are small.
const MEMBERSHIP: [Table; 3] = [Table::Members, Table::MembersRemoved, Table::Cluster];
/// The first storage version that is recorded in the database.
pub(crate) const FIRST_RECORDED_VERSION: (u64, u64) = (3, 6);

/// A pending export of a checkpoint.
pub struct Export {
    checkpoint: Box<dyn Checkpoint>,
    notes: Notes,
}

impl Export {
    /// Prepares the export of `checkpoint`.
    ///
    /// # Errors
    /// When the engine cannot be read.
    pub fn new(checkpoint: Box<dyn Checkpoint>) -> oxetcd_storage::Result<Self> {
        let mut notes = Notes::default();
        checkpoint.scan(Table::Meta, &[], &mut |key, value| {
            notes.take(key, value);
            ControlFlow::Continue(())
        })?;
        Ok(Export { checkpoint, notes })
    }

    /// The last entry that the checkpoint covers.
    pub fn applied(&self) -> meta::Applied {
        self.notes.applied
    }

    /// The storage version; empty when none is recorded.
    pub fn storage_version(&self) -> &str {
        self.notes.storage_version.as_deref().unwrap_or_default()
    }

    /// The raft snapshot that corresponds to this database, also used for `.snap` files.
    ///
    /// # Errors
    /// When the engine cannot be read, or is damaged.
    pub fn raft_snapshot(&self) -> Result<Snapshot, DatadirError> {
        let conf_state = self.notes.conf_state.as_deref().map(conf_state::decode_conf_state).transpose()?;
        let applied = self.notes.applied;
        let metadata = SnapshotMetadata { conf_state, index: Some(applied.index), term: Some(applied.term) };
        let members = self.members()?;
        let (cluster, _) = v2_membership::cluster(&members);
        let records = V2Records::in_checkpoint(&*self.checkpoint)?;
        let data = Some(v2_membership::save(&records.to_tree()?, &cluster)?.into());
        Ok(Snapshot { data, metadata: Some(metadata) })
    }

    fn members(&self) -> oxetcd_storage::Result<Members> {
        let mut batch = Batch::new();
        for table in MEMBERSHIP {
            self.checkpoint.scan(table, &[], &mut |key, value| {
                batch.put(table, key.to_vec(), value.to_vec());
                ControlFlow::Continue(())
            })?;
        }
        let tables = Memory::new();
        tables.commit(&batch, Durability::Buffered)?;
        Members::open(&Buffer::new(Arc::new(tables)))
    }

    /// Computes the file's layout, in a full pass over the data.
    ///
    /// # Errors
    /// When the engine cannot be read, or a record exceeds bbolt's limits.
    pub fn plan(&self) -> Result<Layout, ExportFailure> {
        plan(&buckets(), |at, visit| self.scan(Table::ALL[at], visit))
    }

    /// Writes the planned file sequentially, and returns `out`.
    ///
    /// # Errors
    /// As [`Export::plan`], and when `out` fails.
    pub fn write<W: Write>(&self, layout: Layout, out: W) -> Result<W, ExportFailure> {
        write(&buckets(), layout, out, |at, visit| self.scan(Table::ALL[at], visit))
    }

    /// Plans a snapshot in the cheaper of two ways: as a copy of the engine's file, or as [`Export::plan`]
    /// does.
    ///
    /// # Errors
    /// As [`Export::plan`].
    pub fn snapshot_file(&self) -> Result<SnapshotFile<'_>, ExportFailure> {
        let copy = if self.omits_storage_version() {
            None
        } else {
            self.checkpoint.file_copy().map_err(ExportError::Scan)?
        };
        Ok(SnapshotFile(match copy {
            Some(copy) => Source::Pages(copy),
            None => Source::Records(self, self.plan()?),
        }))
    }

    /// Whether the export must leave out the storage version key. etcd before 3.6 recognises its storage
    /// version by the absence of that key.
    fn omits_storage_version(&self) -> bool {
        let is_recorded = meta::version_parts(self.storage_version())
            .is_some_and(|version| version >= FIRST_RECORDED_VERSION);
        self.notes.storage_version.is_some() && !is_recorded
    }

    /// Signs a written file that stays in the data directory, so that the next start does not treat it as
    /// last written by etcd.
    ///
    /// # Errors
    /// When the file cannot be read or written.
    pub fn sign(file: &File) -> Result<(), DatadirError> {
        Ok(oxetcd_storage_bolt::internal::sign(file)?)
    }

    fn scan(&self, table: Table, visit: &mut Visit<'_>) -> oxetcd_storage::Result<()> {
        if table != Table::Meta || !self.omits_storage_version() {
            return self.checkpoint.scan(table, &[], visit);
        }
        self.checkpoint.scan(table, &[], &mut |key, value| {
            if key == meta::STORAGE_VERSION { ControlFlow::Continue(()) } else { visit(key, value) }
        })
    }
}

/// A planned snapshot.
pub struct SnapshotFile<'a>(Source<'a>);

enum Source<'a> {
    Pages(Box<dyn FileCopy + 'a>),
    Records(&'a Export, Layout),
}

impl SnapshotFile<'_> {
    /// Its exact length.
    pub fn bytes(&self) -> u64 {
        match &self.0 {
            Source::Pages(copy) => copy.bytes(),
            Source::Records(_, layout) => layout.bytes(),
        }
    }

    /// Writes it sequentially, and returns `out`.
    ///
    /// # Errors
    /// As [`Export::write`].
    pub fn write<W: Write>(&self, mut out: W) -> Result<W, ExportFailure> {
        match &self.0 {
            Source::Pages(copy) => {
                let written = copy.write(&mut out, &mut |_| Ok(())).map_err(ExportError::Scan)?;
                written.map(|()| out).map_err(|error| ExportError::Bolt(error.into()))
            }
            Source::Records(export, layout) => export.write(*layout, out),
        }
    }

    /// As [`SnapshotFile::write`], and appends the checksum of a saved snapshot.
    ///
    /// # Errors
    /// As [`Export::write`].
    pub fn write_with_checksum<W: Write>(&self, out: W) -> Result<W, ExportFailure> {
        self.write(Appender::new(out))?.finish().map_err(|error| ExportError::Bolt(error.into()))
    }
}

/// Replaces the database file at `path` with what `write` writes, through a [`Replacement`].
///
/// # Errors
/// Those of `write` and of the [`Replacement`].
pub fn replace_file(
    path: &Path,
    write: impl FnOnce(&File) -> Result<(), DatadirError>,
) -> Result<(), DatadirError> {
    let replace = || {
        let new = Replacement::begin_database(path)?;
        write(new.file())?;
        Ok(new.commit()?)
    };
    replace().map_err(|error| DatadirError::Write { path: path.to_owned(), source: Box::new(error) })
}

fn buckets() -> [&'static str; Table::ALL.len()] {
    Table::ALL.map(Table::name)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Database;

    fn exported(version: &str) -> Result<(Notes, Notes), DatadirError> {
        let notes = Notes {
            applied: meta::Applied { index: 7, term: 2 },
            conf_state: Some(br#"{"voters":[5],"auto_leave":false}"#.to_vec()),
            storage_version: Some(version.to_owned()),
        };
        let engine = Memory::new();
        let mut batch = Batch::new();
        notes.put_into(&mut batch);
        batch.put(Table::Members, &b"5"[..], &br#"{"id":5,"peerURLs":["http://a:1"]}"#[..]);
        batch.put(Table::Key, vec![1; 17], vec![2; 100_000]);
        engine.commit(&batch, Durability::Buffered)?;
        let export = Export::new(engine.checkpoint()?);
        let export = export?;

        let metadata = export.raft_snapshot()?.metadata.unwrap_or_default();
        assert_eq!((metadata.index(), metadata.term()), (7, 2));
        assert_eq!(metadata.conf_state.map(|state| state.voters), Some(vec![5]));

        let file = tempfile::NamedTempFile::new()?;
        let layout = export.plan()?;
        export.write(layout, file.as_file())?;
        let database = Database::open_file(file.path())?;
        let copy = Memory::new();
        database.copy_into(&copy)?;
        let value = copy.get(Table::Key, &[1; 17])?;
        assert_eq!(value.as_deref(), Some(&[2; 100_000][..]));
        Ok((notes, database.read_notes()?))
    }

    #[test]
    fn exported_database_keeps_its_metadata() -> Result<(), DatadirError> {
        let (notes, found) = exported("3.7.0")?;
        assert_eq!(found, notes);
        Ok(())
    }

    #[test]
    fn export_before_3_6_omits_storage_version() -> Result<(), DatadirError> {
        let (notes, found) = exported("3.5.0")?;
        assert_eq!(found, Notes { storage_version: None, ..notes });
        Ok(())
    }
}
