//! The fast path for unary calls: the hot calls skip tonic's general streaming machinery.
//!
//! On the wire a unary call is a body of one message (a zero byte, the length, the message) and a response of
//! the same form with the status in trailers. That is read and written here directly; a response may be
//! several buffers, so that a large one never exists twice.

use super::{Account, Burst, Charge, memory::Upload, message_too_large};
use bytes::{BufMut, Bytes, BytesMut};
use http::{HeaderMap, HeaderName, HeaderValue, header::CONTENT_TYPE};
use http_body_util::BodyExt;
use prost::Message;
use std::{
    collections::VecDeque,
    pin::Pin,
    sync::Arc,
    task::{Context, Poll, ready},
};
use tokio::sync::mpsc;
use tonic::{Status, body::Body};

pub use crate::messages::PREFIX_BYTES;

/// A request is charged for its message, and for the log entry that is made of it.
pub(super) const COPIES: usize = 2;

/// Decodes a message.
///
/// # Errors
/// When the bytes are not a valid `T`.
pub fn decode<T: Message + Default>(message: Bytes) -> Result<T, Status> {
    T::decode(message).map_err(|error| Status::internal(error.to_string()))
}

/// Reads the single message of a request body, without its prefix. Once the length is known, it waits for a
/// reservation in `account`. Flow control stops the client meanwhile.
///
/// # Errors
/// When the message is longer than `limit_bytes`, compressed, or not the only one, and when too many requests
/// wait.
pub async fn read<B>(
    body: B,
    limit_bytes: usize,
    account: Option<&Account>,
) -> Result<(Bytes, Option<Charge>), Status>
where
    B: http_body::Body<Data = Bytes, Error: std::fmt::Display> + Unpin,
{
    let (framed, charge) = read_framed(body, limit_bytes, account).await?;
    Ok((unframe(framed)?, charge))
}

/// As [`read`], but the message keeps its prefix, and may be compressed.
pub(super) async fn read_framed<B>(
    mut body: B,
    limit_bytes: usize,
    account: Option<&Account>,
) -> Result<(Bytes, Option<Charge>), Status>
where
    B: http_body::Body<Data = Bytes, Error: std::fmt::Display> + Unpin,
{
    let mut upload = Upload::new(account, COPIES);
    let failed = |error: B::Error| Status::internal(error.to_string());
    loop {
        let Some(frame) = body.frame().await.transpose().map_err(failed)? else { break };
        upload.push(frame.into_data().unwrap_or_default());
        let Some(length) = declared_length(upload.received()) else { continue };
        if length > limit_bytes {
            return Err(message_too_large(length, limit_bytes));
        }
        if upload.received().len() > PREFIX_BYTES + length {
            return Err(Status::internal("grpc: the request is not one message"));
        }
        if !upload.has_room(PREFIX_BYTES + length) {
            // Boxed to keep the future of every call small.
            Box::pin(upload.expect(PREFIX_BYTES + length)).await?;
        }
    }
    Ok(upload.finish().await?)
}

/// Marks the error of a response that has begun as one that clients retry.
///
/// No status can follow half a message. The stream is reset instead, and gRPC's clients derive `Unavailable`
/// from this code only.
pub fn retryable(mut status: Status) -> Status {
    status.set_source(Arc::new(h2::Error::from(h2::Reason::REFUSED_STREAM)));
    status
}

/// Strips the prefix from a complete request body.
///
/// # Errors
/// Unless the body is exactly one uncompressed message.
#[inline]
pub fn unframe(mut message: Bytes) -> Result<Bytes, Status> {
    match (message.first(), declared_length(&message)) {
        (Some(0), Some(length)) if length == message.len() - PREFIX_BYTES => {
            Ok(message.split_off(PREFIX_BYTES))
        }
        (Some(1), _) => Err(Status::unimplemented("grpc: Decompressor is not installed for grpc-encoding")),
        _ => Err(Status::internal("grpc: the request is not one message")),
    }
}

pub(super) fn declared_length(message: &[u8]) -> Option<usize> {
    let length: [u8; 4] = message.get(1..PREFIX_BYTES)?.try_into().ok()?;
    Some(u32::from_be_bytes(length) as usize)
}

