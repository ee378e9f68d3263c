//! The background job that confirms, by a listing, that the newest segment of a chain (its *head*) can be
//! restored. That needs a complete *base*, a snapshot of the database, and every segment from there to the
//! head.
//!
//! It lists only the chain's newest known base and what follows, so the work does not grow with the archive's
//! age where the store can list a range. It reads no object, and so notices lost and emptied objects but not
//! altered ones.

use super::{
    catalog::{Catalog, Select},
    objects::{Directory, Object, Objects},
};
use crate::{
    error::Error,
    format::{Mark, Segment},
};

/// The least size that a segment counts for when deciding whether a base is due. This bounds the number of
/// segments in a restore, and not just their bytes.
pub(super) const MIN_SEGMENT_BYTES: u64 = 4096;

pub(crate) struct Check {
    pub(super) head: Segment,
    /// The index of the newest base that the chain is known to have had.
    pub(super) known_base: Option<u64>,
}

/// The result of a [`Check`].
pub(crate) struct Checked {
    /// The base from which the head can be restored; `None` if it cannot.
    pub(super) base: Option<VerifiedBase>,
    /// The number of parts listed, which shows whether another member is uploading a base.
    pub(super) parts: usize,
    /// Whether the chain was known to have had a base before the check began.
    pub(super) had_base: bool,
}

/// The newest complete base of a chain.
#[derive(Clone, Copy)]
pub(super) struct VerifiedBase {
    pub(super) mark: Mark,
    pub(super) bytes: u64,
    /// The size of the log after the base.
    pub(super) log_bytes: u64,
}

impl Check {
    pub(crate) async fn run(self, store: &impl Objects) -> Result<Checked, Error> {
        let checked = self.attempt(store).await?;
        // A loss must show twice: another member's retention may have deleted objects during the first
        // listing.
        let seems_lost = checked.had_base && checked.base.is_none();
        if seems_lost { self.attempt(store).await } else { Ok(checked) }
    }

    async fn attempt(&self, store: &impl Objects) -> Result<Checked, Error> {
        let mut catalog = self.list_bases(store).await?;
        let parts = catalog.bases.iter().map(|base| base.0.len()).sum();
        let mut checked = Checked { base: None, parts, had_base: self.known_base.is_some() };
        let Some((_, newest)) = catalog.complete_bases().next_back() else { return Ok(checked) };
        let mark = newest.mark();
        let bytes = newest.bytes();
        if mark.index < self.head.last.index {
            self.list_log(store, &mut catalog, mark.index).await?;
        }
        if catalog.restores(&self.head) {
            let log_bytes = catalog.segments.iter().map(|segment| segment.bytes.max(MIN_SEGMENT_BYTES)).sum();
            checked.base = Some(VerifiedBase { mark, bytes, log_bytes });
        }
        Ok(checked)
    }

    /// Lists the chain's bases from the known one on. No part is written empty, so a base with an empty part
    /// is dropped.
    async fn list_bases(&self, store: &impl Objects) -> Result<Catalog, Error> {
        let select = |object: &Object| match object {
            Object::Part(part) if part.chain == self.head.chain => Select::Keep,
            _ => Select::Skip,
        };
        let mut catalog = Catalog::new(self.head.history);
        catalog
            .list(store, Directory::Bases(self.head.history, self.known_base.unwrap_or(0)), select)
            .await?;
        catalog.bases.retain(|base| base.0.iter().all(|part| part.bytes > 0));
        Ok(catalog)
    }

    /// Adds the chain's segments from the index `from` up to the head. An empty object is damaged, and is
    /// dropped.
    async fn list_log(&self, store: &impl Objects, catalog: &mut Catalog, from: u64) -> Result<(), Error> {
        let select = |object: &Object| match object {
            Object::Segment(segment) if segment.last.index > self.head.last.index => Select::Beyond,
            Object::Segment(segment) if segment.chain == self.head.chain => Select::Keep,
            _ => Select::Skip,
        };
        catalog.list(store, Directory::Log(self.head.history, from), select).await?;
        catalog.segments.retain(|segment| segment.bytes > 0);
        Ok(())
    }
}
