//! Copies a stopped member into the data directory of a new single-member cluster.
//!
//! The v2 tree is kept, and optionally the v3 data. The membership is dropped and new ids are assigned. The
//! copy is in etcd's format, whatever the source engine:
//!
//! ```text
//!   member/snap/db             the data, applied up to entry A
//!   member/snap/<term>-A.snap  the same v2 tree, where etcd 3.5 looks for it
//!   member/wal/                a snapshot record at A, and the committed entries after it
//! ```
//!
//! Entries keep their indexes: membership changes are replaced by empty entries.

use crate::{
    DatadirError, Export, Offline, cluster_id, encode_state, member_id, members::BACKUP_PEER_URL,
    new_dir::NewDir, replace_file, survivor, v2_tree,
};
use oxetcd_api::etcdserverpb::{InternalRaftRequest, Metadata};
use oxetcd_consensus::{
    Disk, OsDisk, SnapStore,
    driver::snapshot_record,
    raftpb::{ConfState, Entry, EntryType, HardState},
    wal::Replay,
};
use oxetcd_fs::DataDir;
use oxetcd_machine::{
    Member, MemberId, V2Change, V2Records,
    meta::{self, Applied, Notes},
    v2_change, v2_request,
};
use oxetcd_storage::{Batch, Buffer, Checkpoint, Durability, Engine, Memory, Result as Stored, Table, Visit};
use oxetcd_v2::Tree;
use prost::Message;
use std::{ops::ControlFlow, path::PathBuf, sync::Arc, time::Duration};

const NAME: &str = "etcdctl-v2-backup";
/// Tables that are rebuilt for the copy.
const OWN: [Table; 4] = [Table::Meta, Table::Members, Table::MembersRemoved, Table::Cluster];
/// Keys of the v3 compaction markers in table `meta`.
const COMPACTIONS: [&[u8]; 2] = [b"scheduledCompactRev", b"finishedCompactRev"];

/// Source, target and options of a backup.
#[derive(Clone, Debug)]
pub struct Backup {
    /// The data directory of a stopped member.
    pub data_dir: PathBuf,
    /// Its WAL directory, if not the default.
    pub wal_dir: Option<PathBuf>,
    /// The data directory to create.
    pub backup_dir: PathBuf,
    /// The WAL directory to create, if not the default.
    pub backup_wal_dir: Option<PathBuf>,
    /// Whether the v3 keys, leases, users, roles and alarms are copied.
    pub with_v3: bool,
    /// Makes the new ids unique, for example the current time.
    pub seed: u64,
}

impl Backup {
    /// Makes the backup. Waits up to `wait` for a locked database file.
    ///
    /// # Errors
    /// When the member is running, its files are damaged or missing, or the target exists or cannot be
    /// written. No partial backup is left behind.
    pub fn execute(&self, wait: Duration) -> Result<(), DatadirError> {
        let wal_dir = DataDir::at(&self.backup_dir).wal(self.backup_wal_dir.as_deref());
        let mut new = NewDir::begin(&self.backup_dir, &wal_dir)?;
        let source = Source::open(self, wait)?;
        self.write(source, &mut new)?;
        new.finish()
    }

    fn write(&self, mut source: Source, new: &mut NewDir) -> Result<(), DatadirError> {
        let snap_dir = &new.snap_dir();
        let id = member_id(&[BACKUP_PEER_URL.to_owned()], &format!("backup-{}", self.seed));
        let own = source.own_tables(id, self.with_v3)?;
        let rest = if self.with_v3 { Some(source.engine.checkpoint()?) } else { None };
        let export = Export::new(Box::new(Copy { own, rest }))?;
        replace_file(&snap_dir.join(DataDir::DATABASE), |file| {
            let layout = export.plan()?;
            export.write(layout, file)?;
            Ok(())
        })?;

        let disk: Arc<dyn Disk> = Arc::new(OsDisk);
        let snapshot = export.raft_snapshot()?;
        SnapStore::new(disk, snap_dir).save(&snapshot)?;
        let metadata = Metadata { node_id: Some(id.get()), cluster_id: Some(cluster_id(&[id]).get()) };
        let mut wal = new.create_wal(&metadata.encode_to_vec())?;
        let entries = source.entries(self.with_v3);
        let term = source.replay.hard_state.term().max(source.applied.term);
        let state = |commit| HardState { term: Some(term), vote: Some(id.get()), commit: Some(commit) };
        wal.append(&[], Some(&state(source.applied.index)), true)?;
        wal.save_snapshot(&snapshot_record(&snapshot))?;
        wal.append(&entries, Some(&state(source.committed)), true)?;
        Ok(wal.close()?)
    }
}

/// The member to copy.
struct Source {
    engine: Arc<dyn Engine>,
    replay: Replay,
    applied: Applied,
    committed: u64,
    /// The v2 tree, if it had to be rebuilt from the snapshot file and the WAL.
    tree: Option<Tree>,
    // Holds the engine's lock.
    _data: Offline,
}

