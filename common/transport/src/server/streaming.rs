//! Long-lived gRPC streams that hold no buffer while they are idle.
//!
//! tonic encodes each message whole, into a buffer that never shrinks. Here a response is written in bounded
//! pieces as the connection asks for them, and large shared bytes are sent without a copy.
//!
//! Small messages that are ready together share a piece, and the connection later gives each its own DATA
//! frame. Such a piece fits into one frame, so h2 cuts no message that etcd would send whole.

use super::{Charge, burst, memory::SharesBytes, unary};
use crate::{limits::server::FRAME_BYTES, messages::Messages};
use bytes::{Buf, BufMut, Bytes, BytesMut};
use futures::{Stream, StreamExt, stream::BoxStream};
use http::{HeaderMap, HeaderValue, header::CONTENT_TYPE};
use http_body::Frame;
use prost::Message;
use std::{
    pin::Pin,
    task::{Context, Poll, ready},
};
use tonic::{Status, body::Body};

/// A large message is written in pieces of about this size.
const PIECE_BYTES: usize = 32 << 10;
/// Shared bytes are handed over in slices of this size, so that flow control stops the response at its
/// current message.
const SLICE_BYTES: usize = 128 << 10;

/// A message that is written in steps.
pub trait Outgoing: Send + 'static {
    /// The length of the whole message. It is called once, before the first step.
    fn encoded_len(&self) -> usize;

    /// Waits until the next part can be written. An error aborts the response, because the message cannot be
    /// completed.
    fn poll_ready(&mut self, context: &mut Context<'_>) -> Poll<Result<(), Status>>;

    /// Appends the next part to `out`, and may return bytes that follow it without being copied.
    fn write_next(&mut self, out: &mut BytesMut) -> Option<Bytes>;

    /// Whether the whole message was written.
    fn is_done(&self) -> bool;

    /// The charge for its memory, if it has one. Its client must then read it, or count as stalled.
    fn charge(&self) -> Option<&Charge> {
        None
    }
}

/// The decoded messages of a request.
///
/// # Errors
/// When the request is compressed; see [`inflated`](super::inflated).
pub fn requests<M: Message + Default>(
    headers: &HeaderMap,
    body: Body,
    limit_bytes: usize,
) -> Result<impl Stream<Item = Result<M, Status>> + Send + Unpin + use<M>, Status> {
    if let Some(encoding) = headers.get("grpc-encoding").filter(|encoding| *encoding != "identity") {
        let message = format!("grpc: Decompressor is not installed for grpc-encoding {encoding:?}");
        return Err(Status::unimplemented(message));
    }
    let mut messages = Messages::new(body, limit_bytes);
    Ok(futures::stream::poll_fn(move |context| {
        ready!(burst::poll_budget(context));
        let message = ready!(messages.poll_message(context)).transpose();
        for message in message.iter().flatten() {
            burst::spend_budget(context, message.len());
        }
        Poll::Ready(message.map(|message| message.and_then(unary::decode)))
    }))
}

/// A response of `messages`. It ends with the first error as its status, or else with OK.
///
/// Its body is pending only between messages, unless a message waits for its parts.
pub fn respond<M: Outgoing + Unpin>(messages: BoxStream<'static, Result<M, Status>>) -> http::Response<Body> {
    let pieces =
        Pieces { messages: Some(messages), current: None, length: None, shared: Bytes::new(), end: None };
    let mut response = http::Response::new(Body::new(pieces));
    response.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static("application/grpc"));
    response.extensions_mut().insert(SharesBytes);
    response
}

struct Pieces<M> {
    /// `None` after their end.
    messages: Option<BoxStream<'static, Result<M, Status>>>,
    current: Option<M>,
    /// The length of the current message, until its prefix is written.
    length: Option<u32>,
    /// Uncopied bytes of the current message, which are sent next.
    shared: Bytes,
    /// The status for the trailers.
    end: Option<Status>,
}

impl<M: Outgoing> Pieces<M> {
    /// The next bytes of the response; empty if no message is ready.
    fn next_piece(&mut self, context: &mut Context<'_>) -> Result<Bytes, Status> {
        let mut out = BytesMut::new();
        while self.shared.is_empty() && out.len() < PIECE_BYTES {
            if let Some(length) = self.length {
                let bytes = unary::PREFIX_BYTES + length as usize;
                if !out.is_empty() && out.len() + bytes > FRAME_BYTES {
                    break;
                }
                out.reserve(bytes.min(PIECE_BYTES / 4));
                out.put_u8(0);
                out.put_u32(length);
                self.length = None;
            } else if let Some(message) = self.current.as_mut().filter(|message| !message.is_done()) {
                if message.poll_ready(context)?.is_pending() {
                    break;
                }
                self.shared = message.write_next(&mut out).unwrap_or_default();
                if out.len() + self.shared.len() <= FRAME_BYTES {
                    out.extend_from_slice(&std::mem::take(&mut self.shared));
                }
            } else if !self.take_message(context) {
                break;
            }
        }
        if !out.is_empty() {
            return Ok(out.freeze());
        }
        if self.shared.len() <= SLICE_BYTES {
            return Ok(std::mem::take(&mut self.shared));
        }
        Ok(self.shared.copy_to_bytes(SLICE_BYTES))
    }

    /// Makes the next message the current one, if one is ready.
    fn take_message(&mut self, context: &mut Context<'_>) -> bool {
        self.current = None;
        let Some(messages) = &mut self.messages else { return false };
        let status = match messages.poll_next_unpin(context) {
            Poll::Pending => return false,
            Poll::Ready(None) => Status::ok(""),
            Poll::Ready(Some(Err(status))) => status,
            Poll::Ready(Some(Ok(message))) => {
                let length = message.encoded_len();
                self.length = u32::try_from(length).ok();
                if self.length.is_some() {
                    self.current = Some(message);
                    return true;
                }
                Status::resource_exhausted(format!("grpc: message too large ({length} bytes)"))
            }
        };
        (self.messages, self.end) = (None, Some(status));
        false
    }
}

impl<M: Outgoing + Unpin> http_body::Body for Pieces<M> {
    type Data = Bytes;
    type Error = Status;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Status>>> {
        let piece = self.next_piece(context)?;
        if let Some(mut charge) = self.current.as_ref().and_then(M::charge).map(Charge::lock) {
            charge.set_awaits_client(!piece.is_empty());
            if !piece.is_empty() {
                charge.progress();
            }
        }
        if !piece.is_empty() {
            return Poll::Ready(Some(Ok(Frame::data(piece))));
        }
        if self.messages.is_some() {
            return Poll::Pending;
        }
        Poll::Ready(self.end.take().map(|status| {
            let mut trailers = HeaderMap::new();
            status.add_header(&mut trailers).map(|()| Frame::trailers(trailers))
        }))
    }
}

/// Whether the caller with this `User-Agent` may be etcd's Go client, which closes a running watch without an
/// error when the server cancels it. Only a stream that ends with `Unavailable` gets a reason through: the
/// client then creates its watches again, each from its last revision, and reports an error if the server
/// refuses to create one.
pub fn drops_cancel_reasons(user_agent: &[u8]) -> bool {
    String::from_utf8_lossy(user_agent).contains("grpc-go/")
}
