//! Keys and values.

use crate::{
    Client, Error, ErrorKind,
    call::{Retry, unary_calls},
    order::Order,
    ordering,
    prefix::Prefix,
    responses::Responses,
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

unary_calls! {
    /// One Range call.
    range_once(RangeRequest) -> RangeResponse = "/etcdserverpb.KV/Range", Safe;
    /// One Put call.
    put_once(PutRequest) -> PutResponse = "/etcdserverpb.KV/Put", Never;
    /// One DeleteRange call.
    delete_once(DeleteRangeRequest) -> DeleteRangeResponse = "/etcdserverpb.KV/DeleteRange", Never;
    /// One Txn call.
    txn_once(TxnRequest) -> TxnResponse = "/etcdserverpb.KV/Txn", Never;
    /// Compacts the history before a revision.
    pub compact(CompactionRequest) -> CompactionResponse = "/etcdserverpb.KV/Compact", Never;
}

impl Client {
    /// Reads a key or a range of keys. Cancel-safe.
    ///
    /// # Errors
    /// Any error of the call: see [`Error`].
    pub async fn range(&self, request: RangeRequest) -> Result<RangeResponse, Error> {
        let Some(order) = &self.order else { return self.range_once(request).await };
        if request.serializable && order.needs_quorum() {
            match self.range_in_order(order, RangeRequest { serializable: false, ..request.clone() }).await {
                // Learners serve only serializable reads.
                Err(error) if error.is_kind(ErrorKind::NotSupportedForLearner) => {}
                answer => return answer,
            }
        }
        self.range_in_order(order, request).await
    }

    async fn range_in_order(&self, order: &Order, request: RangeRequest) -> Result<RangeResponse, Error> {
        let read = |client: Client| {
            let request = request.clone();
            async move { client.range_once(request).await }
        };
        self.read_in_order(order, read, |response| response.header.as_ref()).await
    }

    /// Writes a key. If the future is dropped, the request may still be applied.
    ///
    /// # Errors
    /// Any error of the call: see [`Error`].
    pub async fn put(&self, request: PutRequest) -> Result<PutResponse, Error> {
        let response = self.put_once(request).await?;
        self.wrote(response.header.as_ref());
        Ok(response)
    }

    /// Deletes a key or a range of keys. If the future is dropped, the request may still be applied.
    ///
    /// # Errors
    /// Any error of the call: see [`Error`].
    pub async fn delete_range(&self, request: DeleteRangeRequest) -> Result<DeleteRangeResponse, Error> {
        let response = self.delete_once(request).await?;
        self.wrote(response.header.as_ref());
        Ok(response)
    }

    /// Atomically evaluates the comparisons and runs the success or failure operations. If the future is
    /// dropped, the request may still be applied. Comparisons without any operation are linearizable, also
    /// against etcd.
    ///
    /// # Errors
    /// Any error of the call: see [`Error`].
    pub async fn txn(&self, mut request: TxnRequest) -> Result<TxnResponse, Error> {
        let only_compares = request.success.is_empty() && request.failure.is_empty();
        let Some(first) = request.compare.first().filter(|_| only_compares) else {
            return self.txn_in_order(request).await;
        };
        // etcd serves a read-only transaction from local state unless it has a linearizable range, so add
        // one. Reading a compared key needs no further permission.
        request
            .failure
            .push(RangeRequest { count_only: true, ..RangeRequest::key(first.key.clone()) }.into());
        Ok(TxnResponse { responses: Vec::new(), ..self.txn_in_order(request).await? })
    }

    async fn txn_in_order(&self, request: TxnRequest) -> Result<TxnResponse, Error> {
        let Some(order) = self.order.as_ref().filter(|_| ordering::only_reads(&request)) else {
            let response = self.txn_once(request).await?;
            self.wrote(response.header.as_ref());
            return Ok(response);
        };
        if order.needs_quorum() {
            let Some(read) = ordering::quorum_read(&request) else { return self.txn_once(request).await };
            Box::pin(self.range(read)).await?;
        }
        let read = |client: Client| {
            let request = request.clone();
            async move { client.txn_once(request).await }
        };
        self.read_in_order(order, read, |response| response.header.as_ref()).await
    }

    /// Reads a range of keys in chunks, so that neither side has to hold it as a whole. Cancel-safe.
    ///
    /// # Errors
    /// When the stream cannot be opened, and always for a client that is [`ordered`](Client::ordered).
    pub async fn range_stream(&self, request: RangeRequest) -> Result<RangeStream, Error> {
        if self.order.is_some() {
            let message =
                "an ordered client cannot stream a range: its revision arrives only with the last chunk"
                    .to_owned();
            return Err(Error::Rpc { code: Code::Unimplemented, message });
        }
        let limit = self.inner.config.max_receive_bytes;
        // Opening and reading share one deadline.
        let client = self.with_fixed_deadline();
        let path = "/etcdserverpb.KV/RangeStream";
        client.check_size(path, prost::Message::encoded_len(&request))?;
        let stream = client
            .unary(path, Retry::UntilOpen, request, |channel, request| async move {
                KvClient::new(channel).max_decoding_message_size(limit).range_stream(request).await
            })
            .await?;
        Ok(RangeStream { responses: Responses::new(client, stream), prefix: Prefix::default() })
    }
}

/// The chunks of [`Client::range_stream`], also as a [`Stream`]. Header, `more` and `count` come with the
/// last one.
#[derive(Debug)]
pub struct RangeStream {
    responses: Responses<RangeStreamResponse>,
    /// Stripped from every key.
    prefix: Prefix,
}

impl RangeStream {
    /// Strips a namespace's prefix from the keys.
    pub(crate) fn with_prefix(self, prefix: Prefix) -> Self {
        RangeStream { prefix, ..self }
    }

    /// The next chunk; `None` after the last. Cancel-safe.
    ///
    /// # Errors
    /// When the stream breaks; it yields nothing more.
    pub async fn next(&mut self) -> Result<Option<RangeResponse>, Error> {
        std::future::poll_fn(|context| self.poll(context)).await.transpose()
    }

    fn poll(&mut self, context: &mut Context<'_>) -> Poll<Option<Result<RangeResponse, Error>>> {
        let chunk = ready!(self.responses.poll(context));
        Poll::Ready(chunk.map(|chunk| {
            let mut response = chunk?.range_response.unwrap_or_default();
            self.prefix.range_response(&mut response);
            Ok(response)
        }))
    }

    /// Merges all chunks into one response. Dropping the future drops the stream.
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
