//! Checks by a listing that a head can be restored. It lists only the newest base and the log after it.

use super::{
    catalog::Catalog,
    objects::{Flow, Folder, Object, Objects},
};
use crate::{
    error::Error,
    format::{Mark, Segment},
};

/// A segment counts as at least this much, so that the number of segments after a base is bounded too.
pub(super) const MIN_SEGMENT_BYTES: u64 = 4096;

pub(crate) struct Check {
    pub(super) head: Segment,
    /// The index of the newest base that the chain is known to have had.
    pub(super) base: u64,
}

pub(crate) struct Checked {
    /// `None` if the head cannot be restored.
    pub(super) base: Option<Newest>,
    /// The number of parts listed, which shows whether another member is uploading a base.
    pub(super) parts: usize,
    /// Whether the chain was known to have had a base before the check began.
    pub(super) had_base: bool,
}

/// The newest complete base of a chain.
#[derive(Clone, Copy)]
pub(super) struct Newest {
    pub(super) mark: Mark,
    pub(super) bytes: u64,
    /// The size of the log after it.
    pub(super) log_bytes: u64,
}

impl Check {
    pub(crate) async fn run(self, store: &impl Objects) -> Result<Checked, Error> {
        // Another member's retention may have overtaken the first listing.
        match self.list(store).await? {
            Checked { base: None, .. } if self.base != 0 => self.list(store).await,
            checked => Ok(checked),
        }
    }

    async fn list(&self, store: &impl Objects) -> Result<Checked, Error> {
        let Segment { history, chain, last, .. } = self.head;
        let mut catalog = Catalog::new(history);
        let is_own = |object: &Object| matches!(object, Object::Part(part) if part.chain == chain);
        catalog
            .list(store, Folder::Bases(history, self.base), |object| is_own(object).then_some(Flow::Continue))
            .await?;
        // No part or segment is written empty.
        catalog.bases.retain(|base| base.0.iter().all(|part| part.bytes > 0));
        let parts = catalog.bases.iter().map(|base| base.0.len()).sum();
        let had_base = self.base != 0;
        let newest = catalog.complete_bases().next_back().map(|(_, base)| (base.mark(), base.bytes()));
        let Some((mark, bytes)) = newest else { return Ok(Checked { base: None, parts, had_base }) };
        if mark.index < last.index {
            let select = |object: &Object| match object {
                Object::Segment(segment) if segment.last.index > last.index => Some(Flow::Beyond),
                Object::Segment(segment) if segment.chain == chain => Some(Flow::Continue),
                _ => None,
            };
            catalog.list(store, Folder::Log(history, mark.index), select).await?;
        }
        catalog.segments.retain(|segment| segment.bytes > 0);
        let log_bytes = catalog.segments.iter().map(|segment| segment.bytes.max(MIN_SEGMENT_BYTES)).sum();
        Ok(Checked {
            base: catalog.restores(&self.head).then_some(Newest { mark, bytes, log_bytes }),
            parts,
            had_base,
        })
    }
}
