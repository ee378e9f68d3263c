//! Requests that were compressed with gzip, as clients with a compressor send them.
//!
//! Each message has its own compression flag. This body decompresses such messages, so that handlers see only
//! uncompressed ones. Responses are not compressed: a client that accepts compression accepts uncompressed
//! messages too.

use super::{
    Account, Charge, burst,
    unary::{self, COPIES, PREFIX_BYTES},
};
use crate::{limits::server::CALL_BYTES, messages::message_too_large};
use bytes::{Bytes, BytesMut};
use flate2::bufread::MultiGzDecoder;
use http_body_util::Full;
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

/// As [`inflated`] for a unary call, within the memory budget. The request's extensions get the [`Charge`]
/// for its message, or the [`Status`] with which the call must fail.
pub async fn inflated_unary<B>(
    request: Request<B>,
    limit_bytes: usize,
    account: &Account,
) -> Request<tonic::body::Body>
where
    B: Body<Data = Bytes, Error: Display> + Unpin,
{
    let (mut head, body) = request.into_parts();
    head.headers.remove(&ENCODING);
    head.headers.remove(CONTENT_LENGTH);
    let (message, charge) = read_inflated(body, limit_bytes, account).await.unwrap_or_else(|status| {
        head.extensions.insert(status);
        Default::default()
    });
    if let Some(charge) = charge {
        head.extensions.insert(charge);
    }
    Request::from_parts(head, tonic::body::Body::new(Full::new(message)))
}

async fn read_inflated<B>(
    body: B,
    limit_bytes: usize,
    account: &Account,
) -> Result<(Bytes, Option<Charge>), Status>
where
    B: Body<Data = Bytes, Error: Display> + Unpin,
{
    let (message, mut charge) = unary::read_framed(body, limit_bytes, Some(account)).await?;
    let Some(length) = unary::declared_length(&message)
        .filter(|length| message[0] != 0 && *length == message.len() - PREFIX_BYTES)
    else {
        return Ok((message, charge));
    };
    // gzip ends with the length of its last member, which usually is the only one.
    let declared = message.last_chunk().map_or(0, |last| u32::from_le_bytes(*last) as usize);
    for max_bytes in (declared < limit_bytes).then_some(declared).into_iter().chain([limit_bytes]) {
        // No call may wait for memory while it holds some.
        drop(charge.take());
        if account.counts(max_bytes) {
            charge = Some(account.reserve(max_bytes.saturating_mul(COPIES), length).await?);
        }
        if let Some(plain) = inflate(&message, max_bytes)? {
            if let Some(charge) = &charge {
                charge.lock().resize(plain.len() * COPIES + CALL_BYTES);
            }
            return Ok((plain, charge));
        }
    }
    Err(too_large(limit_bytes))
}

/// Decompresses one message; `None` if it exceeds `max_bytes`. Input and output have their prefix.
fn inflate(message: &[u8], max_bytes: usize) -> Result<Option<Bytes>, Status> {
    let mut plain = vec![0; PREFIX_BYTES];
    let mut decoder =
        MultiGzDecoder::new(&message[PREFIX_BYTES..]).take((max_bytes as u64).saturating_add(1));
    let length = decoder.read_to_end(&mut plain).map_err(|error| {
        Status::internal(format!("grpc: failed to decompress the received message: {error}"))
    })?;
    plain[1..PREFIX_BYTES].copy_from_slice(&u32::try_from(length).unwrap_or(u32::MAX).to_be_bytes());
    Ok((length <= max_bytes).then(|| plain.into()))
}

fn too_large(limit_bytes: usize) -> Status {
    Status::resource_exhausted(format!(
        "grpc: received message after decompression larger than max {limit_bytes}"
    ))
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
        inflate(&message, self.limit_bytes)?.ok_or_else(|| too_large(self.limit_bytes)).map(Some)
    }
}

impl<B: Body<Data = Bytes, Error: Display> + Unpin> Body for Inflated<B> {
    type Data = Bytes;
    type Error = Status;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Status>>> {
        ready!(burst::poll_budget(context));
        loop {
            if let Some(message) = self.next().transpose() {
                if let Ok(message) = &message {
                    burst::spend_budget(context, message.len());
                }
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
    use crate::server::Remote;
    use flate2::{Compression, write::GzEncoder};
    use futures::FutureExt;
    use http_body_util::{BodyExt, StreamBody};
    use oxetcd_admission::Memory;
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
    async fn a_large_message_is_decompressed_only_with_a_reservation() {
        let memory = Memory::new(1 << 20, |_, _| {});
        let plain = vec![0; 200_000];
        let [other, account] = [(); 2].map(|()| Account::open(&memory, Remote::Unix));
        let full = other.charge(1 << 20);
        let read = |plain| read_inflated(Full::new(Bytes::from(framed(1, &gzip(plain)))), 400_000, &account);
        assert!(read(&plain[..1000]).now_or_never().is_some());
        let mut large = Box::pin(read(&plain));
        assert!(large.as_mut().now_or_never().is_none());
        drop(full);
        let (message, _charge) = large.await.expect("a good message");
        assert_eq!(message, framed(0, &plain));
        assert!((400_000..410_000).contains(&memory.used_bytes()));
        let members = Full::new(Bytes::from(framed(1, &[gzip(&plain[1..]), gzip(&[0])].concat())));
        assert_eq!(read_inflated(members, 200_000, &account).await.expect("two members").0, message);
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
