//! What a start does about the [findings](Finding) and [refusals](Marker) that an earlier run has stored.
//!
//! The index cache repeats its check while the store is opened. The comparison with the other members follows before this one
//! takes part in raft.

use crate::{DataError, DataLoss, Divergence, FatalError, MembershipError, advice::overrule};
use oxetcd_datadir::{Finding, Marker};
use oxetcd_machine::Failure;
use std::{io, path::Path};

/// Clears what concerns a database or a log that is gone.
pub(super) fn clear_outdated(snap_dir: &Path, has_records: bool, has_wal: bool) -> Result<(), FatalError> {
    if !has_records {
        cleared(Finding::ALL.iter().try_for_each(|finding| finding.clear(snap_dir)), snap_dir)?;
    }
    if !has_wal {
        clear(&Marker::OF_LOG, snap_dir)?;
    }
    // The member has its log again, or its peers have just accepted it without one.
    clear(&[Marker::Wiped], snap_dir)
}

pub(super) fn clear(markers: &[Marker], snap_dir: &Path) -> Result<(), FatalError> {
    cleared(markers.iter().try_for_each(|marker| marker.clear(snap_dir)), snap_dir)
}

fn cleared(result: io::Result<()>, snap_dir: &Path) -> Result<(), FatalError> {
    result.map_err(|source| DataError::CleanUp { dir: snap_dir.to_owned(), source }.into())
}

/// Repeats the refusals that no peer can lift.
pub(super) fn check_log(snap_dir: &Path, id: u64, snapshot_index: u64) -> Result<(), FatalError> {
    if Marker::LostEntries.exists(snap_dir) {
        return Err(MembershipError::DataLoss { id, kind: DataLoss::TruncatedEarlier }.into());
    }
    if Marker::ConflictingLog.exists(snap_dir) {
        return Err(MembershipError::Diverged { id, evidence: Divergence::EntryEarlier }.into());
    }
    // A restore always writes a snapshot.
    let began_empty = snapshot_index == 0 || Marker::FoundedEmpty.exists(snap_dir);
    if began_empty && Marker::UnlistedPeer.exists(snap_dir) {
        return Err(MembershipError::UnlistedPeer { id }.into());
    }
    Ok(())
}

/// How the data have differed from a majority's, unless one has confirmed them since.
pub(crate) fn stored_divergence(snap_dir: &Path) -> Option<Divergence> {
    let outvoted = Finding::Outvoted.exists(snap_dir).then_some(Divergence::Outvoted);
    outvoted
        .or_else(|| Marker::Diverged.exists(snap_dir).then_some(Divergence::OtherHistory))
        .or_else(|| Marker::Disputed.exists(snap_dir).then_some(Divergence::Disputed))
}

/// Adds the way out to `failure`, if the store did not open because of a mismatch with the index cache.
pub(super) fn with_advice(failure: Failure, snap_dir: &Path, id: u64) -> FatalError {
    match failure {
        Failure::Store(error @ oxetcd_mvcc::Error::Corrupt(_)) if Finding::CacheMismatch.exists(snap_dir) => {
            let message = format!("{error}. {}", overrule(Finding::CacheMismatch, snap_dir));
            DataError::Damaged { id, message }.into()
        }
        failure => failure.into(),
    }
}
