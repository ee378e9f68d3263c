//! A position in a range that is read in key order. It borrows nothing, so it can be kept between parts.

use super::options::{self, Filters, Shape};
use crate::{
    Result,
    index::{
        Index, Walk,
        history::{At, KeyVersion},
        leaf::KeyRef,
        span::{Span, Target},
    },
    record::{
        gather::Location,
        keys_only,
        part::{self, Part},
    },
    store::Shared,
    work::Work,
};
use bytes::Bytes;
use oxetcd_api::etcdserverpb::RangeRequest;
use std::ops::ControlFlow;

/// The keys of a range that are yet to be read.
#[derive(Clone)]
pub(crate) struct Cursor {
    start: Bytes,
    end: Option<Bytes>,
    at: At,
    descending: bool,
    filters: Filters,
    keys_only: bool,
    /// Records that the limit still allows.
    left: usize,
    /// Once the end is reached: whether the limit truncated the range.
    more: Option<bool>,
}

impl Cursor {
    /// The keys that pass the request's filters, up to its limit. `at` must be pinned whenever the cursor is
    /// used.
    pub(crate) fn new(request: &RangeRequest, at: At, descending: bool) -> Self {
        let end = match Target::new(&request.key, &request.range_end) {
            Target::Key(key) => Some([key, &[0]].concat().into()),
            Target::Span(span) => span.end.map(|_| request.range_end.clone()),
        };
        Cursor {
            start: request.key.clone(),
            end,
            at,
            descending,
            filters: Filters::new(request),
            keys_only: Shape::of(request) == Shape::Meta,
            left: options::limit(request),
            more: None,
        }
    }

    /// Replaces the limit.
    pub(crate) fn limited(self, left: usize) -> Self {
        Cursor { left, ..self }
    }

    /// Whether the limit truncated the range; `None` before its end is reached.
    pub(crate) fn more(&self) -> Option<bool> {
        self.more
    }

    /// The number of live keys from here to the end of the range, regardless of limit and filters.
    pub(crate) fn count(&self, index: &Index, work: &Work<'_>) -> i64 {
        Walk::new(index, self.span(), self.at).count(work)
    }

    fn span(&self) -> Span<'_> {
        Span { start: &self.start, end: self.end.as_deref() }
    }

    /// Passes the next keys to `take`, under the index's lock. When `take` returns `false`, the cursor stays
    /// at that key.
    pub(crate) fn advance(
        &mut self,
        index: &Index,
        work: &Work<'_>,
        mut take: impl FnMut(KeyRef<'_>, &KeyVersion) -> bool,
    ) {
        if self.more.is_some() {
            return;
        }
        let mut left = self.left;
        let mut more = false;
        let mut refused = None;
        let walk = Walk::new(index, self.span(), self.at).descending_if(self.descending);
        walk.modified_from(self.filters.modified_from()).run(work, |key, key_version| {
            if !self.filters.pass(&key_version) {
                return ControlFlow::Continue(());
            }
            more = left == 0;
            if !more && take(key, &key_version) {
                left -= 1;
                return ControlFlow::Continue(());
            }
            refused = (!more).then(|| key.to_vec());
            ControlFlow::Break(())
        });
        self.left = left;
        match refused {
            None => self.more = Some(more),
            Some(key) if self.descending => self.end = Some([&key[..], &[0]].concat().into()),
            Some(key) => self.start = key.into(),
        }
    }

    /// Adds the next records to `part` until the part is full.
    pub(crate) fn fill(&mut self, index: &Index, part: &mut Part, work: &Work<'_>) {
        let keys_only = self.keys_only;
        self.advance(index, work, |key, key_version| {
            let has_room = !part.is_full();
            match (has_room, keys_only) {
                (true, true) => part.push_meta(key, key_version, work),
                (true, false) => part.push(Location::of(key_version), work),
                (false, _) => {}
            }
            has_room
        });
    }

    /// Passes the encoded length of each remaining record to `add`, in any order, and returns whether the
    /// limit truncates them. Reads only the index, except for the leases of a keys-only range.
    pub(crate) fn measure(
        &self,
        shared: &Shared,
        work: &Work<'_>,
        mut add: impl FnMut(usize),
    ) -> Result<bool> {
        let mut ahead = self.clone();
        while ahead.more.is_none() {
            let mut leased = Vec::new();
            ahead.advance(&shared.index, work, |key, key_version| {
                let location = Location::of(key_version);
                if !self.keys_only {
                    add(location.framed_len());
                } else if !key_version.leased {
                    add(keys_only::framed_len_bound(key, key_version));
                } else if leased.len() < part::records_max(part::SMALL_BYTES) {
                    work.charge_record(location.len);
                    leased.push((location, keys_only::meta_len(key, key_version)));
                } else {
                    return false;
                }
                true
            });
            keys_only::measure_leased(&shared.buffer, leased, work, &mut add)?;
        }
        Ok(ahead.more == Some(true))
    }
}
