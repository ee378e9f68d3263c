//! Stops a member that finds its database damaged while it reads.
//!
//! If it ran on, it could stay leader and report itself healthy while it fails ranges, watchers and the
//! snapshots that other members need.
//!
//! The next start finds a damaged page again. Records that are well-formed but wrong it would serve, so proof
//! of those is stored as a [`Finding`].
//!
//! The refusals of the integrity gate are stored here too, and [`markers`] reads them at the next start.
//!
//! A member whose records are in a shared database keeps running, and only the request fails. All members
//! lack the same rows, none could start again, and this member's cache may hold the last copy of other lost
//! rows.

use super::Database;
use crate::{
    DataError, Error, FatalError, advice::overrule, bootstrap::markers, overload::background, tasks::Shutdown,
};
use oxetcd_datadir::{Finding, checksum_file, index_cache::IndexCache};
use oxetcd_gate::{Refusal, Subject};
use oxetcd_machine::{Failure, MemberId};
use oxetcd_mvcc::Error as StoreError;
use oxetcd_storage::Error as EngineError;
use rustix::io::Errno;
use std::{fmt::Display, io, sync::Arc};

impl Database {
    /// Verifies or rebuilds the checksum of the records at low priority, unless that was done since they were
    /// opened. Stops the member if they are damaged.
    pub(crate) fn verify_in_background(self: &Arc<Self>) {
        let buffer = self.machine().buffer().clone();
        if buffer.checksum().is_none_or(|checksum| checksum.is_verified()) {
            return;
        }
        let database = self.clone();
        let verify = move || {
            let _reader = database.long_reader();
            let is_replaced = || !Arc::ptr_eq(database.machine().buffer(), &buffer);
            match checksum_file::verify(&buffer, &|| database.shutdown.is_over() || is_replaced()) {
                Err(error) if !is_replaced() => database.check_read(&error.into()),
                _ => {}
            }
        };
        if let Err(error) = background::with_low_priority("checksum", verify) {
            tracing::warn!(%error, "the records are not verified before the next backup or periodic check");
        }
    }

    /// Reads all records, and compares them with their checksum. Stops the member if they are damaged.
    pub(crate) async fn verify(self: &Arc<Self>) -> Result<(), Error> {
        let database = self.clone();
        let verified = background::run(move || {
            let _reader = database.long_reader();
            let buffer = database.machine().buffer().clone();
            let is_replaced = || !Arc::ptr_eq(database.machine().buffer(), &buffer);
            let is_cancelled = || database.shutdown.is_over() || is_replaced();
            let verified = checksum_file::verify_again(&buffer, &is_cancelled);
            if is_cancelled() {
                return Err(Error::Stopped);
            }
            verified.map_err(|error| database.read_failed(error.into()))
        });
        verified.await.unwrap_or(Err(Error::Stopped))
    }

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

    /// Whether `error` says that a record is not as the index lists it, and that index is cached. A read may
    /// find this before the cache's own check does. The engine's *token* is the value that ties an index
    /// cache to this database.
    fn contradicts_index_cache(&self, error: &StoreError) -> bool {
        matches!(error, StoreError::Corrupt(_))
            && self.machine().buffer().engine().resumable().is_some_and(|engine| engine.token().is_some())
            // The token outlives the cache of a store that has become small.
            && self.dir.as_ref().is_some_and(|dir| IndexCache::path_beside(dir.path()).is_file())
    }

    /// Stores the finding that the records differ from the index cache, and stops the member.
    pub(crate) fn stop_mismatched(&self, error: &StoreError) {
        match self.store_finding(Finding::CacheMismatch) {
            Some(advice) => self.stop_damaged(&format_args!("{error}. {advice}")),
            None => self.stop_damaged(error),
        }
    }

    /// Stores a finding if a write or a compaction has stopped the member with `failure` at a record that
    /// differs from the index cache.
    pub(crate) fn store_finding_of(&self, failure: &FatalError) {
        if let FatalError::Store(error) | FatalError::Machine(Failure::Store(error)) = failure
            && self.contradicts_index_cache(error)
        {
            self.store_finding(Finding::CacheMismatch);
        }
    }

    /// Stores `finding`, and returns the advice for it; `None` if it cannot be stored.
    fn store_finding(&self, finding: Finding) -> Option<String> {
        let dir = self.dir.as_ref()?;
        // A directory that has replaced this member's must not inherit the finding.
        if let Err(error) = dir.check().and_then(|()| finding.store(dir.path())) {
            tracing::error!(%error, "cannot store that the data are corrupt; do not start this member on them again");
            return None;
        }
        if finding == Finding::CacheMismatch {
            // The checksum would find the same damage again, after the operator has accepted it.
            let _ = checksum_file::remove(dir.path());
        }
        let advice = overrule(finding, dir.path());
        tracing::error!("this member's data have failed a check. {advice}");
        Some(advice)
    }

    /// Stores `refusal`. A failure is only logged, since the member is stopping with a more useful error.
    pub(crate) fn store_refusal(&self, refusal: Refusal, subject: Option<Subject>) {
        let Some(marker) = markers::marker(refusal) else {
            return drop(self.store_finding(Finding::DiffersFromMajority));
        };
        let Some(dir) = &self.dir else { return };
        let path = marker.path(dir.path());
        let note = subject.map(|subject| subject.to_string()).unwrap_or_default();
        // A directory that has replaced this member's must not inherit the marker.
        match dir.check().and_then(|()| marker.store(dir.path(), &note)) {
            Ok(()) => tracing::warn!(path = %path.display(), "stored this refusal for later starts"),
            Err(error) => {
                tracing::error!(path = %path.display(), %error, "cannot store this refusal; do not start this member again")
            }
        }
    }

    /// Removes a stored refusal, once the integrity gate or raft has disproved it.
    pub(crate) fn clear_refusal(&self, refusal: Refusal) -> io::Result<()> {
        self.dir.as_ref().map_or(Ok(()), |dir| markers::clear(refusal, dir.path()))
    }

    pub(super) fn stop_damaged(&self, error: &dyn Display) {
        stop(&self.shutdown, self.member_id, error);
    }
}

/// Stops member `id` for damage, unless it is already stopping for an earlier failure.
pub(super) fn stop(shutdown: &Shutdown, id: MemberId, error: &dyn Display) {
    if shutdown.failure().is_none() {
        shutdown.fail(DataError::Damaged { id, message: error.to_string() });
    }
}

/// Whether a remote engine could not reach its records.
pub(crate) fn is_unavailable(error: &StoreError) -> bool {
    matches!(error, StoreError::Storage(error) if error.is_unavailable())
}

/// Whether `error` means that the store is damaged. A deterministic error, such as a compacted revision, is
/// the request's fault, and every member would return it.
pub(crate) fn is_store_damage(error: &StoreError) -> bool {
    match error {
        StoreError::Storage(error) => is_engine_damage(error),
        error => !error.is_deterministic(),
    }
}

/// Whether `error` means that the database is damaged. Running out of descriptors, memory or reader slots
/// does not: that is transient, and clients can cause it.
pub(super) fn is_engine_damage(error: &EngineError) -> bool {
    match error {
        EngineError::Corrupt(_) => true,
        EngineError::Io(error) => !matches!(
            Errno::from_io_error(error),
            Some(Errno::MFILE | Errno::NFILE | Errno::NOMEM | Errno::AGAIN)
        ),
        _ => false,
    }
}
