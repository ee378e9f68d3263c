//! Lays out the encoding of a transaction's response around records that are yet to be read.

use super::event_reader::EventReader;
use bytes::{BufMut, Bytes};
use oxetcd_api::etcdserverpb::{
    RangeResponse, ResponseHeader, ResponseOp, TxnResponse, response_op::Response,
};
use oxetcd_mvcc::{EncodedKvs, PageEnd, RangeReader};
use prost::{
    Message,
    encoding::{WireType, encode_key, encode_varint, encoded_len_varint, key_len},
};

/// Field number of `TxnResponse.responses`.
const RESPONSES: u32 = 3;
/// Field numbers in `ResponseOp`.
const RESPONSE_RANGE: u32 = 1;
const RESPONSE_DELETE_RANGE: u32 = 3;
const RESPONSE_TXN: u32 = 4;
/// Field number of `DeleteRangeResponse.prev_kvs`.
const PREV_KVS: u32 = 3;

/// A section of an encoded response.
pub(super) enum Segment {
    Encoded(Bytes),
    /// Unread records, and the function that encodes each part of them as a repeated field.
    Records(Box<RangeReader>, fn(EncodedKvs) -> Vec<Bytes>),
    Events(Box<EventReader>),
}

impl Segment {
    pub(super) fn len(&self) -> usize {
        match self {
            Segment::Encoded(bytes) => bytes.len(),
            Segment::Records(reader, _) => reader.remaining_len(),
            Segment::Events(reader) => reader.remaining_len,
        }
    }

    /// The memory that it holds, in bytes. The watch hub accounts for events.
    pub(super) fn buffered_len(&self) -> usize {
        match self {
            Segment::Encoded(bytes) => bytes.len(),
            Segment::Records(reader, _) => reader.buffered_len(),
            Segment::Events(_) => 0,
        }
    }

    /// The most by which a part can exceed its limit, in bytes.
    pub(super) fn longest_len(&self) -> usize {
        match self {
            Segment::Encoded(_) | Segment::Events(_) => 0,
            Segment::Records(reader, _) => reader.longest_len(),
        }
    }

    pub(super) fn holds_back_compaction(&self) -> bool {
        match self {
            Segment::Encoded(_) => false,
            Segment::Records(reader, _) => reader.holds_back_compaction(),
            Segment::Events(reader) => reader.previous.holds_back_compaction(),
        }
    }
}

/// The field `kvs` of a range.
pub(super) fn of_records(reader: RangeReader) -> Segment {
    Segment::Records(Box::new(reader), EncodedKvs::into_chunks)
}

/// The field `prev_kvs` of a deletion.
pub(super) fn of_previous(reader: RangeReader) -> Segment {
    Segment::Records(Box::new(reader), |part| {
        let mut records = part.records();
        let retag = |chunk: &Bytes| {
            let mut field = Vec::with_capacity(chunk.len());
            while field.len() < chunk.len()
                && let Some(record) = records.next()
            {
                begin_field(PREV_KVS, record.len(), &mut field);
                field.put(record);
            }
            field.into()
        };
        part.chunks().iter().map(retag).collect()
    })
}

/// One element of `TxnResponse.responses`.
pub(super) fn of_range(reader: RangeReader) -> Vec<Segment> {
    let PageEnd { revision, count, more } = reader.totals();
    let head = RangeResponse {
        header: Some(ResponseHeader { revision, ..Default::default() }),
        ..Default::default()
    };
    let tail = RangeResponse { more, count, ..Default::default() }.encode_to_vec();
    let tail = (!tail.is_empty()).then(|| Segment::Encoded(tail.into()));
    operation(RESPONSE_RANGE, &head, [of_records(reader)].into_iter().chain(tail).collect())
}

/// The field `TxnResponse.responses`. `readers` are those of
/// [`DeferredRanges::open`](oxetcd_mvcc::DeferredRanges::open).
pub(super) fn of_operations(
    operations: Vec<ResponseOp>,
    readers: &mut impl Iterator<Item = Option<RangeReader>>,
) -> Vec<Segment> {
    let segments = |done: ResponseOp| match (done.response, readers.next().flatten()) {
        (Some(Response::ResponseRange(_)), Some(reader)) => of_range(reader),
        (Some(Response::ResponseDeleteRange(delete)), Some(reader)) => {
            operation(RESPONSE_DELETE_RANGE, &delete, vec![of_previous(reader)])
        }
        (Some(Response::ResponseTxn(mut nested)), _) => {
            let rest = of_operations(std::mem::take(&mut nested.responses), readers);
            operation(RESPONSE_TXN, &nested, rest)
        }
        (response, _) => {
            let field = TxnResponse { responses: vec![ResponseOp { response }], ..Default::default() };
            vec![Segment::Encoded(field.encode_to_vec().into())]
        }
    };
    operations.into_iter().flat_map(segments).collect()
}

/// An operation whose response, in `field`, consists of `head` and `rest`.
fn operation(field: u32, head: &impl Message, mut rest: Vec<Segment>) -> Vec<Segment> {
    let len = head.encoded_len() + rest.iter().map(Segment::len).sum::<usize>();
    let mut first = Vec::new();
    begin_field(RESPONSES, key_len(field) + encoded_len_varint(len as u64) + len, &mut first);
    begin_field(field, len, &mut first);
    first.extend(head.encode_to_vec());
    rest.insert(0, Segment::Encoded(first.into()));
    rest
}

fn begin_field(field: u32, len: usize, out: &mut Vec<u8>) {
    encode_key(field, WireType::LengthDelimited, out);
    encode_varint(len as u64, out);
}
