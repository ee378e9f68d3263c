//! Whether a connection has a request in progress, for the header timeout and for [eviction](super::descriptors).

use crate::limits::server::HEADER_TIMEOUT;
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

/// The state of one connection. It is kept only for HTTP/1: no peer or scraper depends on an HTTP/2 connection.
#[derive(Clone)]
pub(super) struct Activity(Arc<Mutex<State>>);

struct State {
    requests: usize,
    last_io: Instant,
    /// When the first byte of an incomplete request header arrived.
    header_began: Option<Instant>,
    header_timer: Option<Pin<Box<Sleep>>>,
}

/// A request, until its response has been sent.
pub(super) struct InProgress(Activity);

impl Activity {
    pub(super) fn new() -> Self {
        let state = State { requests: 0, last_io: Instant::now(), header_began: None, header_timer: None };
        Activity(Arc::new(Mutex::new(state)))
    }

    /// A request's header is complete.
    pub(super) fn begin(&self) -> InProgress {
        let mut state = self.0.lock();
        state.requests += 1;
        (state.header_began, state.header_timer) = (None, None);
        InProgress(self.clone())
    }

    pub(super) fn wrote(&self) {
        self.0.lock().last_io = Instant::now();
    }

    /// Records the outcome of a read. One that waits fails when a header is overdue.
    pub(super) fn read(
        &self,
        outcome: Poll<io::Result<()>>,
        context: &mut Context<'_>,
    ) -> Poll<io::Result<()>> {
        let state = &mut *self.0.lock();
        if outcome.is_ready() {
            state.last_io = Instant::now();
            state.header_began = state.header_began.or((state.requests == 0).then_some(state.last_io));
            return outcome;
        }
        let Some(began) = state.header_began else { return outcome };
        let timer = state.header_timer.get_or_insert_with(|| Box::pin(sleep_until(began + HEADER_TIMEOUT)));
        timer
            .as_mut()
            .poll(context)
            .map(|()| Err(io::Error::new(io::ErrorKind::TimedOut, "incomplete request header")))
    }

    /// Whether no request is in progress, and the time since the last byte.
    pub(super) fn idleness(&self) -> (bool, Duration) {
        let state = self.0.lock();
        (state.requests == 0, state.last_io.elapsed())
    }
}

impl InProgress {
    /// Lasts as long as the body of `response`.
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
        self.0.0.lock().requests -= 1;
    }
}
