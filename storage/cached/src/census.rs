//! Which records exist, in a few bytes, so that a scan of all of them can tell whether the database has lost any.
//!
//! A listing simply omits a lost row. A backup would then succeed with a key missing, at an older value, or back from deletion.

use oxetcd_api::Revision;
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};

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

    /// Logs and describes the difference, if a scan has not `found` the same records.
    pub(crate) fn mismatch(self, found: Census) -> Option<String> {
        if found == self {
            return None;
        }
        let message = format!(
            "the database's records are not those that were written ({} found, {} expected): rows were changed by hand, or a \
             shard has lost commits",
            found.count, self.count
        );
        tracing::error!("{message}");
        Some(message)
    }
}

fn hash(revision: Revision) -> u64 {
    BuildHasherDefault::<DefaultHasher>::new().hash_one((revision.main, revision.sub))
}
