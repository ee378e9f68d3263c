//! Stops a member that finds its database damaged while it reads.
//!
//! If it ran on, it could stay leader and report itself healthy while it fails ranges, watchers and the snapshots that other
//! members need.
//!
//! The next start finds a damaged page again. Records that are well-formed but wrong it would serve, so proof of those is stored as a [`Finding`].
//!
//! A member whose records are in a shared database keeps running, and only the request fails. All members
//! lack the same rows, none could start again, and this member's cache may hold the last copy of other lost
//! rows.

use super::{Shared, Shutdown};
use crate::{DataError, Error, FatalError, advice::overrule};
use oxetcd_datadir::{Finding, index_cache::IndexCache};
use oxetcd_machine::Failure;
use oxetcd_mvcc::Error as StoreError;
use oxetcd_storage::Error as EngineError;
use rustix::io::Errno;
use std::fmt::Display;

impl Shared {
    /// Converts the error of a failed read. Stops the member if its database is damaged.
    pub(crate) fn read_failed(&self, error: StoreError) -> Error {
        if matches!(error, StoreError::Corrupt(_)) && !self.has_own_records() {
            tracing::error!(%error, "the database has lost a record; do not stop this member before its keys are copied");
            return Error::RecordLost(error);
        }
        self.check_read(&error);
        error.into()
    }

    /// Stops the member if a read of the store failed because its own database is damaged.
    pub(crate) fn check_read(&self, error: &StoreError) {
        if !self.has_own_records() {
            return;
        }
        if self.contradicts_index_cache(error) {
            self.stop_mismatched(error);
        } else if is_store_damage(error) {
            self.stop_damaged(error);
        }
    }

    /// Whether `error` says that a record is not as the index lists it, and that index is cached. A read may find this
    /// before the cache's own check does.
    fn contradicts_index_cache(&self, error: &StoreError) -> bool {
        matches!(error, StoreError::Corrupt(_))
            && self.machine().buffer().engine().resumable().is_some_and(|engine| engine.token().is_some())
            // The token outlives the cache of a store that has become small.
            && self.snap_dir.as_ref().is_some_and(|dir| IndexCache::path_beside(dir.path()).is_file())
    }

    /// Stores the finding that the records differ from the index cache, and stops the member.
    pub(crate) fn stop_mismatched(&self, error: &StoreError) {
        match self.store_finding(Finding::CacheMismatch) {
            Some(advice) => self.stop_damaged(&format_args!("{error}. {advice}")),
            None => self.stop_damaged(error),
        }
    }

    /// Stores a finding if a write or a compaction has stopped the member with `failure` at a record that differs from the index cache.
    pub(crate) fn store_finding_of(&self, failure: &FatalError) {
        if let FatalError::Store(error) | FatalError::Machine(Failure::Store(error)) = failure
            && self.contradicts_index_cache(error)
        {
            self.store_finding(Finding::CacheMismatch);
        }
    }

    /// Stores `finding`, and returns the advice for it; `None` if it cannot be stored.
    pub(crate) fn store_finding(&self, finding: Finding) -> Option<String> {
        let dir = self.snap_dir.as_ref()?;
        // A directory that has replaced this member's must not inherit the finding.
        if let Err(error) = dir.check().and_then(|()| finding.store(dir.path())) {
            tracing::error!(%error, "cannot store that the data are corrupt; do not start this member on them again");
            return None;
        }
        let advice = overrule(finding, dir.path());
        tracing::error!("this member's data have failed a check. {advice}");
        Some(advice)
    }

    /// Stops the member if a read of the engine failed because the database is damaged.
    pub(crate) fn check_engine_read(&self, error: &EngineError) {
        if is_engine_damage(error) {
            self.stop_damaged(error);
        }
    }

    pub(crate) fn stop_damaged(&self, error: &dyn Display) {
        stop(&self.shutdown, self.member_id, error);
    }
}

pub(crate) fn stop(shutdown: &Shutdown, id: u64, error: &dyn Display) {
    if shutdown.failure().is_none() {
        shutdown.fail(DataError::Damaged { id, message: error.to_string() });
    }
}

/// Whether a remote engine could not reach its records.
pub(crate) fn is_unavailable(error: &StoreError) -> bool {
    matches!(error, StoreError::Storage(error) if error.is_unavailable())
}

pub(crate) fn is_store_damage(error: &StoreError) -> bool {
    match error {
        StoreError::Storage(error) => is_engine_damage(error),
        error => !error.is_deterministic(),
    }
}

/// Whether `error` means that the database is damaged. Running out of descriptors, memory or reader slots
/// does not: that is transient, and clients can cause it.
pub(crate) fn is_engine_damage(error: &EngineError) -> bool {
    match error {
        error if error.is_unavailable() => false,
        EngineError::Corrupt(_) => true,
        EngineError::Io(error) => !matches!(
            Errno::from_io_error(error),
            Some(Errno::MFILE | Errno::NFILE | Errno::NOMEM | Errno::AGAIN)
        ),
        EngineError::Full(_) | EngineError::Locked(_) | EngineError::Engine { .. } => false,
    }
}
