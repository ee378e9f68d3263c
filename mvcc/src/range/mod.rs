//! Range requests: the ways to read, and the options of a request.
//!
//! A single key is one lookup in the index and one in the engine. Every other range goes through the
//! [`reader`], whether the caller takes the response whole ([`Store::range`]), in parts of a measured total
//! ([`Store::open_range`]), or in pages ([`Store::range_stream`]). A [`Work`] decides how the read shares its
//! thread: it gives up after a budget, or pauses between batches.

pub(crate) mod reader;
pub(crate) mod sort;

use crate::{
    Budget, EncodedKvs, Error, Pin, RangeReader, Result, Store, Work,
    index::{history::KeyVersion, span::Target},
    record::{self, encoded::Encoder, fetch},
    store::Shared,
};
use oxetcd_api::{
    etcdserverpb::{
        RangeRequest, RangeResponse, ResponseHeader,
        range_request::{SortOrder, SortTarget},
    },
    mvccpb::KeyValue,
};
use std::sync::Arc;

/// The result of a range request.
#[derive(Clone, Debug, Default)]
pub struct RangeResult {
    /// The store's current revision, for the header; not the revision that was read.
    pub revision: i64,
    /// Number of live keys in the range, regardless of limit and filters.
    pub count: i64,
    /// Whether the limit truncated the result.
    pub more: bool,
    /// The records.
    pub kvs: EncodedKvs,
}

impl RangeResult {
    /// The result as a message, for transactions and tests.
    ///
    /// # Errors
    /// [`Error::Corrupt`] when a stored record is invalid.
    pub fn to_message(&self) -> Result<RangeResponse> {
        Ok(RangeResponse {
            header: Some(ResponseHeader { revision: self.revision, ..ResponseHeader::default() }),
            kvs: self.kvs.decode()?,
            more: self.more,
            count: self.count,
        })
    }
}

impl Store {
    /// Serves a range request from all finished writes, including those not yet committed to the engine. The
    /// result is consistent despite concurrent writes and compactions, and no other request is blocked.
    ///
    /// # Errors
    /// [`Error::Compacted`] and [`Error::FutureRevision`] for a revision out of range.
    pub fn range(&self, request: &RangeRequest) -> Result<RangeResult> {
        self.range_with(request, &Work::unlimited())
    }

    /// As [`Store::range`], for large results: `pause` is called between batches of keys, with no lock held,
    /// and may block.
    ///
    /// # Errors
    /// As [`Store::range`].
    pub fn range_with_pauses(&self, request: &RangeRequest, pause: &dyn Fn()) -> Result<RangeResult> {
        self.range_with(request, &Work::paced(pause))
    }

    /// As [`Store::range`], but gives up with `None` once it has spent `budget`.
    ///
    /// # Errors
    /// As [`Store::range`].
    pub fn try_range(&self, request: &RangeRequest, budget: Budget) -> Result<Option<RangeResult>> {
        budget.attempt(|work| self.range_with(request, work))
    }

    /// As [`Store::range`], counted as `work`.
    ///
    /// # Errors
    /// As [`Store::range`].
    pub fn range_with(&self, request: &RangeRequest, work: &Work<'_>) -> Result<RangeResult> {
        loop {
            let answer = View::new(&self.shared, self.revision(), work).range(request);
            match answer {
                // The current revision was compacted before it was read, so retry at the new one.
                Err(Error::Compacted) if request.revision <= 0 => {}
                answer => return answer,
            }
        }
    }

    /// Selects the records of a range, and returns a reader that pins their revision.
    ///
    /// # Errors
    /// As [`Store::range`].
    pub fn reader(&self, request: &RangeRequest, work: &Work<'_>) -> Result<RangeReader> {
        let (view, pin) = View::pinned(&self.shared, work);
        view.reader(self, &Arc::new(pin), request)
    }

    /// Returns a [measured](RangeReader::measured) reader that pins its revision, for
    /// [`RangeReader::next_part`]. `pause` is called between batches, with no lock held.
    ///
    /// # Errors
    /// As [`Store::range`].
    pub fn open_range(&self, request: &RangeRequest, pause: &dyn Fn()) -> Result<RangeReader> {
        let work = Work::paced(pause);
        self.reader(request, &work)?.measured(&work)
    }

