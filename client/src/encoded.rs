//! Unary calls whose response stays encoded, for proxies: decoding a large one takes several times its size.

use crate::{Client, Error, call::Retry};
use bytes::{Buf, Bytes};
use http::uri::PathAndQuery;
use prost::Message;
use std::marker::PhantomData;
use tonic::{
    Status,
    client::Grpc,
    codec::{Codec, DecodeBuf, Decoder, EncodeBuf, Encoder},
};

impl Client {
    /// Calls the unary method at `path`, and returns its response in wire format. Limits, credentials and failover are those of
    /// any call; [`Client::ordered`] has no effect. Only a call that `is_idempotent` is repeated when a member fails during it.
    ///
    /// # Errors
    /// Any error of the call: see [`Error`].
    pub async fn call_encoded<Q: Message + Clone + 'static>(
        &self,
        path: &'static str,
        request: Q,
        is_idempotent: bool,
    ) -> Result<Bytes, Error> {
        let uri =
            PathAndQuery::try_from(path).map_err(|error| Status::invalid_argument(error.to_string()))?;
        let (uri, limit) = (&uri, self.inner.config.max_receive_bytes);
        let retry = if is_idempotent { Retry::Safe } else { Retry::Never };
        self.unary(path, retry, request, |channel, request| async move {
            let mut grpc = Grpc::new(channel).max_decoding_message_size(limit);
            grpc.ready().await.map_err(|error| Status::unknown(format!("Service was not ready: {error}")))?;
            grpc.unary(request, uri.clone(), EncodeOnly(PhantomData)).await
        })
        .await
    }
}

/// Encodes requests of type `Q`, and leaves responses as they are.
struct EncodeOnly<Q>(PhantomData<Q>);

impl<Q: Message + 'static> Codec for EncodeOnly<Q> {
    type Encode = Q;
    type Decode = Bytes;
    type Encoder = Self;
    type Decoder = Self;

    fn encoder(&mut self) -> Self {
        EncodeOnly(PhantomData)
    }

    fn decoder(&mut self) -> Self {
        EncodeOnly(PhantomData)
    }
}

impl<Q: Message> Encoder for EncodeOnly<Q> {
    type Item = Q;
    type Error = Status;

    fn encode(&mut self, request: Q, out: &mut EncodeBuf<'_>) -> Result<(), Status> {
        request.encode(out).map_err(|error| Status::internal(error.to_string()))
    }
}

impl<Q> Decoder for EncodeOnly<Q> {
    type Item = Bytes;
    type Error = Status;

    fn decode(&mut self, message: &mut DecodeBuf<'_>) -> Result<Option<Bytes>, Status> {
        Ok(Some(message.copy_to_bytes(message.remaining())))
    }
}
