//! Encodes and decodes records without intermediate messages.
//!
//! A record is an encoded `mvccpb.KeyValue`, byte for byte what etcd writes: fields in numerical order, zero
//! values omitted. These bytes are hashed and sent to watchers unchanged, so they are encoded once, into a
//! buffer that also holds the record's revision. Decoding borrows single fields and copies nothing.
//!
//! The submodules read records from the engine: `fetch` by revision, and `scan` in revision order.
//! `keys_only` leaves their values out, and `encoded` holds them as a response.

pub(crate) mod encoded;
pub(crate) mod fetch;
pub(crate) mod keys_only;
pub(crate) mod scan;

use crate::{Error, Result, index::leaf::KeyRef};
use bytes::Bytes;
use oxetcd_api::{LeaseId, Revision, mvccpb::KeyValue};
use prost::encoding::{decode_varint, encode_varint, encoded_len_varint};
use std::ops::Range;

const KEY: u8 = 0x0a;
const CREATE_REVISION: u8 = 0x10;
const MOD_REVISION: u8 = 0x18;
const VERSION: u8 = 0x20;
const VALUE: u8 = 0x2a;
const LEASE: u8 = 0x30;

const fn number_len(value: i64) -> usize {
    if value == 0 { 0 } else { 1 + encoded_len_varint(value as u64) }
}

const fn bytes_len(len: usize) -> usize {
    if len == 0 { 0 } else { 1 + encoded_len_varint(len as u64) + len }
}

fn put_number(out: &mut Vec<u8>, tag: u8, value: i64) {
    if value != 0 {
        out.push(tag);
        encode_varint(value as u64, out);
    }
}

fn put_bytes(out: &mut Vec<u8>, tag: u8, value: &[u8]) {
    if !value.is_empty() {
        out.push(tag);
        encode_varint(value.len() as u64, out);
        out.extend_from_slice(value);
    }
}

fn put_key(out: &mut Vec<u8>, key: KeyRef<'_>) {
    if key.len() > 0 {
        out.push(KEY);
        encode_varint(key.len() as u64, out);
        out.extend_from_slice(key.prefix);
        out.extend_from_slice(key.suffix);
    }
}

/// A newly encoded record: slices of one buffer.
pub(crate) struct Record {
    /// Its key in the `key` table.
    pub(crate) rev_key: Bytes,
    /// The key inside the record.
    pub(crate) key: Bytes,
    /// The stored encoding.
    pub(crate) stored: Bytes,
    /// The encoding sent to watchers; longer than `stored` for a tombstone.
    pub(crate) event: Bytes,
}

/// Bytes of the record of a put.
pub(crate) fn put_len(
    main: i64,
    created: i64,
    version: i64,
    key: &[u8],
    value: &[u8],
    lease: LeaseId,
) -> usize {
    meta_len(key.into(), created, main, version) + bytes_len(value.len()) + number_len(lease)
}

/// The record of a put.
pub(crate) fn encode_put(
    revision: Revision,
    created: i64,
    version: i64,
    key: &[u8],
    value: &[u8],
    lease: LeaseId,
) -> Record {
    let rev_key = revision.to_bytes();
    let len = rev_key.len() + put_len(revision.main, created, version, key, value, lease);
    let mut out = Vec::with_capacity(len);
    out.extend_from_slice(&rev_key);
    put_bytes(&mut out, KEY, key);
    let key_end = out.len();
    put_number(&mut out, CREATE_REVISION, created);
    put_number(&mut out, MOD_REVISION, revision.main);
    put_number(&mut out, VERSION, version);
    put_bytes(&mut out, VALUE, value);
    put_number(&mut out, LEASE, lease);
    let out = Bytes::from(out);
    let stored = out.slice(rev_key.len()..);
    Record {
        rev_key: out.slice(..rev_key.len()),
        key: out.slice(key_end - key.len()..key_end),
        event: stored.clone(),
        stored,
    }
}

/// The record of one deletion.
pub(crate) fn encode_tombstone(revision: Revision, key: KeyRef<'_>) -> Record {
    let mut tombstones = Tombstones::default();
    tombstones.push(revision, key);
    tombstones.finish().next().expect("one was pushed")
}

/// Encodes the tombstones of many deletions into one buffer. A stored tombstone has only the key field.
#[derive(Default)]
pub(crate) struct Tombstones {
    bytes: Vec<u8>,
    /// For each tombstone, its offsets in `bytes`: the end of its `rev_key`, the range of its key, and its
    /// own end.
    marks: Vec<(usize, Range<usize>, usize)>,
}

impl Tombstones {
    pub(crate) fn push(&mut self, revision: Revision, key: KeyRef<'_>) {
        let out = &mut self.bytes;
        let rev_key = revision.to_tombstone_bytes();
        out.reserve(rev_key.len() + bytes_len(key.len()) + number_len(revision.main));
        out.extend_from_slice(&rev_key);
        let rev_key_end = out.len();
        put_key(out, key);
        let key = out.len() - key.len()..out.len();
        put_number(out, MOD_REVISION, revision.main);
        self.marks.push((rev_key_end, key, out.len()));
    }

    pub(crate) fn finish(self) -> impl Iterator<Item = Record> {
        let bytes = Bytes::from(self.bytes.into_boxed_slice());
        let mut start = 0;
        self.marks.into_iter().map(move |(rev_key_end, key, end)| Record {
            rev_key: bytes.slice(std::mem::replace(&mut start, end)..rev_key_end),
            stored: bytes.slice(rev_key_end..key.end),
            event: bytes.slice(rev_key_end..end),
            key: bytes.slice(key),
        })
    }
}

