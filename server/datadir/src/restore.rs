//! Restores a snapshot into a new data directory: the data of the old cluster with the membership of a new
//! one.
//!
//! Keys, leases, users, roles and alarms are kept, and so is the v2 tree if oxetcd made the snapshot. The
//! membership and the applied index are reset. The data is written to `member/snap/db`, which etcd and oxetcd
//! both open, or directly into the chosen engine.

use crate::{
    Altered, DatadirError, EngineDir, EngineOptions, Marker,
    altered::Progress,
    bump,
    checksum::check_hash,
    ensure_complete,
    new_dir::{NewDir, can_take_wal, is_vacant},
    new_log::InitialCluster,
};
use oxetcd_fs::DataDir;
use oxetcd_machine::{
    MemberId, V2Records,
    meta::{CHECKPOINT_TERM, Notes},
};
use oxetcd_storage::{Batch, Buffer, Durability, Engine, Memory, Table};
use oxetcd_storage_bolt::Reader;
use oxetcd_v2::Tree;
use std::{
    path::{Path, PathBuf},
    sync::Arc,
};

/// Key of the raft configuration.
const CONF_STATE: &[u8] = b"confState";

/// A member of the cluster that a [`Restore`] creates.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Member {
    /// Its id.
    pub id: u64,
    /// Its peer URLs.
    pub peer_urls: Vec<String>,
    /// Whether it is a non-voting learner.
    pub is_learner: bool,
    /// Its name.
    pub name: String,
    /// Its client URLs.
    pub client_urls: Vec<String>,
}

impl From<Member> for oxetcd_machine::Member {
    fn from(Member { id, peer_urls, is_learner, name, client_urls }: Member) -> Self {
        Self { id: MemberId::new(id), peer_urls, is_learner, name, client_urls }
    }
}

/// Source, target and options of a restore.
#[derive(Clone, Debug)]
pub struct Restore {
    /// The snapshot.
    pub snapshot: PathBuf,
    /// The data directory to create. It may exist if it holds nothing but `lost+found` and the WAL directory,
    /// also in `member`; its owner then owns the new files.
    pub data_dir: PathBuf,
    /// The WAL directory. It may exist if it holds no WAL.
    pub wal_dir: PathBuf,
    /// The members of the new cluster.
    pub members: Vec<Member>,
    /// Id of the member to restore.
    pub me: u64,
    /// Whether to skip verifying the snapshot's trailing checksum.
    pub skip_hash_check: bool,
    /// Revisions to skip, so that clients never see one twice. All older revisions are compacted. See
    /// [`bump::safe_amount`].
    pub bump_revision: u64,
    /// The engine to restore into; `None` for a database in etcd's own format.
    pub backend: Option<String>,
}

impl Restore {
    /// Creates the data directory. `progress` receives byte counts, which cover the snapshot twice: once for
    /// the checksum and once for the copy.
    ///
    /// # Errors
    /// When the snapshot is damaged, the data directory is not empty, or a write fails. No partial data
    /// directory is left behind.
    pub fn execute(&self, progress: &mut Progress<'_>) -> Result<(), DatadirError> {
        self.execute_with(None, progress)
    }

    /// As [`Restore::execute`], for one of several members whose [`bump::safe_amount`] was computed without a clock.
    /// The members replace that revision at their first startup.
    ///
    /// # Errors
    /// As [`Restore::execute`].
    pub fn execute_provisionally(&self, progress: &mut Progress<'_>) -> Result<(), DatadirError> {
        self.execute_with(Some(Marker::Restored), progress)
    }

    fn execute_with(&self, marker: Option<Marker>, progress: &mut Progress<'_>) -> Result<(), DatadirError> {
        self.check_target()?;
        let source = RestoreSource::open(&self.snapshot, self.skip_hash_check, progress)?;
        // The snapshot is verified before anything is created. Until `finish`, the directory is marked as
        // incomplete, so that no member starts from half a restore.
        let mut new = NewDir::begin(&self.data_dir, &self.wal_dir)?;
        self.make(&source.reader, &mut new, progress)?;
        // The vote on an earlier restore would make the member continue at that restore's revision.
        new.clear(Marker::Restored)?;
        marker.map_or(Ok(()), |marker| new.store(marker))?;
        new.finish()
    }

    fn check_target(&self) -> Result<(), DatadirError> {
        ensure_complete(&self.data_dir)?;
        if self.data_dir.try_exists().unwrap_or(true) && !is_vacant(&self.data_dir, &self.wal_dir) {
            return Err(DatadirError::DataDirNotEmpty { data_dir: self.data_dir.clone() });
        }
        if self.wal_dir.exists() && !can_take_wal(&self.wal_dir) {
            return Err(DatadirError::WalDirExists { wal_dir: self.wal_dir.clone() });
        }
        Ok(())
    }

