//! Executes the reads of a transaction. Those of one that writes are [deferred](oxetcd_mvcc::DeferredRanges) until it has
//! been applied, so that the apply loop only counts their keys.

use super::{
    large_range::{self, RangeRemainder, Segment},
    read::{self, INLINE, Outcome},
};
use crate::{Error, overload::ClientId, shared::Shared};
use oxetcd_api::etcdserverpb::{RangeResponse, ResponseHeader, TxnRequest, TxnResponse};
use oxetcd_machine::Machine;
use oxetcd_mvcc::{DeferredRanges, Error as StoreError, PageEnd, RangeReader, TxnReader};
use prost::{
    Message,
    encoding::{WireType, encode_key, encode_varint, encoded_len_varint, key_len},
};
use std::sync::Arc;

/// Field number of `TxnResponse.responses`.
const RESPONSES: u32 = 3;
/// Field number of `ResponseOp.response_range`.
const RESPONSE_RANGE: u32 = 1;

/// A [`TxnResponse`] whose field `responses` may be encoded already. Its encoding is that of its three parts, concatenated.
#[non_exhaustive]
pub struct EncodedTxn {
    /// The response, or only its header and `succeeded`.
    pub head: TxnResponse,
    /// Buffers that encode the field `responses`, if `head` lacks it.
    pub rest: Vec<bytes::Bytes>,
    /// The rest of that field, if it is too large to hold in memory.
    pub remainder: Option<RangeRemainder>,
}

impl EncodedTxn {
    pub(super) fn whole(head: TxnResponse) -> Self {
        EncodedTxn { head, rest: Vec::new(), remainder: None }
    }
}

impl Outcome for EncodedTxn {
    fn succeeded(&self) -> Option<bool> {
        Some(self.head.succeeded)
    }
}

/// How the caller wants a large response.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Form {
    /// All in [`EncodedTxn::head`].
    Message,
    Encoded,
}

/// Serves a transaction that only reads: here if that takes little work, and otherwise when it is `client`'s turn.
pub(super) async fn read(
    shared: &Arc<Shared>,
    request: &TxnRequest,
    client: ClientId,
    form: Form,
) -> Result<EncodedTxn, Error> {
    let response = shared.machine().store().try_read_txn(request, INLINE);
    if let Some(response) = response.map_err(|error| shared.read_failed(error))? {
        return Ok(EncodedTxn::whole(response));
    }
    let request = request.clone();
    let large = read::in_background(shared, client, move |shared, pause| {
        let machine = shared.machine().clone();
        if form == Form::Message {
            return machine.store().read_txn_with_pauses(&request, pause).map(EncodedTxn::whole);
        }
        let TxnReader { revision, succeeded, ranges, .. } = machine.store().open_read_txn(&request, pause)?;
        let segments = ranges.into_iter().flat_map(segments).collect();
        let (rest, remainder) = large_range::begin(shared, client, machine, segments, pause)?;
        let head = TxnResponse { header: header(revision), succeeded, responses: Vec::new() };
        Ok(EncodedTxn { head, rest, remainder })
    });
    // Boxed to keep the future of every transaction small.
    Box::pin(large).await
}

fn header(revision: i64) -> Option<ResponseHeader> {
    Some(ResponseHeader { revision, ..Default::default() })
}

/// One element of `TxnResponse.responses`.
fn segments(reader: RangeReader) -> impl Iterator<Item = Segment> {
    let PageEnd { revision, count, more } = reader.totals();
    let head = RangeResponse { header: header(revision), ..Default::default() }.encode_to_vec();
    let tail = RangeResponse { more, count, ..Default::default() }.encode_to_vec();
    let range_len = head.len() + reader.remaining_len() + tail.len();
    let op_len = key_len(RESPONSE_RANGE) + encoded_len_varint(range_len as u64) + range_len;
    let mut first = Vec::new();
    for (field, len) in [(RESPONSES, op_len), (RESPONSE_RANGE, range_len)] {
        encode_key(field, WireType::LengthDelimited, &mut first);
        encode_varint(len as u64, &mut first);
    }
    first.extend(head);
    let last = (!tail.is_empty()).then(|| Segment::Encoded(tail.into()));
    [Segment::Encoded(first.into()), Segment::Records(Box::new(reader))].into_iter().chain(last)
}

/// The reads that were taken out of a transaction that writes.
pub(super) struct Deferred {
    machine: Arc<Machine>,
    ranges: DeferredRanges,
}

impl Deferred {
    /// Takes the reads that may be large out of `request`.
    pub(super) fn take(shared: &Shared, request: &mut TxnRequest) -> Option<Box<Self>> {
        let machine = shared.machine();
        let ranges = machine.store().defer_ranges(request)?;
        Some(Box::new(Deferred { machine: machine.clone(), ranges }))
    }

    /// Adds their results to the transaction's response.
    pub(super) async fn complete(
        mut self: Box<Self>,
        shared: &Arc<Shared>,
        mut response: TxnResponse,
        client: ClientId,
        form: Form,
    ) -> Result<EncodedTxn, Error> {
        if self.machine.store().revision() < response.header.as_ref().map_or(0, |header| header.revision) {
            // A snapshot replaced the machine before the transaction was applied.
            self.machine = shared.machine().clone();
            self.ranges.move_to(self.machine.store());
        }
        if !shared.admission().connections.is_overdrawn()
            && self.ranges.try_complete(&mut response, INLINE).map_err(|error| failed(shared, error))?
        {
            return Ok(EncodedTxn::whole(response));
        }
        let _turn = shared.admission().overdraft_turn(client, shared.limits().request_timeout).await;
        read::in_background(shared, client, move |shared, pause| {
            let completed = self.ranges.complete(&mut response, pause).map_err(|error| failed(shared, error));
            Ok(completed.map(|()| {
                if form == Form::Encoded { encoded(response) } else { EncodedTxn::whole(response) }
            }))
        })
        .await?
    }
}

/// The transaction has been applied, so an error must not suggest otherwise.
fn failed(shared: &Shared, error: StoreError) -> Error {
    if error.is_deterministic() { Error::Timeout } else { shared.read_failed(error) }
}

fn encoded(mut head: TxnResponse) -> EncodedTxn {
    let encode =
        |response| TxnResponse { responses: vec![response], ..Default::default() }.encode_to_vec().into();
    let rest = std::mem::take(&mut head.responses).into_iter().map(encode).collect();
    EncodedTxn { head, rest, remainder: None }
}
