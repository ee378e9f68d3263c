//! Executes a range. Records are stored in wire format, so they reach the socket without being decoded.

use super::{
    ReadPath,
    large_range::{self, RangeRemainder},
    read::{self, Outcome},
    segments,
};
use crate::{Error, overload::Client};
use bytes::Bytes;
use oxetcd_api::etcdserverpb::{RangeRequest, RangeResponse, ResponseHeader};
use oxetcd_mvcc::{Budget, PageEnd, RangeResult, Store};
use prost::Message;
use std::sync::Arc;

/// A [`RangeResponse`] whose records are still encoded.
#[non_exhaustive]
pub struct EncodedRange {
    /// The response header.
    pub header: ResponseHeader,
    /// Buffers that, concatenated, encode the field `kvs`.
    pub kvs: Vec<Bytes>,
    /// The rest of `kvs`, if it is too large to hold in memory.
    pub remainder: Option<RangeRemainder>,
    /// Whether the limit cut the range off.
    pub more: bool,
    /// The number of keys in the range.
    pub count: i64,
}

impl Outcome for EncodedRange {}

impl EncodedRange {
    fn complete(reads: &ReadPath, RangeResult { revision, count, more, kvs }: RangeResult) -> Self {
        let header = ResponseHeader { revision, ..reads.header() };
        EncodedRange { header, kvs: kvs.into_chunks(), remainder: None, more, count }
    }

    pub(super) async fn decode(self, reads: &ReadPath) -> Result<RangeResponse, Error> {
        let EncodedRange { header, mut kvs, remainder, more, count } = self;
        if let Some(remainder) = remainder {
            kvs.extend(remainder.read(usize::MAX, usize::MAX).await?.0);
        }
        let response = RangeResponse::decode(Bytes::from(kvs.concat()));
        let response =
            response.map_err(|error| reads.read_failed(oxetcd_mvcc::Error::Corrupt(error.to_string())))?;
        Ok(RangeResponse { header: Some(header), more, count, ..response })
    }
}

/// Reads a range on the async worker if that takes little work, and otherwise on a background thread when it
/// is `client`'s turn.
pub(super) async fn execute(
    reads: &Arc<ReadPath>,
    request: &RangeRequest,
    client: impl Fn() -> Client,
) -> Result<EncodedRange, Error> {
    // One record is no larger than the request that wrote it.
    let budget =
        if request.range_end.is_empty() { Budget::of_records(usize::MAX) } else { read::short_budget() };
    if let Some(result) = read::unless_long(reads, &client, request, budget, Store::try_range).await? {
        return Ok(EncodedRange::complete(reads, result));
    }
    let request = request.clone();
    let client = client();
    let own = client.clone();
    let large = read::in_background(reads, &client, move |reads, pause| {
        let machine = reads.machine().clone();
        let reader = machine.store().open_range(&request, pause)?;
        let PageEnd { revision, count, more } = reader.totals();
        let segments = vec![segments::of_records(reader)];
        let (kvs, remainder) = large_range::begin(reads, own, machine, segments, pause)?;
        Ok(EncodedRange {
            header: ResponseHeader { revision, ..reads.header() },
            kvs,
            remainder,
            more,
            count,
        })
    });
    // Boxed to keep the future of every read small.
    Box::pin(large).await
}
