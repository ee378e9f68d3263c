//! A WAL that ends before the last entry which the engine has applied.
//!
//! Synced data was lost, or the files are of different times. The engine has the missing entries' effects, but later entries
//! and votes may be gone too. That cannot be if the cluster has one member and it stopped cleanly: it has committed all that it
//! acknowledged to the engine. In any other case the operator decides.

use crate::FatalError;
use oxetcd_consensus::{RestoredLog, SnapStore, Wal, driver::snapshot_record, raftpb::HardState};
use oxetcd_datadir::Export;
use oxetcd_machine::Members;
use oxetcd_storage::{Buffer, Durability};

/// Whether member `id` may continue from the engine's state. `is_forced` is `--force-new-cluster`.
pub(super) fn may_continue(
    buffer: &Buffer,
    id: u64,
    was_closed: bool,
    is_forced: bool,
) -> Result<bool, FatalError> {
    let members = Members::open(buffer)?;
    Ok(members.get(id).is_some() && (is_forced || was_closed && members.list().len() == 1))
}

/// Records the engine's state as a snapshot, from which the log continues.
pub(super) fn continue_from_engine(
    buffer: &Buffer,
    snapshots: &SnapStore,
    wal: &mut Wal,
    log: &mut RestoredLog,
) -> Result<(), FatalError> {
    buffer.commit(Durability::Synced)?;
    let snapshot = Export::new(buffer.checkpoint()?)?.raft_snapshot()?;
    let record = snapshot_record(&snapshot);
    snapshots.save(&snapshot)?;
    wal.save_snapshot(&record)?;
    tracing::warn!(
        index = record.index(),
        "the write-ahead log has lost its end; continuing from the database"
    );
    log.entries.clear();
    (log.snapshot_index, log.snapshot_term) = (record.index(), record.term());
    log.hard_state =
        HardState { term: log.hard_state.term.max(record.term), commit: record.index, ..log.hard_state };
    Ok(())
}
