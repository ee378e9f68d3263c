//! What a start does about [findings](Finding) of corruption that an earlier run has stored.
//!
//! The index cache repeats its check while the store is opened. The comparison with the other members follows once this one has joined.

use crate::{DataError, Divergence, FatalError, MembershipError, advice::overrule};
use oxetcd_datadir::Finding;
use oxetcd_machine::Failure;
use std::path::Path;

/// Clears the findings of data that are gone. Refuses `--force-new-cluster` on outvoted data before it rewrites the log, since no
/// majority could confirm them afterwards.
pub(super) fn review(snap_dir: &Path, id: u64, is_empty: bool, is_forced: bool) -> Result<(), FatalError> {
    if is_empty {
        let cleared = Finding::ALL.iter().try_for_each(|finding| finding.clear(snap_dir));
        cleared.map_err(|source| DataError::CleanUp { dir: snap_dir.to_owned(), source })?;
    }
    if is_forced && Finding::Outvoted.exists(snap_dir) {
        return Err(MembershipError::Diverged { id, evidence: Divergence::Outvoted }.into());
    }
    Ok(())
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
