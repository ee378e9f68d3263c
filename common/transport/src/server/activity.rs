//! Whether a connection has a request in progress, for the timeouts of headers and bodies and for
//! [eviction](super::descriptors).

use crate::limits::server::{BODY_TIMEOUT, CHUNKED_BODY_TIMEOUT, HEADER_TIMEOUT};
use http::{Response, StatusCode};
use http_body_util::BodyExt;
use parking_lot::Mutex;
use std::{
    io,
    pin::Pin,
    sync::Arc,
    task::{Context, Poll},
    time::Duration,
};
use tokio::time::{Instant, Sleep, sleep_until};
use tonic::body::Body;

/// The state of one connection. It is kept only for HTTP/1: no peer or scraper depends on an HTTP/2
/// connection.
#[derive(Clone)]
pub(super) struct Activity(Arc<Mutex<State>>);

struct State {
    requests: usize,
    last_io: Instant,
    /// When the first byte of an incomplete request header arrived.
    header_began: Option<Instant>,
    /// The last eight bytes of input.
    tail: u64,
    /// The bytes received since the end of the current request's header; `None` before that.
    past_header_bytes: Option<u64>,
    /// The declared length of its body; `None` if that is chunked.
    body_bytes: Option<u64>,
    /// Clients stream requests in HTTP/1 bodies; peers and scrapers do not.
    has_body_timeout: bool,
    timer: Option<Pin<Box<Sleep>>>,
}

impl State {
    fn received(&mut self, mut bytes: &[u8]) {
        self.last_io = Instant::now();
        self.header_began = self.header_began.or((self.requests == 0).then_some(self.last_io));
        let shift = |tail: u64, byte: &u8| tail << 8 | u64::from(*byte);
        while let (None, [byte, rest @ ..]) = (self.past_header_bytes, bytes) {
            (self.tail, bytes) = (shift(self.tail, byte), rest);
            let is_blank_line =
                matches!(self.tail.to_be_bytes(), [.., b'\n', b'\n'] | [.., b'\n', b'\r', b'\n']);
            self.past_header_bytes = is_blank_line.then_some(0);
        }
        self.past_header_bytes = self.past_header_bytes.map(|count| count + bytes.len() as u64);
        self.tail = bytes[bytes.len().saturating_sub(8)..].iter().fold(self.tail, shift);
    }

    /// The limit on silence, if a part of the request's body is missing.
    fn body_timeout(&self) -> Option<Duration> {
        let received = self.past_header_bytes.filter(|_| self.has_body_timeout && self.requests > 0)?;
        match self.body_bytes {
            Some(declared) => (received < declared).then_some(BODY_TIMEOUT),
            None => (!self.tail.to_be_bytes().ends_with(b"\n0\r\n\r\n")).then_some(CHUNKED_BODY_TIMEOUT),
        }
    }
}

/// A request, until its response has been sent.
pub(super) struct InProgress(Activity);

impl Activity {
    pub(super) fn new(has_body_timeout: bool) -> Self {
        Activity(Arc::new(Mutex::new(State {
            requests: 0,
            last_io: Instant::now(),
            header_began: None,
            tail: 0,
            past_header_bytes: None,
            body_bytes: None,
            has_body_timeout,
            timer: None,
        })))
    }

    /// A request's header is complete. `body_bytes` is `None` for a chunked body.
    pub(super) fn begin(&self, body_bytes: Option<u64>) -> InProgress {
        let mut state = self.0.lock();
        state.requests += 1;
        (state.header_began, state.timer, state.body_bytes) = (None, None, body_bytes);
        InProgress(self.clone())
    }

    pub(super) fn wrote(&self) {
        self.0.lock().last_io = Instant::now();
    }

    /// Records a read that returned `bytes`. Turns a pending read into a timeout error if a header or a body
    /// is overdue.
    pub(super) fn read(
        &self,
        outcome: Poll<io::Result<()>>,
        bytes: &[u8],
        context: &mut Context<'_>,
    ) -> Poll<io::Result<()>> {
        let state = &mut *self.0.lock();
        if outcome.is_ready() {
            state.received(bytes);
            state.timer = None;
            return outcome;
        }
        let for_header = state.header_began.map(|began| began + HEADER_TIMEOUT);
        let for_body = state.body_timeout().map(|limit| state.last_io + limit);
        let Some(deadline) = for_header.or(for_body) else { return outcome };
        let timer = state.timer.get_or_insert_with(|| Box::pin(sleep_until(deadline)));
        timer
            .as_mut()
            .poll(context)
            .map(|()| Err(io::Error::new(io::ErrorKind::TimedOut, "incomplete request")))
    }

    /// Whether the member is working on no request, and the time since the last byte.
    pub(super) fn idleness(&self) -> (bool, Duration) {
        let state = self.0.lock();
        (state.requests == 0 || state.body_timeout() == Some(BODY_TIMEOUT), state.last_io.elapsed())
    }
}

impl InProgress {
    /// Keeps the request counted as in progress until the body of `response` is dropped.
    pub(super) fn until_sent(self, response: Response<Body>) -> Response<Body> {
        if response.status() == StatusCode::SWITCHING_PROTOCOLS {
            // A WebSocket lasts as long as its connection.
            self.0.0.lock().requests += 1;
        }
        response.map(|body| {
            Body::new(body.map_err(move |error| {
                let _held = &self;
                error
            }))
        })
    }
}

impl Drop for InProgress {
    fn drop(&mut self) {
        let state = &mut *self.0.0.lock();
        state.requests -= 1;
        // Bytes received beyond this request are the start of the next one.
        let has_surplus =
            state.past_header_bytes.take().zip(state.body_bytes).is_some_and(|(got, due)| got > due);
        (state.header_began, state.timer) = ((has_surplus && state.requests == 0).then(Instant::now), None);
    }
}
