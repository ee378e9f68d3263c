//! Which records exist, in a few bytes, so that a scan of all of them can tell whether the database has lost any.
//!
//! A listing simply omits a lost row. A backup would then succeed with a key missing, at an older value, or back from deletion.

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
    /// A shard that goes back in time loses deletions too, whose rows could make up the count.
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

    /// Logs the difference and returns it as an error, if a scan has not `found` the same records.
    pub(crate) fn mismatch(self, found: Census) -> Option<Error> {
        if found == self {
            return None;
        }
        Some(report_loss(format_args!("{} found, {} expected", found.count, self.count)))
    }
}

/// Logs that a scan has found the wrong records, and returns the error for its caller.
///
/// The error is not `Corrupt`, which would stop the member. The member could not start again, and its cache
/// may hold the last copy of lost rows.
pub(crate) fn report_loss(detail: Arguments<'_>) -> Error {
    let message = format!(
        "the database's records are not those that were written ({detail}): rows were changed by hand, or a \
         shard has lost commits"
    );
    tracing::error!("{message}");
    Error::Engine { engine: NAME, message }
}

fn hash(revision: Revision) -> u64 {
    BuildHasherDefault::<DefaultHasher>::new().hash_one((revision.main, revision.sub))
}
