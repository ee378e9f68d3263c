//! Bodies that keep their charges up to date.

use super::{Account, Budget, Charge, ledger::Awaits};
use crate::limits::server::CHARGED_BYTES;
use bytes::{Buf, Bytes};
use http::Response;
use http_body::{Body as HttpBody, Frame, SizeHint};
use std::{
    pin::Pin,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    task::{Context, Poll, ready},
};
use tonic::{Status, body::Body};

type Polled<T> = Poll<Option<Result<Frame<T>, Status>>>;

/// Any response, as hyper gets it. Each frame is charged until it has been written to the socket.
pub(in crate::server) struct Outgoing {
    body: Body,
    account: Option<Account>,
    source: Option<Source>,
}

/// A response's extension: the id of the charge for its remaining buffers. Writing a frame is progress for that charge too,
/// because the next frame is taken only afterwards. Whoever translates a response must therefore keep its extensions.
#[derive(Clone, Copy)]
struct Source(u64);

impl Outgoing {
    pub(in crate::server) fn wrap(response: Response<Body>, account: Option<Account>) -> Response<Self> {
        let source = response.extensions().get::<Source>().copied();
        response.map(|body| Outgoing { body, account, source })
    }
}

/// The data of a frame.
pub(in crate::server) struct Unsent {
    data: Bytes,
    charge: Option<Charge>,
    source: Option<Source>,
}

impl Buf for Unsent {
    fn remaining(&self) -> usize {
        self.data.len()
    }

    fn chunk(&self) -> &[u8] {
        &self.data
    }

    fn advance(&mut self, bytes: usize) {
        self.data.advance(bytes);
        if let Some(charge) = self.charge.as_ref().filter(|_| self.source.is_some() || !self.data.is_empty())
        {
            let mut ledger = charge.0.budget.ledger.lock();
            ledger.progress(charge.0.id, bytes);
            if let Some(Source(id)) = self.source {
                ledger.progress(id, bytes);
            }
        }
    }
}

impl HttpBody for Outgoing {
    type Data = Unsent;
    type Error = Status;

    fn poll_frame(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Polled<Unsent> {
        let frame = ready!(Pin::new(&mut self.body).poll_frame(context));
        let unsent = |data: Bytes| {
            let account = self.account.as_ref().filter(|_| data.len() >= CHARGED_BYTES);
            let awaits = if self.source.is_some() { Awaits::Download } else { Awaits::Stream };
            let charge = account.map(|account| account.charge_for(data.len(), awaits));
            Unsent { data, charge, source: self.source }
        };
        Poll::Ready(frame.map(|frame| frame.map(|frame| frame.map_data(unsent))))
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}

impl Charge {
    /// Wraps the body of the request that this charge was reserved for.
    pub fn receiving(self, body: Body) -> Body {
        Body::new(Receiving { body, charge: self })
    }

    /// Wraps a response that holds `buffered_bytes` now, and up to `working_bytes` for as long as it produces more.
    pub fn sending(
        self,
        response: Response<Body>,
        buffered_bytes: usize,
        working_bytes: usize,
    ) -> Response<Body> {
        self.follow(response, buffered_bytes, working_bytes, false)
    }

    /// Wraps a stream that tonic encodes. It holds `working_bytes` or its largest frame, whichever is more, and another
    /// `first_bytes` until it has produced its first frame.
    pub fn streaming(
        self,
        response: Response<Body>,
        first_bytes: usize,
        working_bytes: usize,
    ) -> Response<Body> {
        self.follow(response, first_bytes, working_bytes, true)
    }

    fn follow(
        self,
        mut response: Response<Body>,
        buffered_bytes: usize,
        working_bytes: usize,
        keeps_buffer: bool,
    ) -> Response<Body> {
        response.extensions_mut().insert(Source(self.0.id));
        response.map(|body| {
            let sending = Sending { body, charge: self, buffered_bytes, working_bytes, keeps_buffer };
            sending.update(0, Awaits::Download);
            Body::new(sending)
        })
    }
}

impl Account {
    /// Wraps a stream of responses. While the unsent frames of all streams exceed the budget, it produces more only when its
    /// connection has none. It may pause within a message.
    pub fn pausing(&self, body: Body) -> Body {
        let budget = self.0.0.clone();
        let mut ledger = self.0.0.ledger.lock();
        let (connection, id) = (self.0.1.id, ledger.next_id());
        Body::new(Pausing { body, budget, connection, id, congested: ledger.congested.clone() })
    }
}

struct Receiving {
    body: Body,
    charge: Charge,
}

impl HttpBody for Receiving {
    type Data = Bytes;
    type Error = Status;

    fn poll_frame(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Polled<Bytes> {
        let frame = ready!(Pin::new(&mut self.body).poll_frame(context));
        match frame.as_ref().and_then(|frame| frame.as_ref().ok()?.data_ref()) {
            Some(data) if !self.body.is_end_stream() => self.charge.progress(data.len()),
            _ => self.charge.received(),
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

struct Sending {
    body: Body,
    charge: Charge,
    buffered_bytes: usize,
    working_bytes: usize,
    /// Whether its encoder keeps a buffer as large as the largest frame.
    keeps_buffer: bool,
}

impl Sending {
    fn update(&self, sent_bytes: usize, awaits: Awaits) {
        self.charge.change(|ledger, id| {
            ledger.progress(id, sent_bytes);
            ledger.set_awaits(id, awaits);
            // The frame just sent is charged by `Outgoing` only after this, so it is kept here for one more poll.
            ledger.resize(id, self.buffered_bytes + self.working_bytes);
        });
    }
}

impl HttpBody for Sending {
    type Data = Bytes;
    type Error = Status;

    fn poll_frame(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Polled<Bytes> {
        let frame = Pin::new(&mut self.body).poll_frame(context);
        let sent_bytes = match &frame {
            Poll::Ready(Some(Ok(frame))) => frame.data_ref().map_or(0, Bytes::len),
            _ => 0,
        };
        if self.keeps_buffer && sent_bytes > 0 {
            (self.buffered_bytes, self.working_bytes) = (0, self.working_bytes.max(sent_bytes));
        }
        self.update(sent_bytes, if frame.is_pending() { Awaits::Member } else { Awaits::Download });
        self.buffered_bytes = self.buffered_bytes.saturating_sub(sent_bytes);
        frame
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}

struct Pausing {
    body: Body,
    budget: Arc<Budget>,
    connection: u64,
    id: u64,
    congested: Arc<AtomicBool>,
}

impl HttpBody for Pausing {
    type Data = Bytes;
    type Error = Status;

    fn poll_frame(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Polled<Bytes> {
        if self.congested.load(Ordering::Relaxed) {
            ready!(self.budget.ledger.lock().poll_resumed(self.connection, self.id, context.waker()));
        }
        Pin::new(&mut self.body).poll_frame(context)
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }
}
