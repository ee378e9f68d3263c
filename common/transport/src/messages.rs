//! Splits the body of a gRPC stream into messages.
//!
//! tonic's decoder keeps a buffer as large as the largest message for the life of the stream. Here each
//! message has its own allocation, so an idle stream holds none.

use hyper::body::{Body as _, Buf, Bytes};
use std::{
    future::poll_fn,
    pin::Pin,
    task::{Context, Poll, ready},
};
use tonic::{Code, Status, body::Body};

/// The size of the prefix of a message: the compression flag and the length.
pub const PREFIX_BYTES: usize = 5;

/// grpc-go's error for a message beyond the limit.
pub fn message_too_large(length: usize, limit: usize) -> Status {
    Status::resource_exhausted(format!("grpc: received message larger than max ({length} vs. {limit})"))
}

/// The uncompressed messages of a request or response body.
#[derive(Debug)]
pub struct Messages {
    /// `None` after its end or an error.
    body: Option<Body>,
    limit_bytes: usize,
    /// The unread rest of the last frame.
    frame: Bytes,
    /// The prefix or the message that is being collected.
    partial: Vec<u8>,
    /// The length of the message, once its prefix was read.
    length: Option<usize>,
}

impl Messages {
    /// Reads messages of up to `limit_bytes` each.
    pub fn new(body: Body, limit_bytes: usize) -> Self {
        Messages { body: Some(body), limit_bytes, frame: Bytes::new(), partial: Vec::new(), length: None }
    }

    /// The next message, without its prefix; `None` after the last one. Cancel-safe.
    ///
    /// # Errors
    /// The status in the trailers unless it is OK, the body's own error, or a message that is too large,
    /// compressed or truncated. Nothing follows an error.
    pub async fn message(&mut self) -> Result<Option<Bytes>, Status> {
        poll_fn(|context| self.poll_message(context)).await
    }

    /// As [`Messages::message`].
    pub fn poll_message(&mut self, context: &mut Context<'_>) -> Poll<Result<Option<Bytes>, Status>> {
        let outcome = ready!(self.poll_open(context));
        if !matches!(outcome, Ok(Some(_))) {
            *self = Messages { body: None, ..Messages::new(Body::empty(), 0) };
        }
        Poll::Ready(outcome)
    }

    fn poll_open(&mut self, context: &mut Context<'_>) -> Poll<Result<Option<Bytes>, Status>> {
        loop {
            if let Some(message) = self.take()? {
                return Poll::Ready(Ok(Some(message)));
            }
            let Some(body) = &mut self.body else { return Poll::Ready(Ok(None)) };
            let frame = ready!(Pin::new(body).poll_frame(context)).transpose()?;
            let trailers = match frame.map(|frame| frame.into_data()) {
                Some(Ok(data)) => {
                    self.frame = data;
                    continue;
                }
                Some(Err(frame)) => frame.into_trailers().ok(),
                None => None,
            };
            return Poll::Ready(match trailers.as_ref().and_then(Status::from_header_map) {
                Some(status) if status.code() != Code::Ok => Err(status),
                _ if self.length.is_none() && self.partial.is_empty() => Ok(None),
                _ => Err(Status::internal("grpc: the stream ended within a message")),
            });
        }
    }

    /// Consumes the frame up to the end of the next message.
    fn take(&mut self) -> Result<Option<Bytes>, Status> {
        loop {
            let wanted = self.length.unwrap_or(PREFIX_BYTES);
            let part = self.frame.len().min(wanted - self.partial.len());
            self.partial.extend_from_slice(&self.frame[..part]);
            self.frame.advance(part);
            if self.frame.is_empty() {
                // Even an empty slice keeps its buffer alive.
                self.frame = Bytes::new();
            }
            if self.partial.len() < wanted {
                return Ok(None);
            }
            if self.length.take().is_some() {
                return Ok(Some(std::mem::take(&mut self.partial).into()));
            }
            let mut prefix = &self.partial[..];
            let flag = prefix.get_u8();
            let length = prefix.get_u32() as usize;
            if flag != 0 {
                return Err(Status::internal("grpc: compressed flag set without a supported grpc-encoding"));
            }
            if length > self.limit_bytes {
                return Err(message_too_large(length, self.limit_bytes));
            }
            (self.partial, self.length) = (Vec::with_capacity(length), Some(length));
        }
    }
}
