//! Bumps a restored member's revision to the one that [the members have agreed on](oxetcd_gate::restore).
//!
//! The bump takes the place of an empty entry after the restored snapshot, and a snapshot then replaces that entry.
//! So no member can get the entry without the bumped database. The decision is on disk before this begins, and the
//! snapshot is recorded last. After a crash in between, all of this is repeated.

use super::{Booted, forced_bump::replace_log, open::OpenedWal, restore_vote::Restore};
use crate::{DataError, FatalError};
use bytes::Bytes;
use oxetcd_consensus::raftpb::{Entry, HardState};
use oxetcd_datadir::{bump, checksum_file};
use oxetcd_machine::meta::Applied;

/// Bumps the data of `booted`, which has not run since `restore`, to `revision`. Closes the member's files.
pub(super) fn run(booted: Booted, restore: Restore, revision: i64) -> Result<(), FatalError> {
    // The compaction of the provisional revision is dropped. The next one covers the same records.
    let Booted { machine, wal, snapshots, stop_export, .. } = booted;
    let OpenedWal { writer: mut wal, hard_state, .. } = wal;
    let at = Applied { index: restore.index + 1, term: 1 };
    // The entry comes first, because a member refuses a WAL that ends before its applied index.
    let entry = Entry { index: Some(at.index), term: Some(at.term), ..Entry::default() };
    let hard_state = HardState { commit: Some(at.index), ..hard_state };
    wal.append(&[entry], Some(&hard_state), true)?;
    let snap_dir = stop_export.snap_dir.path();
    checksum_file::remove(snap_dir)
        .map_err(|source| DataError::CleanUp { dir: snap_dir.to_owned(), source })?;
    machine.begin(0).apply(at, Bytes::new(), &|_| false).map(drop)?;
    bump::withdraw(machine.buffer(), restore.provisional)?;
    bump::in_place(machine.buffer(), revision)?;
    replace_log(machine.buffer(), &snapshots.store, &mut wal)?;
    tracing::info!(revision, "bumped the revision to the one that the restored members have agreed on");
    Ok(wal.close()?)
}
