//! Requests that were compressed with gzip, as clients with a compressor send them.
//!
//! Each message has its own compression flag. This body decompresses such messages, so that handlers see only
//! uncompressed ones. Responses are not compressed: a client that accepts compression accepts uncompressed messages too.

use super::unary::PREFIX_BYTES;
use crate::messages::message_too_large;
use bytes::{BufMut, Bytes, BytesMut};
use flate2::read::MultiGzDecoder;
use hyper::{
    HeaderMap, Request,
    body::{Body, Frame},
    header::{CONTENT_LENGTH, HeaderName},
};
use std::{
    fmt::Display,
    io::Read,
    pin::Pin,
    task::{Context, Poll, ready},
};
use tonic::Status;

static ENCODING: HeaderName = HeaderName::from_static("grpc-encoding");

/// Whether messages of a request with these headers may be compressed with gzip.
pub fn is_compressed(headers: &HeaderMap) -> bool {
    headers.get(&ENCODING).is_some_and(|encoding| encoding.as_bytes() == b"gzip")
}

/// Wraps the body so that it yields decompressed messages of at most `limit_bytes` each.
pub fn inflated<B>(mut request: Request<B>, limit_bytes: usize) -> Request<tonic::body::Body>
where
    B: Body<Data = Bytes, Error: Display> + Send + Unpin + 'static,
{
    request.headers_mut().remove(&ENCODING);
    request.headers_mut().remove(CONTENT_LENGTH);
    request.map(|body| tonic::body::Body::new(Inflated { body, limit_bytes, pending: BytesMut::new() }))
}

/// A body that decompresses the messages of `body`.
struct Inflated<B> {
    body: B,
    limit_bytes: usize,
    /// An incomplete message.
    pending: BytesMut,
}

impl<B> Inflated<B> {
    /// The next complete message, decompressed and with its prefix.
    fn next(&mut self) -> Result<Option<Bytes>, Status> {
        let Some((prefix, _)) = self.pending.split_first_chunk::<PREFIX_BYTES>() else { return Ok(None) };
        let [is_compressed, length @ ..] = *prefix;
        let length = u32::from_be_bytes(length) as usize;
        if length > self.limit_bytes {
            return Err(message_too_large(length, self.limit_bytes));
        }
        if self.pending.len() < PREFIX_BYTES + length {
            return Ok(None);
        }
        let message = self.pending.split_to(PREFIX_BYTES + length).freeze();
        if self.pending.is_empty() {
            // An idle stream must not keep the allocation of its largest message.
            self.pending = BytesMut::new();
        }
        if is_compressed == 0 {
            return Ok(Some(message));
        }
        let mut plain = BytesMut::zeroed(PREFIX_BYTES).writer();
        // Reads one byte beyond the limit, to detect an oversized message.
        let mut text = MultiGzDecoder::new(&message[PREFIX_BYTES..]).take(self.limit_bytes as u64 + 1);
        std::io::copy(&mut text, &mut plain).map_err(|error| {
            Status::internal(format!("grpc: failed to decompress the received message: {error}"))
        })?;
        let mut plain = plain.into_inner();
        let length = plain.len() - PREFIX_BYTES;
        if length > self.limit_bytes {
            return Err(message_too_large(length, self.limit_bytes));
        }
        plain[1..PREFIX_BYTES].copy_from_slice(&u32::try_from(length).unwrap_or(u32::MAX).to_be_bytes());
        Ok(Some(plain.freeze()))
    }
}

impl<B: Body<Data = Bytes, Error: Display> + Unpin> Body for Inflated<B> {
    type Data = Bytes;
    type Error = Status;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Status>>> {
        loop {
            if let Some(message) = self.next().transpose() {
                return Poll::Ready(Some(message.map(Frame::data)));
            }
            match ready!(Pin::new(&mut self.body).poll_frame(context)) {
                Some(Ok(frame)) => match frame.into_data() {
                    Ok(data) => self.pending.extend_from_slice(&data),
                    Err(other) => {
                        return Poll::Ready(other.into_trailers().ok().map(|end| Ok(Frame::trailers(end))));
                    }
                },
                Some(Err(error)) => return Poll::Ready(Some(Err(Status::internal(error.to_string())))),
                None if self.pending.is_empty() => return Poll::Ready(None),
                // The message decoder reports the error for a truncated message.
                None => return Poll::Ready(Some(Ok(Frame::data(self.pending.split().freeze())))),
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use flate2::{Compression, write::GzEncoder};
    use http_body_util::{BodyExt, StreamBody};
    use std::{convert::Infallible, io::Write};

    fn framed(flag: u8, bytes: &[u8]) -> Vec<u8> {
        [&[flag][..], &(bytes.len() as u32).to_be_bytes(), bytes].concat()
    }

    fn gzip(bytes: &[u8]) -> Vec<u8> {
        let mut encoder = GzEncoder::new(Vec::new(), Compression::default());
        encoder.write_all(bytes).expect("a Vec accepts any write");
        encoder.finish().expect("a Vec accepts any write")
    }

    async fn read(wire: &[u8], cut: usize) -> Result<Vec<u8>, Status> {
        let pieces: Vec<Bytes> = wire.chunks(cut).map(Bytes::copy_from_slice).collect();
        let frames = pieces.into_iter().map(|piece| Ok::<_, Infallible>(Frame::data(piece)));
        let request = Request::new(StreamBody::new(futures::stream::iter(frames)));
        Ok(inflated(request, 1000).into_body().collect().await?.to_bytes().to_vec())
    }

    #[tokio::test]
    async fn messages_are_decompressed_however_they_are_split() {
        let wire = [framed(1, &gzip(b"one")), framed(0, b"two"), framed(1, &gzip(b""))].concat();
        let plain = [framed(0, b"one"), framed(0, b"two"), framed(0, b"")].concat();
        for cut in [1, 3, 7, wire.len()] {
            assert_eq!(read(&wire, cut).await.expect("good messages"), plain);
        }
    }

    #[tokio::test]
    async fn oversized_and_corrupt_messages_are_rejected() {
        let refused = read(&framed(1, &gzip(&[0; 100_000])), 50).await.expect_err("too large");
        assert_eq!(refused.code(), tonic::Code::ResourceExhausted);
        let refused = read(&framed(1, b"no gzip"), 50).await.expect_err("no gzip");
        assert_eq!(refused.code(), tonic::Code::Internal);
        assert_eq!(read(&framed(0, b"half")[..7], 50).await.expect("as it came"), framed(0, b"half")[..7]);
    }
}