    fn make(
        &self,
        reader: &Reader,
        new: &mut NewDir,
        progress: &mut Progress<'_>,
    ) -> Result<(), DatadirError> {
        let snap_dir = &new.snap_dir();
        let members = self.members.iter().cloned().map(Into::into).collect();
        let cluster = InitialCluster::new(members, MemberId::new(self.me));
        let damaged = DatadirError::in_database(&self.snapshot);
        let mut altered = Altered::new(reader).map_err(damaged)?;
        replace_members(&mut altered, &cluster).map_err(damaged)?;
        if self.bump_revision > 0 {
            bump::by(&self.snapshot, reader, &mut altered, self.bump_revision)?;
        }
        match self.backend.as_deref().filter(|name| *name != crate::engine::BOLT) {
            None => altered.write_to(&snap_dir.join(DataDir::DATABASE), progress)?,
            Some(name) => {
                let home = EngineDir::for_engine(name, snap_dir, EngineOptions { max_bytes: None })?;
                if home.is_volatile() {
                    return Err(DatadirError::VolatileRestore);
                }
                home.build(cluster.applied.index, |engine| altered.copy_into(engine, progress))?;
            }
        }
        cluster.write(new, &v2_tree(&mut altered)?)
    }
}

/// The v2 tree stored in the snapshot.
fn v2_tree(altered: &mut Altered<'_>) -> Result<Tree, DatadirError> {
    let mut batch = Batch::new();
    for (key, value) in altered.table(Table::Meta)?.iter() {
        batch.put(Table::Meta, key.clone(), value.clone());
    }
    let meta = Memory::new();
    meta.commit(&batch, Durability::Buffered)?;
    Ok(V2Records::in_buffer(&Buffer::new(Arc::new(meta)))?.to_tree()?)
}

/// Removes the records that are valid only for the cluster and the log that a snapshot came from. Every
/// restore begins with this, and then sets the applied index of its own log.
fn forget_cluster(altered: &mut Altered<'_>) -> Result<(), oxetcd_storage_bolt::Error> {
    altered.table(Table::Members)?.clear();
    altered.table(Table::MembersRemoved)?.clear();
    let meta = altered.table(Table::Meta)?;
    meta.remove(CONF_STATE);
    meta.remove(bump::SEEN);
    // Invalidates the lease checkpoints: terms restart, and leases may have been renewed since the backup.
    meta.remove(CHECKPOINT_TERM);
    Ok(())
}

/// Replaces the old cluster's members with the new ones.
fn replace_members(
    altered: &mut Altered<'_>,
    cluster: &InitialCluster,
) -> Result<(), oxetcd_storage_bolt::Error> {
    forget_cluster(altered)?;
    altered.table(Table::Members)?.extend(cluster.records());
    let mut batch = Batch::new();
    let notes = Notes {
        applied: cluster.applied,
        conf_state: Some(cluster.conf_state.clone()),
        storage_version: None,
    };
    notes.put_into(&mut batch);
    let meta = altered.table(Table::Meta)?;
    for op in batch.ops() {
        meta.insert(op.key.to_vec(), op.value.as_deref().unwrap_or_default().to_vec());
    }
    Ok(())
}

/// An open snapshot whose checksum was verified, as the source of a restore into something other than a data
/// directory.
pub struct RestoreSource {
    path: PathBuf,
    reader: Reader,
}

impl RestoreSource {
    /// Verifies and opens a snapshot. `progress` receives the bytes that were hashed.
    ///
    /// # Errors
    /// When it cannot be read, or is damaged.
    pub fn open(
        path: &Path,
        skip_hash_check: bool,
        progress: &mut Progress<'_>,
    ) -> Result<Self, DatadirError> {
        check_hash(path, skip_hash_check, progress)?;
        let reader = Reader::open(path).map_err(|source| DatadirError::opening(path, source))?;
        Ok(RestoreSource { path: path.into(), reader })
    }

    /// The source's tables without members or valid lease checkpoints, and with `bump_revision` revisions
    /// skipped and compacted.
    ///
    /// # Errors
    /// When it is damaged, or the revision overflows.
    pub fn contents(&self, bump_revision: u64) -> Result<Altered<'_>, DatadirError> {
        let damaged = DatadirError::in_database(&self.path);
        let mut altered = Altered::new(&self.reader).map_err(damaged)?;
        forget_cluster(&mut altered).map_err(damaged)?;
        if bump_revision > 0 {
            bump::by(&self.path, &self.reader, &mut altered, bump_revision)?;
        }
        Ok(altered)
    }
}
