//! The options of a range request: filters, fields, order and limit.

use crate::{Result, index::history::KeyVersion, record::encoded::Encoder};
use oxetcd_api::etcdserverpb::{
    RangeRequest,
    range_request::{SortOrder, SortTarget},
};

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
