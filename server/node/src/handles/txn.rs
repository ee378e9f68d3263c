//! Executes read-only transactions, and defines the partly encoded response of all transactions.

use super::{
    ReadPath,
    deferred::Reread,
    large_range::{self, RangeRemainder},
    read::{self, Outcome},
    segments,
};
use crate::{Error, overload::Client};
use oxetcd_api::etcdserverpb::{ResponseHeader, TxnRequest, TxnResponse};
use oxetcd_mvcc::{Store, TxnReader};
use std::sync::Arc;

/// A response whose last field may be encoded already. Its encoding is that of its three parts, concatenated.
#[non_exhaustive]
pub struct Encoded<T> {
    /// The response, perhaps without its last field.
    pub head: T,
    /// Buffers that encode that field, if `head` lacks it.
    pub rest: Vec<bytes::Bytes>,
    /// The rest of that field, if it is too large to hold in memory.
    pub remainder: Option<RangeRemainder>,
    /// Set if `head` lacks that field and the request has written.
    pub reread: Option<Reread>,
}

/// A [`TxnResponse`] whose field `responses` may be encoded already.
pub type EncodedTxn = Encoded<TxnResponse>;

impl<T> Encoded<T> {
    pub(super) fn whole(head: T) -> Self {
        Encoded { head, rest: Vec::new(), remainder: None, reread: None }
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
    /// All in [`Encoded::head`].
    Message,
    Encoded,
    /// For a single deletion: only its previous values are encoded, as in its own response.
    PreviousValues,
}

/// Serves a transaction that only reads: on the async worker if that takes little work, and otherwise on a
/// background thread when it is `client`'s turn.
pub(super) async fn read(
    reads: &Arc<ReadPath>,
    request: &TxnRequest,
    client: impl Fn() -> Client,
    form: Form,
) -> Result<EncodedTxn, Error> {
    if let Some(response) =
        read::unless_long(reads, &client, request, read::short_budget(), Store::try_read_txn).await?
    {
        return Ok(EncodedTxn::whole(response));
    }
    let request = request.clone();
    let client = client();
    let own = client.clone();
    let large = read::in_background(reads, &client, move |reads, pause| {
        let machine = reads.machine().clone();
        if form == Form::Message {
            return machine.store().read_txn_with_pauses(&request, pause).map(EncodedTxn::whole);
        }
        let TxnReader { revision, succeeded, ranges, .. } = machine.store().open_read_txn(&request, pause)?;
        let segments = ranges.into_iter().flat_map(segments::of_range).collect();
        let (rest, remainder) = large_range::begin(reads, own, machine, segments, pause)?;
        let head = TxnResponse { header: header(revision), succeeded, responses: Vec::new() };
        Ok(EncodedTxn { head, rest, remainder, reread: None })
    });
    // Boxed to keep the future of every transaction small.
    Box::pin(large).await
}

fn header(revision: i64) -> Option<ResponseHeader> {
    Some(ResponseHeader { revision, ..Default::default() })
}
