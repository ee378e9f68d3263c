//! The records of a range response, in wire format.
//!
//! A response may hold a million records, so they are neither decoded nor collected in a list. Each is copied
//! once, from the engine into a chunk of repeated field 2 of `RangeResponse` (tag, length, record). The
//! concatenated chunks are part of the encoded response; the server adds the other fields before or after
//! them.

use crate::{
    Result,
    index::{history::KeyVersion, leaf::KeyRef},
    record,
};
use bytes::{BufMut, Bytes};
use oxetcd_api::{LeaseId, mvccpb::KeyValue};
use prost::encoding::{decode_varint, encode_varint, encoded_len_varint};

/// Tag of `RangeResponse.kvs`.
const KVS: u8 = 0x12;
/// Chunks are sized to fit, up to this limit.
pub(crate) const CHUNK_BYTES: usize = 256 << 10;
/// Records of at least this size get their own chunk, which bounds the unused space in a chunk.
const LARGE_BYTES: usize = 16 << 10;

/// Encoded records in response order.
#[derive(Clone, Debug, Default)]
pub struct EncodedKvs {
    chunks: Vec<Bytes>,
    len: usize,
}

impl EncodedKvs {
    /// Number of records.
    pub fn len(&self) -> usize {
        self.len
    }

    /// Whether there is no record.
    pub fn is_empty(&self) -> bool {
        self.len == 0
    }

    /// The chunks, whose concatenation is the field `kvs` of an encoded `RangeResponse`. No record spans two
    /// chunks.
    pub fn chunks(&self) -> &[Bytes] {
        &self.chunks
    }

    /// As [`EncodedKvs::chunks`], by value.
    pub fn into_chunks(self) -> Vec<Bytes> {
        self.chunks
    }

    /// Wraps `chunks`, which hold `len` records in total.
    pub(crate) fn from_chunks(chunks: Vec<Bytes>, len: usize) -> Self {
        EncodedKvs { chunks, len }
    }

    /// Appends the records of `other`.
    pub(crate) fn append(&mut self, other: EncodedKvs) {
        self.chunks.extend(other.chunks);
        self.len += other.len;
    }

    /// Wraps `chunks`, and counts their records.
    pub(crate) fn of_chunks(chunks: Vec<Bytes>) -> Self {
        let kvs = EncodedKvs { chunks, len: 0 };
        EncodedKvs { len: kvs.records().count(), ..kvs }
    }

    /// Splits into one `EncodedKvs` per chunk.
    pub(crate) fn into_pieces(self) -> impl Iterator<Item = EncodedKvs> {
        self.chunks.into_iter().map(|chunk| EncodedKvs::of_chunks(vec![chunk]))
    }

    /// Bytes of all chunks.
    pub fn encoded_len(&self) -> usize {
        self.chunks.iter().map(Bytes::len).sum()
    }

    /// The records one by one, each as the bytes of a `KeyValue`.
    pub fn records(&self) -> impl Iterator<Item = Bytes> {
        self.chunks.iter().flat_map(|chunk| {
            let mut rest = &chunk[..];
            std::iter::from_fn(move || {
                rest = rest.strip_prefix(&[KVS])?;
                let len = decode_varint(&mut rest).ok()?;
                rest.split_off(..len as usize).map(|record| chunk.slice_ref(record))
            })
        })
    }

    /// Decodes the records; their bytes still share the chunks.
    ///
    /// # Errors
    /// [`Error::Corrupt`](crate::Error::Corrupt) when a stored record is invalid.
    pub fn decode(&self) -> Result<Vec<KeyValue>> {
        self.records().map(record::decode).collect()
    }
}

/// Bytes that a record of `len` bytes takes in a chunk.
pub(crate) fn framed_len(len: usize) -> usize {
    1 + encoded_len_varint(len as u64) + len
}

/// Writes a record to the start of `out`, which has room for its [`framed_len`].
pub(crate) fn place(mut out: &mut [u8], record: &[u8]) {
    out.put_u8(KVS);
    encode_varint(record.len() as u64, &mut out);
    out.put_slice(record);
}

/// Builds [`EncodedKvs`].
#[derive(Default)]
pub(crate) struct Encoder {
    done: Vec<Bytes>,
    open: Vec<u8>,
    len: usize,
    /// How many records the caller expects to add from now on.
    expected: usize,
}

impl Encoder {
    /// Hints how many more records will follow at least, to size the next chunk.
    pub(crate) fn expect(&mut self, records: usize) {
        self.expected = records;
    }

