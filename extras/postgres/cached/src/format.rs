//! The parts of etcd's storage format that the engine has to understand.

use crate::{Error, Record};
use bytes::Bytes;
use oxetcd_api::Revision;
use prost::encoding::{DecodeContext, decode_key, skip_field};

/// Keys of the `meta` table.
pub(crate) const APPLIED_INDEX: &[u8] = b"consistent_index";
pub(crate) const APPLIED_TERM: &[u8] = b"term";
pub(crate) const SCHEDULED_COMPACTION: &[u8] = b"scheduledCompactRev";
pub(crate) const FINISHED_COMPACTION: &[u8] = b"finishedCompactRev";

/// The number of the field `value` in `mvccpb.KeyValue`.
const VALUE_FIELD: u32 = 5;
/// The memory overhead of a record: its key, its allocation and its entries in maps and queues.
const OVERHEAD_BYTES: usize = 160;

/// A record in memory.
#[derive(Clone)]
pub(crate) struct Data {
    pub(crate) tombstone: bool,
    pub(crate) bytes: Bytes,
}

impl Data {
    /// The memory that it takes.
    pub(crate) fn weight(&self) -> usize {
        self.bytes.len() + OVERHEAD_BYTES
    }

    pub(crate) fn into_record(self, revision: Revision) -> Record {
        let meta = without_value(&self.bytes).unwrap_or_else(|| self.bytes.clone());
        Record { revision, tombstone: self.tombstone, meta, data: self.bytes }
    }
}

/// `None` if the record has no value, or is invalid.
fn without_value(record: &[u8]) -> Option<Bytes> {
    let mut rest = record;
    loop {
        let before = &record[..record.len() - rest.len()];
        let (field, wire_type) = decode_key(&mut rest).ok()?;
        skip_field(wire_type, field, &mut rest, DecodeContext::default()).ok()?;
        if field == VALUE_FIELD {
            return Some([before, rest].concat().into());
        }
    }
}

/// The revision of a key of the table of records, and whether it is a tombstone's.
pub(crate) fn parse_key(key: &[u8]) -> Result<(Revision, bool), Error> {
    let is_valid = |(revision, _): &(Revision, bool)| {
        (0..i64::MAX / 2).contains(&revision.main) && (0..i64::MAX / 2).contains(&revision.sub)
    };
    Revision::from_bytes(key).filter(is_valid).ok_or_else(|| Error::InvalidRevision(key.to_vec()))
}

/// The first revision after `revision`.
pub(crate) fn successor(revision: Revision) -> Revision {
    Revision::new(revision.main, revision.sub.saturating_add(1))
}

/// Decodes the value of [`APPLIED_INDEX`].
pub(crate) fn parse_index(value: &[u8]) -> u64 {
    value.try_into().map_or(0, u64::from_be_bytes)
}

/// Decodes the value of a compaction's mark.
pub(crate) fn parse_mark(value: &[u8]) -> Result<i64, Error> {
    parse_key(value).map(|(revision, _)| revision.main)
}
