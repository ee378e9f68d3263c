//! Unary calls with their message types erased, so that the retries and tonic's call path compile once, not
//! per method.
//!
//! Proxies keep the response encoded: decoding a large one takes several times its size.

use crate::{Client, Error, call::Retry};
use bytes::{Buf, Bytes};
use futures::future::BoxFuture;
use http::uri::PathAndQuery;
use prost::{EncodeError, Message};
use std::sync::Arc;
use tonic::{
    Request, Status,
    client::Grpc,
    codec::{BufferSettings, Codec, DecodeBuf, Decoder, EncodeBuf, Encoder},
    transport::Channel,
};

/// The prefix of a gRPC message: a flag and the length.
const PREFIX_BYTES: usize = 5;
/// The first size of a response's buffer, which grows as needed. tonic's default of 8 KiB is slow to allocate,
/// and would stay allocated for as long as the caller keeps a key or value of the response.
const RESPONSE_BUFFER_BYTES: usize = 512;

impl Client {
    /// Calls the unary method at `path`, and returns its response in wire format. Limits, credentials and
    /// failover are those of any call; [`Client::ordered`] has no effect. Only a call that `is_idempotent` is
    /// repeated when a member fails during it.
    ///
    /// # Errors
    /// Any error of the call: see [`Error`].
    #[doc(hidden)]
    pub async fn call_encoded<Q: Message + Clone + 'static>(
        &self,
        path: &'static str,
        request: Q,
        is_idempotent: bool,
    ) -> Result<Bytes, Error> {
        let retry = if is_idempotent { Retry::Safe } else { Retry::Never };
        self.call_erased(path, retry, Arc::new(request)).await
    }

    /// Calls the unary method at `path`.
    pub(crate) async fn call<A: Message + Default>(
        &self,
        path: &'static str,
        retry: Retry,
        request: impl Message + 'static,
    ) -> Result<A, Error> {
        let response = self.call_erased(path, retry, Arc::new(request)).await?;
        A::decode(response).map_err(|error| Status::internal(error.to_string()).into())
    }

    /// Boxed, because the body of an `async fn` is compiled again in every crate that awaits it.
    fn call_erased(
        &self,
        path: &'static str,
        retry: Retry,
        request: Arc<dyn AnyMessage>,
    ) -> BoxFuture<'_, Result<Bytes, Error>> {
        let request = AnyRequest(request);
        Box::pin(async move {
            let uri = PathAndQuery::from_maybe_shared(Bytes::from_static(path.as_bytes()));
            let uri = uri.map_err(|error| Status::invalid_argument(error.to_string()))?;
            let request_bytes = request.0.wire_bytes();
            self.check_size(path, request_bytes)?;
            let uri = &uri;
            let limit = self.inner.config.max_receive_bytes;
            let limit = limit.min(self.options.max_receive_bytes.unwrap_or(limit));
            let send = |channel: Channel, request: Request<AnyRequest>| async move {
                let mut grpc = Grpc::new(channel).max_decoding_message_size(limit);
                grpc.ready()
                    .await
                    .map_err(|error| Status::unknown(format!("Service was not ready: {error}")))?;
                grpc.unary(request, uri.clone(), EncodeOnly { request_bytes }).await
            };
            let mut timeouts = 0;
            loop {
                match self.unary(path, retry, request.clone(), send).await {
                    Err(error) if self.repeats_in_batch(&error, retry, &mut timeouts).await => {}
                    result => return result,
                }
            }
        })
    }
}

/// What a call needs of [`Message`], in a form that works as a trait object.
trait AnyMessage: Send + Sync {
    fn wire_bytes(&self) -> usize;
    fn encode_into(&self, out: &mut EncodeBuf<'_>) -> Result<(), EncodeError>;
}

impl<M: Message> AnyMessage for M {
    fn wire_bytes(&self) -> usize {
        self.encoded_len()
    }

    fn encode_into(&self, out: &mut EncodeBuf<'_>) -> Result<(), EncodeError> {
        self.encode(out)
    }
}

/// A request, shared by the attempts of its call.
#[derive(Clone)]
struct AnyRequest(Arc<dyn AnyMessage>);

/// Encodes requests, and leaves responses as they are.
#[derive(Clone, Copy)]
struct EncodeOnly {
    request_bytes: usize,
}

impl Codec for EncodeOnly {
    type Encode = AnyRequest;
    type Decode = Bytes;
    type Encoder = Self;
    type Decoder = Self;

    fn encoder(&mut self) -> Self {
        *self
    }

    fn decoder(&mut self) -> Self {
        *self
    }
}

impl Encoder for EncodeOnly {
    type Item = AnyRequest;
    type Error = Status;

    fn encode(&mut self, request: AnyRequest, out: &mut EncodeBuf<'_>) -> Result<(), Status> {
        request.0.encode_into(out).map_err(|error| Status::internal(error.to_string()))
    }

    fn buffer_settings(&self) -> BufferSettings {
        BufferSettings::new(PREFIX_BYTES + self.request_bytes, usize::MAX)
    }
}

impl Decoder for EncodeOnly {
    type Item = Bytes;
    type Error = Status;

    fn decode(&mut self, message: &mut DecodeBuf<'_>) -> Result<Option<Bytes>, Status> {
        Ok(Some(message.copy_to_bytes(message.remaining())))
    }

    fn buffer_settings(&self) -> BufferSettings {
        BufferSettings::new(RESPONSE_BUFFER_BYTES, usize::MAX)
    }
}
