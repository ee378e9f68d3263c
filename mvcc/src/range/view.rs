//! Reading at one revision.

use super::options::{Filters, Shape};
use crate::{
    Error, Pin, RangeResult, Result,
    index::span::Target,
    range,
    record::{self, encoded::Encoder, fetch},
    store::Shared,
    work::Work,
};
use oxetcd_api::{etcdserverpb::RangeRequest, mvccpb::KeyValue};

/// The store at revision `current`: the last finished transaction's for readers, or the running transaction's
/// own once it has written.
#[derive(Clone, Copy)]
pub(crate) struct View<'a> {
    pub(crate) shared: &'a Shared,
    pub(crate) current: i64,
    /// Whether the caller has pinned `current`.
    pinned: bool,
    pub(crate) work: &'a Work<'a>,
}

impl<'a> View<'a> {
    pub(crate) fn new(shared: &'a Shared, current: i64, work: &'a Work<'a>) -> Self {
        View { shared, current, pinned: false, work }
    }

    /// A view of the current revision, and the pin that must be kept while it is used.
    pub(crate) fn pinned(shared: &'a Shared, work: &'a Work<'a>) -> (Self, Pin) {
        let pin = shared.pin_current();
        (View { shared, current: pin.revision(), pinned: true, work }, pin)
    }

    /// The revision that `request` reads at.
    pub(crate) fn revision_of(&self, request: &RangeRequest) -> Result<i64> {
        match request.revision {
            revision if revision > self.current => Err(Error::FutureRevision),
            revision if revision > 0 => Ok(revision),
            _ => Ok(self.current),
        }
    }

    /// Serves a range request.
    ///
    /// # Errors
    /// [`Error::Compacted`], also when `current` was compacted during the call; [`Error::FutureRevision`].
    pub(crate) fn range(&self, request: &RangeRequest) -> Result<RangeResult> {
        let at = self.revision_of(request)?;
        if let Target::Key(key) = Target::new(&request.key, &request.range_end) {
            return self.single(at, key, request);
        }
        let _pin =
            if self.is_safe(at) { None } else { Some(self.shared.pins.pin(at).ok_or(Error::Compacted)?) };
        let mut result = range::whole(self.shared, request, at.into(), self.work)?;
        result.revision = self.current;
        Ok(result)
    }

    fn is_safe(&self, at: i64) -> bool {
        self.pinned && at == self.current
    }

    /// A single-key range. It takes no pin, and checks afterwards for a concurrent compaction.
    fn single(&self, at: i64, key: &[u8], request: &RangeRequest) -> Result<RangeResult> {
        let answer = self.lookup(at, key, request);
        if !self.is_safe(at) && at < self.shared.pins.compacted() {
            return Err(Error::Compacted);
        }
        answer
    }

    fn lookup(&self, at: i64, key: &[u8], request: &RangeRequest) -> Result<RangeResult> {
        let mut result = RangeResult { revision: self.current, ..RangeResult::default() };
        let Some(key_version) = self.shared.index.get(key, at) else { return Ok(result) };
        result.count = 1;
        if request.count_only || !Filters::new(request).pass(&key_version) {
            return Ok(result);
        }
        let mut encoder = Encoder::default();
        match Shape::of(request) {
            Shape::Meta if !key_version.leased => encoder.push_meta(key.into(), &key_version),
            _ if !self.work.charge_record(key_version.len) => {}
            shape => {
                self.work.pause();
                fetch::one(&self.shared.buffer, key_version.revision, |record| {
                    shape.push(&mut encoder, record)
                })?;
            }
        }
        result.kvs = encoder.finish();
        Ok(result)
    }

    /// The record of `key` as this view sees it, decoded. The view's revision must not be compacted.
    pub(crate) fn get(&self, key: &[u8]) -> Result<Option<KeyValue>> {
        let Some(key_version) = self.shared.index.get(key, self.current) else { return Ok(None) };
        let stored = self.shared.buffer.get(oxetcd_storage::Table::Key, &key_version.revision.to_bytes())?;
        let stored = stored.ok_or_else(|| fetch::missing(key_version.revision))?;
        record::decode(stored).map(Some)
    }
}
