//! Keys and values.

use crate::{
    Client, Error,
    answers::Answers,
    call::{Repeat, unary_calls},
    ordering,
    prefix::Prefix,
};
use futures::Stream;
use oxetcd_api::etcdserverpb::{
    CompactionRequest, CompactionResponse, DeleteRangeRequest, DeleteRangeResponse, PutRequest, PutResponse,
    RangeRequest, RangeResponse, RangeStreamResponse, TxnRequest, TxnResponse,
};
use oxetcd_grpc::etcdserverpb::kv_client::KvClient;
use std::{
    pin::Pin,
    task::{Context, Poll, ready},
};
use tonic::Code;

unary_calls! { KvClient;
    /// Reads once.
    range_once(RangeRequest) -> RangeResponse = range, "/etcdserverpb.KV/Range", Safe;
    /// Writes.
    put_once(PutRequest) -> PutResponse = put, "/etcdserverpb.KV/Put", Never;
    /// Deletes.
    delete_once(DeleteRangeRequest) -> DeleteRangeResponse = delete_range, "/etcdserverpb.KV/DeleteRange", Never;
    /// Compares and does.
    txn_once(TxnRequest) -> TxnResponse = txn, "/etcdserverpb.KV/Txn", Never;
    /// Forgets the history before a revision.
    pub compact(CompactionRequest) -> CompactionResponse = compact, "/etcdserverpb.KV/Compact", Never;
}

impl Client {
    /// Reads a key or a range of keys. Cancel-safe.
    ///
    /// # Errors
    /// Any error of the call: see [`Error`].
    pub async fn range(&self, request: RangeRequest) -> Result<RangeResponse, Error> {
        let Some(order) = &self.order else { return self.range_once(request).await };
        let read = |client: Client| {
            let request = request.clone();
            async move { client.range_once(request).await }
        };
        self.read_in_order(order, read, |answer| answer.header.as_ref()).await
    }

    /// Writes a key. Dropped before it has an answer, the call may have been made or not.
    ///
    /// # Errors
    /// Any error of the call: see [`Error`].
    pub async fn put(&self, request: PutRequest) -> Result<PutResponse, Error> {
        let answer = self.put_once(request).await?;
        self.wrote(answer.header.as_ref());
        Ok(answer)
    }

    /// Deletes a key or a range of keys. Dropped before it has an answer, the call may have been made or not.
    ///
    /// # Errors
    /// Any error of the call: see [`Error`].
    pub async fn delete_range(&self, request: DeleteRangeRequest) -> Result<DeleteRangeResponse, Error> {
        let answer = self.delete_once(request).await?;
        self.wrote(answer.header.as_ref());
        Ok(answer)
    }

    /// Compares, and does one of two lists of operations, as one change.
    /// Dropped before it has an answer, the call may have been made or not.
    ///
    /// # Errors
    /// Any error of the call: see [`Error`].
    pub async fn txn(&self, request: TxnRequest) -> Result<TxnResponse, Error> {
        let Some(order) = self.order.as_ref().filter(|_| ordering::only_reads(&request)) else {
            let answer = self.txn_once(request).await?;
            self.wrote(answer.header.as_ref());
            return Ok(answer);
        };
        let read = |client: Client| {
            let request = request.clone();
            async move { client.txn_once(request).await }
        };
        self.read_in_order(order, read, |answer| answer.header.as_ref()).await
    }

    /// Reads a range of keys in chunks, so that neither side has to hold it as a whole. Cancel-safe.
    ///
    /// # Errors
    /// When the stream cannot be opened, and always for a client that is [`ordered`](Client::ordered).
    pub async fn range_stream(&self, request: RangeRequest) -> Result<RangeStream, Error> {
        if self.order.is_some() {
            let message = "a stream of a range tells its revision too late to be ordered".to_owned();
            return Err(Error::Rpc { code: Code::Unimplemented, message });
        }
        let limit = self.inner.config.max_receive_bytes;
        // Opening and reading share one limit.
        let client = self.with_fixed_deadline();
        let stream = client
            .unary("/etcdserverpb.KV/RangeStream", Repeat::Safe, request, |channel, request| async move {
                KvClient::new(channel).max_decoding_message_size(limit).range_stream(request).await
            })
            .await?;
        Ok(RangeStream { answers: Answers::new(client, stream), prefix: Prefix::default() })
    }
}

/// The chunks of [`Client::range_stream`], also as a [`Stream`]. Header, `more` and `count` come with the last one.
#[derive(Debug)]
pub struct RangeStream {
    answers: Answers<RangeStreamResponse>,
    /// Taken off every key.
    prefix: Prefix,
}

impl RangeStream {
    /// The same stream as a namespace sees it.
    pub(crate) fn below(self, prefix: Prefix) -> Self {
        RangeStream { prefix, ..self }
    }

    /// The next chunk; `None` after the last. Cancel-safe.
    ///
    /// # Errors
    /// When the stream breaks; it is over then.
    pub async fn next(&mut self) -> Result<Option<RangeResponse>, Error> {
        std::future::poll_fn(|context| self.poll(context)).await.transpose()
    }

    fn poll(&mut self, context: &mut Context<'_>) -> Poll<Option<Result<RangeResponse, Error>>> {
        let chunk = ready!(self.answers.poll(context));
        Poll::Ready(chunk.map(|chunk| {
            let mut response = chunk?.range_response.unwrap_or_default();
            self.prefix.range_response(&mut response);
            Ok(response)
        }))
    }

    /// Reads to the end and puts the chunks together. Dropping the future drops the stream.
    ///
    /// # Errors
    /// When the stream breaks.
    pub async fn collect(mut self) -> Result<RangeResponse, Error> {
        let mut whole = RangeResponse::default();
        while let Some(chunk) = self.next().await? {
            if chunk.header.is_some() {
                whole.header = chunk.header;
            }
            whole.kvs.extend(chunk.kvs);
            whole.more |= chunk.more;
            whole.count = whole.count.max(chunk.count);
        }
        Ok(whole)
    }
}

impl Stream for RangeStream {
    type Item = Result<RangeResponse, Error>;

    fn poll_next(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        self.poll(context)
    }
}