    /// Appends a record of `len` bytes, which `fill` must append.
    fn push_with(&mut self, len: usize, fill: impl FnOnce(&mut Vec<u8>)) {
        let whole = framed_len(len);
        if self.open.capacity() - self.open.len() < whole {
            self.rotate(whole);
        }
        self.open.push(KVS);
        encode_varint(len as u64, &mut self.open);
        fill(&mut self.open);
        self.len += 1;
        self.expected = self.expected.saturating_sub(1);
    }

    /// Appends a record as it is.
    pub(crate) fn push(&mut self, record: &[u8]) {
        self.push_with(record.len(), |out| out.extend_from_slice(record));
    }

    /// Appends a record without its value.
    pub(crate) fn push_without_value(&mut self, record: &[u8]) -> Result<()> {
        let hole = record::fields(record)?.value_field;
        self.push_with(record.len() - hole.len(), |out| {
            out.extend_from_slice(&record[..hole.start]);
            out.extend_from_slice(&record[hole.end..]);
        });
        Ok(())
    }

    /// Appends a record with only the fields that the index holds.
    pub(crate) fn push_meta(&mut self, key: KeyRef<'_>, key_version: &KeyVersion) {
        let main = key_version.revision.main;
        let len = record::meta_len(key, key_version.created, main, key_version.version);
        self.push_with(len, |out| record::put_meta(out, key, key_version.created, main, key_version.version));
    }

    /// Appends a record that [`Encoder::push_meta`] has made, with a lease.
    pub(crate) fn push_with_lease(&mut self, meta: &[u8], lease: LeaseId) {
        self.push_with(meta.len() + record::number_len(lease), |out| {
            out.extend_from_slice(meta);
            record::put_number(out, record::LEASE, lease);
        });
    }

    /// Closes the open chunk and opens one with capacity for `whole` bytes.
    fn rotate(&mut self, whole: usize) {
        self.close();
        let records = if whole >= LARGE_BYTES { 1 } else { self.expected.max(1) };
        let capacity = whole.saturating_mul(records).min(CHUNK_BYTES).max(whole);
        self.open = Vec::with_capacity(capacity);
    }

    fn close(&mut self) {
        if !self.open.is_empty() {
            let mut chunk = std::mem::take(&mut self.open);
            if chunk.capacity() - chunk.len() > chunk.capacity() / 8 {
                chunk.shrink_to_fit();
            }
            self.done.push(chunk.into());
        }
    }

    pub(crate) fn finish(mut self) -> EncodedKvs {
        self.close();
        EncodedKvs { chunks: self.done, len: self.len }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use oxetcd_api::{Revision, etcdserverpb::RangeResponse};
    use prost::Message;

    #[test]
    fn concatenated_chunks_decode_as_a_range_response() {
        let mut encoder = Encoder::default();
        let mut expected = Vec::new();
        for (n, size) in [0, 1, 200, 40_000, 3, 300_000, 16_000, 16_384, 70_000, 5].into_iter().enumerate() {
            for _ in 0..30 {
                let rev = Revision::new(9, n as i64);
                let value = vec![b'v'; size];
                let record = record::encode_put(rev, 2, 3, b"key", &value, 4).stored;
                encoder.push(&record);
                expected.push(record::decode(record).expect("just written"));
            }
        }
        let kvs = encoder.finish();
        assert_eq!(kvs.len(), expected.len());
        assert_eq!(kvs.decode().expect("just written"), expected);
        let held: usize = kvs.chunks().iter().map(Bytes::len).sum();
        assert_eq!(held, kvs.encoded_len());
        let pieces: Vec<EncodedKvs> = kvs.clone().into_pieces().collect();
        assert!(pieces.len() > 1);
        assert_eq!(pieces.iter().map(EncodedKvs::len).sum::<usize>(), expected.len());
        let decoded = pieces.iter().flat_map(|piece| piece.decode().expect("just written"));
        assert!(decoded.eq(expected.iter().cloned()));
        let response = RangeResponse::decode(kvs.into_chunks().concat().as_slice()).expect("well-formed");
        assert_eq!(response.kvs, expected);
    }

    #[test]
    fn keys_only_encodings_omit_the_value() {
        let record = record::encode_put(Revision::new(9, 0), 2, 3, b"key", b"value", 4).stored;
        let mut encoder = Encoder::default();
        encoder.push_without_value(&record).expect("it is a record");
        let key_version =
            KeyVersion { revision: Revision::new(9, 0), created: 2, version: 3, leased: true, len: 0 };
        encoder.push_meta(KeyRef::from(&b"key"[..]), &key_version);
        let kvs = encoder.finish().decode().expect("just written");
        let meta = KeyValue {
            key: "key".into(),
            create_revision: 2,
            mod_revision: 9,
            version: 3,
            ..KeyValue::default()
        };
        assert_eq!(kvs, [KeyValue { lease: 4, ..meta.clone() }, meta]);
    }
}