impl Source {
    fn open(of: &Backup, wait: Duration) -> Result<Source, DatadirError> {
        let wal_dir = DataDir::at(&of.data_dir).wal(of.wal_dir.as_deref());
        if let Err(source) = wal_dir.metadata() {
            return Err(DatadirError::Stat { path: wal_dir, source });
        }
        // Lock the data first: that keeps the member from starting, so the WAL cannot change.
        let data = Offline::find_read_only(&of.data_dir, wait)?;
        let engine = data.open_engine(wait)?;
        let replay = survivor::read_log(&wal_dir)?;
        let index = meta::applied_in(&*engine)?.index;
        let start = replay.start.index();
        let last = replay.entries.last().map(Entry::index);
        let before = index.checked_sub(start).and_then(|entries| usize::try_from(entries).ok());
        let term = match before {
            Some(0) => Some(replay.start.term()),
            Some(entries) => replay.entries.get(entries - 1).map(Entry::term),
            None => None,
        };
        let term = term.ok_or(DatadirError::AppliedIndexNotInWal {
            applied: index,
            first: start,
            last: last.unwrap_or(start),
        })?;
        let is_stale = engine.get(Table::Meta, meta::V2_STALE)?.is_some();
        let tree = match &data {
            Offline::Engine(_) if !is_stale => None,
            _ => Some(v2_tree::until(&replay, &DataDir::at(&of.data_dir).snap(), &wal_dir, index)?),
        };
        let committed = replay.hard_state.commit().clamp(index, last.unwrap_or(start).max(index));
        let applied = Applied { index, term };
        Ok(Source { engine, replay, applied, committed, tree, _data: data })
    }

    /// The committed but unapplied entries, with membership changes emptied.
    fn entries(&self, with_v3: bool) -> Vec<Entry> {
        let entries = self.replay.entries.iter();
        let unapplied =
            entries.filter(|entry| entry.index() > self.applied.index && entry.index() <= self.committed);
        unapplied.map(|entry| if is_kept(entry, with_v3) { entry.clone() } else { emptied(entry) }).collect()
    }

    /// Builds the tables listed in [`OWN`].
    fn own_tables(&mut self, id: MemberId, with_v3: bool) -> Result<Buffer, DatadirError> {
        let mut batch = Batch::new();
        let mut copy = |key: &[u8], value: &[u8]| {
            if with_v3 || !COMPACTIONS.contains(&key) {
                batch.put(Table::Meta, key.to_vec(), value.to_vec());
            }
            ControlFlow::Continue(())
        };
        self.engine.scan(Table::Meta, &[], None, &mut copy)?;
        let voters = ConfState { voters: vec![id.get()], ..ConfState::default() };
        let conf_state = Some(encode_state(&voters));
        Notes { applied: self.applied, conf_state, storage_version: None }.put_into(&mut batch);
        let member = Member {
            id,
            peer_urls: vec![BACKUP_PEER_URL.to_owned()],
            name: NAME.to_owned(),
            ..Member::default()
        };
        let json = crate::new_log::json(&member);
        batch.put(Table::Members, format!("{id:x}").into_bytes(), json);
        let tables = Memory::new();
        tables.commit(&batch, Durability::Buffered)?;
        let own = Buffer::new(Arc::new(tables));
        if let Some(tree) = &mut self.tree {
            V2Records::replace(&own, tree)?;
        }
        Ok(own)
    }
}

/// Whether an entry is copied: it changes no membership and belongs to a selected API version.
fn is_kept(entry: &Entry, with_v3: bool) -> bool {
    let Some(data) = entry.data.as_ref().filter(|data| !data.is_empty()) else { return false };
    if entry.r#type() != EntryType::EntryNormal {
        return false;
    }
    if v2_request(data).is_some() {
        return !matches!(v2_change(data), V2Change::Attributes { .. });
    }
    let sets_attributes = |request: InternalRaftRequest| request.cluster_member_attr_set.is_some();
    with_v3 && !InternalRaftRequest::decode(data.clone()).is_ok_and(sets_attributes)
}

/// An empty entry with the same term and index.
fn emptied(entry: &Entry) -> Entry {
    Entry { r#type: Some(EntryType::EntryNormal.into()), term: entry.term, index: entry.index, data: None }
}

/// The backup's data: the rebuilt tables, and the source member's for the rest.
struct Copy {
    own: Buffer,
    rest: Option<Box<dyn Checkpoint>>,
}

impl Checkpoint for Copy {
    fn scan(&self, table: Table, from: &[u8], visit: &mut Visit<'_>) -> Stored<()> {
        match &self.rest {
            _ if OWN.contains(&table) => self.own.scan(table, from, None, visit),
            Some(rest) => rest.scan(table, from, visit),
            None => Ok(()),
        }
    }
}
