//! A body whose messages are counted on their way.
//!
//! gRPC puts a byte of flags and the length before every message. Frames of HTTP/2 keep no such boundaries,
//! so the meter walks from prefix to prefix across frames, and skips the payloads.

use super::Call;
use bytes::Bytes;
use http_body::{Body, Frame, SizeHint};
use parking_lot::Mutex;
use std::{
    pin::Pin,
    sync::Arc,
    task::{Context, Poll, ready},
};
use tonic::{Code, Status};

/// Bytes before each message.
const PREFIX_BYTES: usize = 5;

/// Which body of a call is metered.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Direction {
    /// The client's messages.
    Requests,
    /// The responses, which also end the call.
    Responses,
}

/// A body with a meter.
pub(crate) struct Metered<B> {
    body: B,
    direction: Direction,
    call: Arc<Mutex<Call>>,
    messages: Messages,
}

/// Counts messages in a sequence of frames.
#[derive(Debug, Default)]
pub(super) struct Messages {
    /// The part of the prefix received so far.
    prefix: [u8; PREFIX_BYTES],
    prefix_bytes: usize,
    /// The bytes remaining in the current message.
    left: usize,
}

impl Messages {
    /// Whether the bytes so far end within a message.
    pub(super) fn is_within(&self) -> bool {
        self.left > 0 || self.prefix_bytes > 0
    }

    /// Takes the next bytes. Returns how many messages begin in them, and how many bytes of messages there
    /// are.
    pub(super) fn take(&mut self, mut data: &[u8]) -> (u64, usize) {
        let mut begun = 0;
        let mut bytes = 0;
        while !data.is_empty() {
            if self.left > 0 {
                let part = self.left.min(data.len());
                self.left -= part;
                bytes += part;
                data = &data[part..];
                continue;
            }
            let part = (PREFIX_BYTES - self.prefix_bytes).min(data.len());
            self.prefix[self.prefix_bytes..][..part].copy_from_slice(&data[..part]);
            self.prefix_bytes += part;
            data = &data[part..];
            if self.prefix_bytes == PREFIX_BYTES {
                let [_, length @ ..] = self.prefix;
                self.left = u32::from_be_bytes(length) as usize;
                self.prefix_bytes = 0;
                begun += 1;
            }
        }
        (begun, bytes)
    }
}

impl<B> Metered<B> {
    /// Wraps `body` and counts its messages for `call`.
    pub(crate) fn new(body: B, direction: Direction, call: Arc<Mutex<Call>>) -> Self {
        Metered { body, direction, call, messages: Messages::default() }
    }

    fn count(&mut self, data: &[u8]) {
        let (messages, bytes) = self.messages.take(data);
        let mut call = self.call.lock();
        match self.direction {
            Direction::Requests => {
                call.observe(data);
                call.received(messages, bytes);
            }
            Direction::Responses => call.sent(messages, bytes),
        }
    }
}

impl<B: Body<Data = Bytes> + Unpin> Body for Metered<B> {
    type Data = Bytes;
    type Error = B::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, B::Error>>> {
        let this = &mut *self;
        let frame = ready!(Pin::new(&mut this.body).poll_frame(context));
        if let Some(Ok(frame)) = &frame {
            if let Some(data) = frame.data_ref() {
                this.count(data);
            }
            if let (Direction::Responses, Some(trailers)) = (this.direction, frame.trailers_ref()) {
                let code = Status::from_header_map(trailers).map_or(Code::Ok, |status| status.code());
                this.call.lock().end(code);
            }
        }
        Poll::Ready(frame)
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}

/// A response body that is dropped before it was sent completely counts as cancelled.
impl<B> Drop for Metered<B> {
    fn drop(&mut self) {
        if self.direction == Direction::Responses {
            self.call.lock().end(Code::Cancelled);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    proptest! {
            #[test]
            fn messages_are_counted_across_any_chunking(
                lengths in prop::collection::vec(0usize..40, 0..20),
                cuts in prop::collection::vec(1usize..30, 1..40),
            ) {
                let mut wire = Vec::new();
                for length in &lengths {
                    wire.push(0);
                    wire.extend((*length as u32).to_be_bytes());
                    wire.resize(wire.len() + length, 7);
                }
                let mut meter = Messages::default();
                let mut messages = 0;
    let mut bytes = 0;
    let mut rest = &wire[..];
                for cut in cuts.iter().cycle() {
                    if rest.is_empty() {
                        break;
                    }
                    let (piece, behind) = rest.split_at((*cut).min(rest.len()));
                    let (begun, more) = meter.take(piece);
                    messages += begun;
                    bytes += more;
                    rest = behind;
                }
                prop_assert_eq!(messages, lengths.len() as u64);
                prop_assert_eq!(bytes, lengths.iter().sum::<usize>());
            }
        }
}
