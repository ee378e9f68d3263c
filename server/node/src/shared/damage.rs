//! Stops a member that finds its database damaged while it reads.
//!
//! If it ran on, it could stay leader and report itself healthy while it fails ranges, watchers and the snapshots that other
//! members need.

use super::{Shared, Shutdown};
use crate::{DataError, Error};
use oxetcd_mvcc::Error as StoreError;
use oxetcd_storage::Error as EngineError;
use rustix::io::Errno;
use std::fmt::Display;

impl Shared {
    /// Converts the error of a failed read. Stops the member if its database is damaged.
    pub(crate) fn read_failed(&self, error: StoreError) -> Error {
        self.check_read(&error);
        error.into()
    }

    /// Stops the member if a read of the store failed because the database is damaged.
    pub(crate) fn check_read(&self, error: &StoreError) {
        if is_store_damage(error) {
            self.stop_damaged(error);
        }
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
