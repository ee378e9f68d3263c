//! Opens a store: rebuilds the index, reports leased keys, and resumes an interrupted compaction.

pub(crate) mod load;

#[cfg(doc)]
use crate::Error;
use crate::{
    Compaction, Result, Store,
    compaction::marks,
    index::{Walk, span::Span},
    store::{Drift, Shared},
};
use oxetcd_api::{LeaseId, Revision};
use oxetcd_storage::Buffer;
use std::{ops::ControlFlow, sync::Arc};

impl Store {
    /// Opens the store in `buffer`, reading every record once to rebuild the index. `leased` is called for
    /// every live key with a lease, in key order. An interrupted compaction is returned, and must be run like
    /// a new one.
    ///
    /// # Errors
    /// [`Error::Storage`] when the engine fails, [`Error::Corrupt`] when it holds an invalid record.
    pub fn open(
        buffer: Arc<Buffer>,
        leased: &mut dyn FnMut(&[u8], LeaseId),
    ) -> Result<(Store, Option<Compaction>)> {
        let contents = load::Loader::default().finish(&buffer)?;
        Store::assemble(buffer, contents, leased)
    }

    /// Builds the store from the loaded `contents` and the compaction markers in `buffer`.
    pub(crate) fn assemble(
        buffer: Arc<Buffer>,
        contents: load::Contents,
        leased: &mut dyn FnMut(&[u8], LeaseId),
    ) -> Result<(Store, Option<Compaction>)> {
        let finished = marks::read(&buffer, marks::FINISHED)?;
        let scheduled = marks::read(&buffer, marks::SCHEDULED)?;
        let load::Contents { index, is_complete, newest, bump, leases } = contents;
        // A compaction may have removed the newest records, if they were tombstones. The revision must not
        // decrease.
        let current = newest.max(finished.unwrap_or(-1)).max(scheduled.unwrap_or(-1));
        let shared = Arc::new(Shared::new(buffer, index, finished.unwrap_or(-1), current, bump));
        *shared.drift.lock() = Drift {
            pruned_to: scheduled.max(finished).unwrap_or(-1),
            has_stray_tombstones: !is_complete,
            names_removed_records: false,
        };
        attachments(&shared, &leases, leased);
        let compacted = shared.pins.compacted();
        let interrupted = scheduled.filter(|scheduled| *scheduled > compacted);
        let compaction = interrupted.map(|revision| {
            // The interrupted compaction may have deleted records, so reads below it must fail from the
            // start.
            shared.pins.compact(revision);
            // Some records are gone already, so the hash would differ from that of an uninterrupted member.
            let is_hash_comparable = false;
            Compaction::new(shared.clone(), revision, compacted, is_hash_comparable)
        });
        shared.check_invariants();
        Ok((Store { shared }, compaction))
    }
}

/// Reports each live key that has a lease to `leased`. `leases` lists the lease of each leased record, sorted
/// by revision.
fn attachments(shared: &Shared, leases: &[(Revision, LeaseId)], leased: &mut dyn FnMut(&[u8], LeaseId)) {
    let mut walk = Walk::new(&shared.index, Span { start: b"", end: None }, i64::MAX);
    while walk.next(crate::index::WALK_KEYS, |key, key_version| {
        if key_version.leased
            && let Ok(at) = leases.binary_search_by_key(&key_version.revision, |(revision, _)| *revision)
        {
            leased(&key.to_vec(), leases[at].1);
        }
        ControlFlow::Continue(())
    }) {}
}
