//! A member's directory: the log in `wal/`, and the snapshot that it continues in `snap/`.
//!
//! **Every start is from a snapshot.** A new directory gets one of the initial state, at index 1. So a state that has
//! survived the process by its own means is replaced too, and no command is applied to it twice.
//!
//! **Creation can be repeated.** The log comes first, because its lock keeps other processes out. It counts as new until it
//! has the record of the first snapshot; before that the member has sent nothing.

use std::io::ErrorKind;
use std::path::Path;
use std::sync::Arc;

use super::{MemberConfig, MemberError, Replicated};
use crate::disk::Disk;
use crate::node::RestoredLog;
use crate::pb::raftpb::{ConfState, Snapshot, SnapshotMetadata};
use crate::replica::order::snapshot_record;
use crate::snap::{SnapError, SnapStore};
use crate::wal::Wal;

/// The format version of the directory layout and of the entry header.
const FORMAT: u32 = 1;
const FIRST: Position = Position { term: 1, index: 1 };

/// An entry's place in the log.
#[derive(Clone, Copy)]
pub(super) struct Position {
    pub(super) term: u64,
    pub(super) index: u64,
}

pub(super) struct Files {
    pub(super) wal: Wal,
    pub(super) snaps: SnapStore,
}

impl Files {
    /// Opens or creates the directory, and sets `state` to the snapshot that the returned log continues.
    pub(super) fn open(
        disk: Arc<dyn Disk>,
        dir: &Path,
        config: &MemberConfig,
        state: &mut impl Replicated,
    ) -> Result<(Files, RestoredLog), MemberError> {
        let members: Vec<_> = config.members.iter().map(u64::to_string).collect();
        let expected = format!("member {} of {} in format {FORMAT}", config.id, members.join(","));
        let wal_dir = dir.join("wal");
        let snaps = SnapStore::new(disk.clone(), &dir.join("snap"));
        if !Wal::exists(&*disk, &wal_dir) {
            create_durably(&*disk, &dir.join("snap"))?;
            if !snaps.positions()?.is_empty() {
                return Err(MemberError::MissingLog(dir.to_owned()));
            }
            Wal::create(disk.clone(), &wal_dir, expected.as_bytes(), config.wal)?.close()?;
        }
        let (mut wal, mut replay) = Wal::open_newest(disk.clone(), &wal_dir, config.wal)?;
        if replay.metadata != expected {
            let found = replay.metadata.escape_ascii().to_string();
            return Err(MemberError::WrongDirectory { dir: dir.to_owned(), found, expected });
        }
        if replay.start.index() == 0 {
            if snaps.positions()?.iter().any(|(_, index)| *index > FIRST.index) {
                return Err(MemberError::MissingLog(dir.to_owned()));
            }
            let first = snapshot_of(state, FIRST, config)?;
            snaps.save(&first)?;
            wal.save_snapshot(&snapshot_record(&first))?;
            wal.close()?;
            (wal, replay) = Wal::open_newest(disk, &wal_dir, config.wal)?;
        }
        let snapshot = snaps.load(replay.start.term(), replay.start.index())?;
        state.restore(snapshot.data()).map_err(MemberError::Machine)?;
        Ok((Files { wal, snaps }, replay.into()))
    }

    /// Removes the WAL segments and snapshot files that the recorded snapshot at `index` has made obsolete.
    pub(super) fn release(&mut self, index: u64) -> Result<(), MemberError> {
        self.wal.release_to(index);
        self.wal.purge(1)?;
        self.snaps.purge_before(index, 1)?;
        Ok(())
    }
}

pub(super) fn snapshot_of(
    state: &impl Replicated,
    at: Position,
    config: &MemberConfig,
) -> Result<Snapshot, MemberError> {
    let members = ConfState { voters: config.members.iter().copied().collect(), ..ConfState::default() };
    let metadata = SnapshotMetadata { conf_state: Some(members), index: Some(at.index), term: Some(at.term) };
    let data = state.snapshot().map_err(MemberError::Machine)?;
    Ok(Snapshot { data: Some(data.into()), metadata: Some(metadata) })
}

/// Creates `dir`, and syncs all its parents, any of which may be new.
fn create_durably(disk: &dyn Disk, dir: &Path) -> Result<(), SnapError> {
    disk.create_dir(dir).map_err(|source| SnapError::Io {
        action: "create",
        path: dir.to_owned(),
        source,
    })?;
    for parent in dir.ancestors().skip(1) {
        let parent = if parent.as_os_str().is_empty() { Path::new(".") } else { parent };
        // A parent that is unreadable, or on a file system without syncs, was not created here.
        if let Err(source) = disk.sync_dir(parent)
            && ![ErrorKind::PermissionDenied, ErrorKind::InvalidInput].contains(&source.kind())
        {
            return Err(SnapError::Io { action: "sync", path: parent.to_owned(), source });
        }
    }
    Ok(())
}
