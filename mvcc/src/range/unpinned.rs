//! A range that is read in parts, and holds no pin between them.

use super::{Selection, view::View};
use crate::{EncodedKvs, Error, Result, Store, record::part, work::Work};
use oxetcd_api::etcdserverpb::RangeRequest;

/// The unread rest of a range at one revision. It delays no compaction, and does not keep the store open.
pub struct UnpinnedRange {
    revision: i64,
    selection: Selection,
}

impl UnpinnedRange {
    /// Selects the records of `request`. It does not count them, so a range in key order costs nothing until
    /// it is read.
    ///
    /// # Errors
    /// As [`Store::range`].
    pub fn new(store: &Store, request: &RangeRequest) -> Result<Self> {
        let work = Work::paced(&|| {});
        let revision = View::new(&store.shared, store.revision(), &work).revision_of(request)?;
        let _pin = store.pin(revision)?;
        let selection = Selection::new(&store.shared, request, revision.into(), &work)?;
        Ok(UnpinnedRange { revision, selection })
    }

    /// Whether all records have been read.
    pub fn is_finished(&self) -> bool {
        self.selection.more().is_some()
    }

    /// Reads the next records, about 1 MiB of them, from the store that the range was made for.
    ///
    /// # Errors
    /// [`Error::Compacted`] if a compaction has passed the range's revision. After any error the range must
    /// be dropped.
    pub fn next_part(&mut self, store: &Store) -> Result<EncodedKvs> {
        let _pin = store.shared.pins.pin(self.revision).ok_or(Error::Compacted)?;
        self.selection.next_part(&store.shared, part::SMALL_BYTES, &Work::paced(&|| {}))
    }
}