/// Writes the prefix of a message of `length` bytes into a buffer with `capacity` bytes to spare.
pub fn begin(length: usize, capacity: usize) -> BytesMut {
    let mut buffer = BytesMut::with_capacity(PREFIX_BYTES + capacity);
    buffer.put_u8(0);
    buffer.put_u32(u32::try_from(length).unwrap_or(u32::MAX));
    buffer
}

/// An encoded response, prefix included, as one or more buffers.
pub struct Reply {
    /// Begins with the prefix.
    pub first: Bytes,
    /// The buffers after it.
    pub rest: VecDeque<Bytes>,
    /// The remaining buffers, if they are produced while the response is sent.
    pub later: Option<mpsc::Receiver<Result<Vec<Bytes>, Status>>>,
}

impl Reply {
    /// Encodes a message.
    pub fn of<T: Message>(message: &T) -> Self {
        let length = message.encoded_len();
        let mut buffer = begin(length, length);
        // A growable buffer takes any message.
        let _ = message.encode(&mut buffer);
        Reply { first: buffer.freeze(), rest: VecDeque::new(), later: None }
    }

    /// Size of the message, in bytes.
    pub fn message_bytes(&self) -> usize {
        declared_length(&self.first).unwrap_or(0)
    }

    /// The memory that it holds now, in bytes.
    pub fn buffered_bytes(&self) -> usize {
        self.first.len() + self.rest.iter().map(Bytes::len).sum::<usize>()
    }

    /// The HTTP response, with status OK.
    pub fn into_response(self) -> http::Response<Body> {
        respond(Frames {
            only: Some(self.first),
            rest: self.rest,
            later: self.later,
            burst: Burst::default(),
            done: false,
        })
    }
}

fn respond(frames: Frames) -> http::Response<Body> {
    let mut response = http::Response::new(Body::new(frames));
    *response.headers_mut() =
        one_header(CONTENT_TYPE, const { HeaderValue::from_static("application/grpc") });
    response
}

/// A map with one header and minimal capacity. The default capacity would take six times the memory.
fn one_header(name: HeaderName, value: HeaderValue) -> HeaderMap {
    let mut headers = HeaderMap::with_capacity(1);
    headers.insert(name, value);
    headers
}

/// A body of ready frames followed by trailers with status OK.
struct Frames {
    only: Option<Bytes>,
    rest: VecDeque<Bytes>,
    later: Option<mpsc::Receiver<Result<Vec<Bytes>, Status>>>,
    burst: Burst,
    done: bool,
}

impl http_body::Body for Frames {
    type Data = Bytes;
    type Error = Status;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<http_body::Frame<Bytes>, Status>>> {
        if !self.rest.is_empty() {
            ready!(self.burst.poll_yield(context));
        }
        while self.only.is_none()
            && self.rest.is_empty()
            && let Some(later) = &mut self.later
        {
            match ready!(later.poll_recv(context)) {
                Some(buffers) => self.rest = buffers?.into(),
                None => self.later = None,
            }
        }
        if let Some(frame) = self.only.take().or_else(|| self.rest.pop_front()) {
            self.burst.add(frame.len());
            return Poll::Ready(Some(Ok(http_body::Frame::data(frame))));
        }
        if std::mem::replace(&mut self.done, true) {
            return Poll::Ready(None);
        }
        // The connection adds `grpc-message`.
        let mut trailers = HeaderMap::with_capacity(2);
        trailers.insert(Status::GRPC_STATUS, const { HeaderValue::from_static("0") });
        Poll::Ready(Some(Ok(http_body::Frame::trailers(trailers))))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_single_valid_message_is_accepted() {
        let parse = |body| unframe(Bytes::from_static(body)).and_then(decode::<bool>);
        for body in [&b""[..], b"\0\0\0\0", b"\0\0\0\0\x05ab", b"\x01\0\0\0\0", b"\0\0\0\0\x01\xff"] {
            assert!(parse(body).is_err(), "{body:?}");
        }
        assert_eq!(parse(b"\0\0\0\0\x02\x08\x01").ok(), Some(true));
    }
}
