//! A summary of which records exist, so that a scan of all of them can tell whether the database has lost
//! any.
//!
//! A query simply omits a lost row. Without this check, a backup would succeed with a key that is missing,
//! has an older value, or is back after its deletion.

use crate::error::NAME;
use oxetcd_api::Revision;
use oxetcd_storage::Error;
use std::{
    fmt::Arguments,
    hash::{BuildHasher, BuildHasherDefault, DefaultHasher},
};

/// The size and a checksum of a set of revisions.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Census {
    count: u64,
    /// The XOR of the revisions' hashes. The count is not enough: a shard that goes back in time also loses
    /// deletions, and the rows that return could make up for those that are lost.
    checksum: u64,
}

impl Census {
    pub(crate) fn add(&mut self, revision: Revision) {
        self.count += 1;
        self.checksum ^= hash(revision);
    }

    pub(crate) fn remove(&mut self, revision: Revision) {
        self.count = self.count.saturating_sub(1);
        self.checksum ^= hash(revision);
    }

    /// Compares the expected records with those that a scan has `found`. If they differ, logs and returns the
    /// error.
    pub(crate) fn mismatch(self, found: Census) -> Option<Error> {
        if found == self {
            return None;
        }
        Some(report_loss(format_args!("{} found, {} expected", found.count, self.count)))
    }
}

/// Logs that a scan has found the wrong records, and returns the error for its caller. The request fails with
/// `DataLoss`, as a read of a single lost record does, and the member keeps running.
pub(crate) fn report_loss(detail: Arguments<'_>) -> Error {
    let detail = format_args!("({detail}): rows were changed by hand, or a shard has lost commits");
    let error = Error::LostRecords { engine: NAME, detail: detail.to_string() };
    tracing::error!("{error}");
    error
}

fn hash(revision: Revision) -> u64 {
    BuildHasherDefault::<DefaultHasher>::new().hash_one((revision.main, revision.sub))
}
