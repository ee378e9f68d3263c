//! The messages of a gRPC response as JSON, in bounded pieces.
//!
//! The gRPC response is read only as fast as the client takes the JSON, and the worker is yielded after each
//! full piece.
//!
//! Where a transport lets clients see the pieces, some parse each by itself: etcd3gw each chunk of a stream
//! over HTTP/1.1, and Vitastor each frame of a WebSocket. There a message is assembled whole, in memory that is
//! reserved for it.

use crate::encoder::{Encoder, Stop};
use bytes::{Buf, Bytes};
use futures::Stream;
use http_body::Frame;
use http_body_util::BodyExt;
use oxetcd_transport::server::{Account, Charge, unary::PREFIX_BYTES};
use prost_reflect::{MessageDescriptor, MethodDescriptor};
use tonic::{Code, Status, body::Body};

/// The size of a piece.
const PIECE_BYTES: usize = 32 << 10;

/// The largest unary response that is assembled. Unlike the message of a stream, it may hold the whole store.
const MAX_ASSEMBLED_UNARY_BYTES: usize = 16 << 20;

/// Translates the messages of a response, and reads its final status.
pub(super) struct Responses {
    body: Body,
    /// The status of a trailers-only response, which has no message.
    early: Option<Status>,
    /// Read from the body, and not translated yet.
    input: Bytes,
    kind: MessageDescriptor,
    /// Whether each message becomes a line, `{"result": ...}`.
    as_lines: bool,
    /// Whether each message becomes a single piece.
    assembles: bool,
    /// The account that is charged for assembled messages.
    account: Option<Account>,
    /// Set between two pieces of one message.
    encoder: Option<Encoder>,
}

/// The JSON of a whole message, with the charge for its memory.
struct Assembled {
    text: String,
    _charge: Option<Charge>,
}

impl AsRef<[u8]> for Assembled {
    fn as_ref(&self) -> &[u8] {
        self.text.as_bytes()
    }
}

impl Responses {
    /// Reads a response of `method`.
    pub(super) fn new(response: http::Response<Body>, method: &MethodDescriptor) -> Self {
        Responses {
            early: Status::from_header_map(response.headers()),
            body: response.into_body(),
            input: Bytes::new(),
            kind: method.output(),
            as_lines: method.is_server_streaming(),
            assembles: false,
            account: None,
            encoder: None,
        }
    }

    /// Makes each message a single piece. A large one waits for memory in `account`.
    pub(super) fn assembling(self, account: Option<Account>) -> Self {
        Responses { assembles: true, account, ..self }
    }

    /// Whether the last piece did not complete its message.
    pub(super) fn is_within_message(&self) -> bool {
        self.encoder.is_some()
    }

    /// The next piece, which belongs to one message; `None` after the last one.
    ///
    /// # Errors
    /// The status of a failed call.
    pub(super) async fn next(&mut self) -> Result<Option<Bytes>, Status> {
        let mut text = String::new();
        if self.encoder.is_some() {
            tokio::task::yield_now().await;
            text.reserve(PIECE_BYTES + 256);
        } else {
            while self.input.len() < PREFIX_BYTES {
                if !self.read().await? {
                    return Ok(None);
                }
            }
            self.input.advance(1);
            let length = self.input.get_u32() as usize;
            text.reserve(PIECE_BYTES.min(2 * length) + 256);
            text.push_str(if self.as_lines { "{\"result\":" } else { "" });
            self.encoder = Some(Encoder::begin(self.kind.clone(), length, &mut text));
        }
        self.translate(&mut text, PIECE_BYTES).await?;
        let expected_bytes = self.encoder.as_ref().map(|encoder| encoder.estimate_bytes(text.len()));
        self.assembles &=
            self.as_lines || expected_bytes.is_none_or(|bytes| bytes <= MAX_ASSEMBLED_UNARY_BYTES);
        match expected_bytes.filter(|_| self.assembles) {
            // Boxed to keep the future of every stream small.
            Some(expected_bytes) => Box::pin(self.assemble(text, expected_bytes)).await.map(Some),
            None => Ok(Some(text.into())),
        }
    }

    /// Appends the rest of the message to `text`. The result stays charged until it has been sent.
    async fn assemble(&mut self, mut text: String, expected_bytes: usize) -> Result<Bytes, Status> {
        let mut charge = None;
        if let Some(account) = &self.account {
            charge = Some(Charge::from(account.inner().wait_to_assemble(expected_bytes).await));
        }
        text.reserve_exact(expected_bytes);
        while self.is_within_message() {
            tokio::task::yield_now().await;
            let limit_bytes = text.len() + PIECE_BYTES;
            self.translate(&mut text, limit_bytes).await?;
            let bytes = if self.is_within_message() { text.len().max(expected_bytes) } else { text.len() };
            if let Some(charge) = &charge {
                charge.lock().resize(bytes);
            }
        }
        Ok(Bytes::from_owner(Assembled { text, _charge: charge }))
    }

    /// Translates until the message ends, or `text` has about `limit_bytes`.
    async fn translate(&mut self, text: &mut String, limit_bytes: usize) -> Result<(), Status> {
        while let Some(encoder) = &mut self.encoder {
            let mut rest = &self.input[..];
            let stop = encoder.write(&mut rest, text, limit_bytes);
            self.input = self.input.slice(self.input.len() - rest.len()..);
            match stop.map_err(|error| Status::internal(error.to_string()))? {
                Stop::Full => break,
                Stop::NeedsInput if self.read().await? => {}
                Stop::NeedsInput => return Err(Status::internal("the response ended within a message")),
                Stop::Done => {
                    text.push_str(if self.as_lines { "}\n" } else { "" });
                    self.encoder = None;
                }
            }
        }
        Ok(())
    }

    /// Appends the body's next frame to the input. `false` at the end of a successful call.
    async fn read(&mut self) -> Result<bool, Status> {
        let status = match self.early.take() {
            Some(status) => Some(status),
            None => match self.body.frame().await.transpose()?.map(Frame::into_data) {
                Some(Ok(data)) => {
                    let is_all = self.input.is_empty();
                    self.input = if is_all { data } else { [&self.input[..], &data].concat().into() };
                    return Ok(true);
                }
                Some(Err(frame)) => frame.trailers_ref().and_then(Status::from_header_map),
                None => None,
            },
        };
        status.filter(|status| status.code() != Code::Ok).map_or(Ok(false), Err)
    }

    /// A body of `first` and the remaining pieces. A failure between two lines becomes the line that
    /// `error_line` makes. Any other aborts the body, so that the client cannot take it for complete.
    pub(super) fn into_frames(
        self,
        first: Bytes,
        error_line: fn(&Status) -> Bytes,
    ) -> impl Stream<Item = Result<Frame<Bytes>, Status>> + Send {
        futures::stream::unfold(Some((self, Some(first))), move |state| async move {
            let (mut responses, first) = state?;
            let between_lines = responses.as_lines && !responses.is_within_message();
            let piece = match first {
                Some(first) => Ok(first),
                None => responses.next().await.transpose()?,
            };
            Some(match piece {
                Ok(piece) => (Ok(Frame::data(piece)), Some((responses, None))),
                Err(status) if between_lines => (Ok(Frame::data(error_line(&status))), None),
                Err(status) => (Err(status), None),
            })
        })
    }
}