    /// Returns an [unpinned](RangeReader::unpinned) reader, for [`RangeReader::next_page`].
    ///
    /// A sort target without a sort order means ascending, and the whole range is sorted here. (etcd sorts
    /// each chunk separately and resumes after the last key sent, so it skips some keys and repeats others.)
    ///
    /// # Errors
    /// As [`Store::range`].
    pub fn range_stream(&self, request: RangeRequest) -> Result<RangeReader> {
        self.range_stream_with(&request, &Work::unlimited())
    }

    /// As [`Store::range_stream`], counted as `work`.
    ///
    /// # Errors
    /// As [`Store::range`].
    pub fn range_stream_with(&self, request: &RangeRequest, work: &Work<'_>) -> Result<RangeReader> {
        let reader = self.reader(request, work)?;
        // A sort is counted while it is pinned, so that a result in memory outlasts a compaction.
        let reader = if needs_sort(request) && !work.is_spent() { reader.measured(work)? } else { reader };
        Ok(reader.unpinned())
    }
}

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
        let mut result = reader::whole(self.shared, request, at.into(), self.work)?;
        result.revision = self.current;
        Ok(result)
    }

    /// Opens a reader for `request`. `pin` holds the view's revision; an older revision gets its own pin.
    pub(crate) fn reader(
        &self,
        store: &Store,
        pin: &Arc<Pin>,
        request: &RangeRequest,
    ) -> Result<RangeReader> {
        let at = self.revision_of(request)?;
        let pin = if at == self.current { pin.clone() } else { Arc::new(store.pin(at)?) };
        RangeReader::new(store, pin, request, at.into(), self.current, self.work)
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

/// Bounds on revisions; 0 means unbounded.
#[derive(Clone, Copy)]
pub(crate) struct Filters {
    modified: (i64, i64),
    created: (i64, i64),
}

impl Filters {
    pub(crate) fn new(request: &RangeRequest) -> Self {
        Filters {
            modified: (request.min_mod_revision, request.max_mod_revision),
            created: (request.min_create_revision, request.max_create_revision),
        }
    }

    /// Whether any bound is set.
    pub(crate) fn any(&self) -> bool {
        self.modified != (0, 0) || self.created != (0, 0)
    }

    /// The lowest `mod_revision` that can pass the filters. A walk may skip leaves that are older.
    pub(crate) fn modified_from(&self) -> i64 {
        self.modified.0.max(self.created.0)
    }

    pub(crate) fn pass(&self, key_version: &KeyVersion) -> bool {
        let inside = |value, (min, max)| (min == 0 || value >= min) && (max == 0 || value <= max);
        inside(key_version.revision.main, self.modified) && inside(key_version.created, self.created)
    }
}

/// Which fields of each record are requested.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Shape {
    Whole,
    /// All but the value, for `keys_only`.
    Meta,
}

impl Shape {
    pub(crate) fn of(request: &RangeRequest) -> Self {
        if request.keys_only { Shape::Meta } else { Shape::Whole }
    }

    /// Appends a fetched record.
    pub(crate) fn push(self, encoder: &mut Encoder, record: &[u8]) -> Result<()> {
        match self {
            Shape::Meta => encoder.push_without_value(record),
            Shape::Whole => {
                encoder.push(record);
                Ok(())
            }
        }
    }
}

/// Whether the request asks for plain key order.
pub(crate) fn is_default_order(request: &RangeRequest) -> bool {
    match request.sort_order() {
        SortOrder::None => true,
        SortOrder::Ascend => request.sort_target() == SortTarget::Key,
        SortOrder::Descend => false,
    }
}

/// Whether the request returns records in an order that the index lacks: by any field other than the key.
pub fn needs_sort(request: &RangeRequest) -> bool {
    !request.count_only && request.sort_target() != SortTarget::Key
}

/// The most records that the response may have.
pub(crate) fn limit(request: &RangeRequest) -> usize {
    usize::try_from(request.limit).ok().filter(|limit| *limit > 0).unwrap_or(usize::MAX)
}