/// Bytes of a record without value and lease.
pub(crate) fn meta_len(key: KeyRef<'_>, created: i64, modified: i64, version: i64) -> usize {
    bytes_len(key.len()) + number_len(created) + number_len(modified) + number_len(version)
}

/// Writes a record without value and lease.
pub(crate) fn put_meta(out: &mut Vec<u8>, key: KeyRef<'_>, created: i64, modified: i64, version: i64) {
    put_key(out, key);
    put_number(out, CREATE_REVISION, created);
    put_number(out, MOD_REVISION, modified);
    put_number(out, VERSION, version);
}

/// The fields of a record, borrowed from its bytes.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Fields<'a> {
    pub(crate) key: &'a [u8],
    pub(crate) create_revision: i64,
    pub(crate) mod_revision: i64,
    pub(crate) version: i64,
    pub(crate) lease: LeaseId,
    pub(crate) value: &'a [u8],
    /// Byte range of the value, including its tag and length.
    pub(crate) value_field: Range<usize>,
}

struct Reader<'a> {
    rest: &'a [u8],
}

impl<'a> Reader<'a> {
    fn varint(&mut self) -> Option<u64> {
        decode_varint(&mut self.rest).ok()
    }

    fn take(&mut self, len: u64) -> Option<&'a [u8]> {
        self.rest.split_off(..usize::try_from(len).ok()?)
    }

    fn skip(&mut self, wire_type: u64) -> Option<()> {
        match wire_type {
            0 => self.varint().map(drop),
            1 => self.take(8).map(drop),
            2 => self.varint().and_then(|len| self.take(len)).map(drop),
            5 => self.take(4).map(drop),
            _ => None,
        }
    }
}

fn parse(bytes: &[u8]) -> Option<Fields<'_>> {
    let mut fields = Fields::default();
    let mut reader = Reader { rest: bytes };
    while !reader.rest.is_empty() {
        let start = bytes.len() - reader.rest.len();
        let tag = reader.varint()?;
        match u8::try_from(tag).unwrap_or(0) {
            KEY => fields.key = reader.varint().and_then(|len| reader.take(len))?,
            CREATE_REVISION => fields.create_revision = reader.varint()? as i64,
            MOD_REVISION => fields.mod_revision = reader.varint()? as i64,
            VERSION => fields.version = reader.varint()? as i64,
            VALUE => {
                fields.value = reader.varint().and_then(|len| reader.take(len))?;
                fields.value_field = start..bytes.len() - reader.rest.len();
            }
            LEASE => fields.lease = reader.varint()? as i64,
            _ => reader.skip(tag & 7)?,
        }
    }
    Some(fields)
}

/// Reads a record.
///
/// # Errors
/// [`Error::Corrupt`] when the bytes are not a valid record.
pub(crate) fn fields(bytes: &[u8]) -> Result<Fields<'_>> {
    parse(bytes).ok_or_else(|| Error::Corrupt(format!("invalid record of {} bytes", bytes.len())))
}

/// Decodes a record whole, sharing its buffer.
///
/// # Errors
/// [`Error::Corrupt`] when the bytes are not a valid record.
pub(crate) fn decode(bytes: Bytes) -> Result<KeyValue> {
    prost::Message::decode(bytes).map_err(|error| Error::Corrupt(format!("invalid record: {error}")))
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;
    use prost::Message;

    fn number() -> impl Strategy<Value = i64> {
        prop_oneof![Just(0), Just(1), Just(-1), Just(i64::MAX), Just(i64::MIN), any::<i64>()]
    }

    proptest! {
        #[test]
        fn encoding_matches_prost_and_round_trips(
            key in proptest::collection::vec(any::<u8>(), 0..300),
            value in proptest::collection::vec(any::<u8>(), 0..300),
            numbers in proptest::array::uniform4(number()),
        ) {
            let [created, main, version, lease] = numbers;
            let record = encode_put(Revision::new(main, 7), created, version, &key, &value, lease);
            let expected = KeyValue {
                key: key.clone().into(), create_revision: created, mod_revision: main, version,
                value: value.clone().into(), lease,
            };
            prop_assert_eq!(&record.stored[..], expected.encode_to_vec());
            prop_assert_eq!(&record.key[..], &key[..]);
            prop_assert_eq!(Revision::from_bytes(&record.rev_key), Some((Revision::new(main, 7), false)));
            let fields = fields(&record.stored).expect("just written");
            prop_assert_eq!((fields.key, fields.value), (&key[..], &value[..]));
            prop_assert_eq!([fields.create_revision, fields.mod_revision, fields.version, fields.lease], numbers);
            prop_assert_eq!(decode(record.event).expect("just written"), expected);
        }

        #[test]
        fn any_bytes_are_read_without_a_panic(bytes in proptest::collection::vec(any::<u8>(), 0..40)) {
            if let Ok(message) = decode(bytes.clone().into()) {
                let fields = fields(&bytes).expect("whatever prost reads, this reads");
                prop_assert_eq!((fields.key, fields.value), (&message.key[..], &message.value[..]));
            }
        }
    }

    #[test]
    fn a_stored_tombstone_has_only_the_key() {
        let mut tombstones = Tombstones::default();
        tombstones.push(Revision::new(300, 1), KeyRef::from(&b"before"[..]));
        tombstones.push(Revision::new(300, 2), KeyRef::from(&b"k"[..]));
        let record = tombstones.finish().last().expect("just written");
        assert_eq!(record.stored[..], *b"\x0a\x01k");
        assert_eq!(record.event[..], *b"\x0a\x01k\x18\xac\x02");
        assert_eq!(Revision::from_bytes(&record.rev_key), Some((Revision::new(300, 2), true)));
    }
}
