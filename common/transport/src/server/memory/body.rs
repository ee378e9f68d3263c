//! Response bodies that keep their charges up to date.

use super::{Account, Charge};
use crate::{
    limits::server::{CHARGED_BYTES, MIN_SEND_BUFFER_BYTES},
    server::headers::complete_status,
};
use bytes::{Buf, Bytes};
use futures::{FutureExt, future::BoxFuture};
use http::Response;
use http_body::{Body as HttpBody, Frame, SizeHint};
use oxetcd_admission::{self as admission, Reservation};
use std::{
    pin::Pin,
    sync::Arc,
    task::{Context, Poll, ready},
};
use tonic::{Status, body::Body};

type Polled<T> = Poll<Option<Result<Frame<T>, Status>>>;

/// Any response, as hyper gets it. Each frame is charged until it has been written to the socket.
pub(in crate::server) struct Outgoing {
    body: Body,
    account: Option<Account>,
    shares_bytes: bool,
}

/// The extension of a response whose frames may be slices of bytes that are charged elsewhere, such as an
/// event for many watchers.
#[derive(Clone, Copy)]
pub(in crate::server) struct SharesBytes;

impl Outgoing {
    pub(in crate::server) fn wrap(response: Response<Body>, account: Option<Account>) -> Response<Self> {
        let shares_bytes = response.extensions().get::<SharesBytes>().is_some();
        if let Some(account) = &account {
            account.inner.note_response();
        }
        response.map(|body| Outgoing { body, account, shares_bytes })
    }
}

/// The data of a frame.
pub(in crate::server) struct Unsent {
    data: Bytes,
    /// Boxed, because h2 queues a frame of this size for every response.
    charge: Option<Box<Reservation>>,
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
        if let Some(charge) = self.charge.as_ref().filter(|_| bytes > 0) {
            charge.written();
        }
    }
}

impl HttpBody for Outgoing {
    type Data = Unsent;
    type Error = Status;

    fn poll_frame(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Polled<Unsent> {
        let mut frame = ready!(Pin::new(&mut self.body).poll_frame(context));
        for trailers in frame.iter_mut().flatten().filter_map(Frame::trailers_mut) {
            complete_status(trailers);
        }
        let unsent = |data: Bytes| {
            let account = self.account.as_ref().filter(|_| data.len() >= CHARGED_BYTES);
            let bytes = if self.shares_bytes && !data.is_unique() { 0 } else { data.len() };
            let mut charge = account.map(|account| Box::new(account.inner.charge(bytes)));
            if let Some(charge) = &mut charge {
                charge.set_awaits_client(true);
            }
            Unsent { data, charge }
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
    /// Moves `data.len()` bytes of this charge into the returned `Bytes`. They stay charged until its last
    /// slice is dropped.
    pub fn move_into(&self, data: Bytes) -> Bytes {
        let mut charge = self.lock();
        let reservation = charge.account().charge(data.len());
        let bytes = charge.bytes().saturating_sub(data.len());
        charge.resize(bytes);
        Bytes::from_owner(Reserved { data, _reservation: reservation })
    }

    /// Ties this charge to a response: `buffered_bytes` for the frames that exist now, and `working_bytes`
    /// until the response ends. Each frame carries its part of the charge with it, also through translation
    /// to JSON. A producer of further frames must add their size to the charge.
    pub fn sending(
        self,
        mut response: Response<Body>,
        buffered_bytes: usize,
        working_bytes: usize,
    ) -> Response<Body> {
        self.resize(buffered_bytes + working_bytes);
        self.lock().set_awaits_client(true);
        response.extensions_mut().insert(SharesBytes);
        response.map(|body| Body::new(Sending { body, charge: self, working_bytes }))
    }
}

struct Sending {
    body: Body,
    charge: Charge,
    working_bytes: usize,
}

impl HttpBody for Sending {
    type Data = Bytes;
    type Error = Status;

    fn poll_frame(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Polled<Bytes> {
        let frame = Pin::new(&mut self.body).poll_frame(context);
        let mut charge = self.charge.lock();
        charge.set_awaits_client(frame.is_ready());
        frame.map_ok(|frame| {
            frame.map_data(|data| {
                let reservation = (data.len() >= CHARGED_BYTES).then(|| charge.account().charge(data.len()));
                let bytes = charge.bytes().saturating_sub(data.len());
                charge.resize(bytes.max(self.working_bytes));
                charge.progress();
                match reservation {
                    Some(reservation) => Bytes::from_owner(Reserved { data, _reservation: reservation }),
                    None => data,
                }
            })
        })
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}

impl Account {
    /// Wraps a stream of responses. While the memory is overdrawn, each frame needs a small reservation, so
    /// the stream pauses once its connection has some unsent ones. It may pause within a message.
    pub fn pausing(&self, body: Body) -> Body {
        Body::new(Pausing { body, account: self.inner().clone(), waiting: None })
    }
}

struct Pausing {
    body: Body,
    account: Arc<admission::Account>,
    waiting: Option<BoxFuture<'static, Reservation>>,
}

/// The data of a frame, with the reservation that lasts until it has been written.
struct Reserved {
    data: Bytes,
    _reservation: Reservation,
}

impl AsRef<[u8]> for Reserved {
    fn as_ref(&self) -> &[u8] {
        &self.data
    }
}

impl HttpBody for Pausing {
    type Data = Bytes;
    type Error = Status;

    fn poll_frame(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Polled<Bytes> {
        if self.waiting.is_none() && self.account.is_overdrawn() {
            let account = self.account.clone();
            self.waiting = Some(Box::pin(async move { account.wait(MIN_SEND_BUFFER_BYTES, 0).await }));
        }
        let Some(waiting) = &mut self.waiting else { return Pin::new(&mut self.body).poll_frame(context) };
        let mut reservation = ready!(waiting.poll_unpin(context));
        self.waiting = None;
        Pin::new(&mut self.body).poll_frame(context).map_ok(|frame| {
            frame.map_data(|data| {
                if !data.is_unique() {
                    return data;
                }
                reservation.resize(data.len());
                Bytes::from_owner(Reserved { data, _reservation: reservation })
            })
        })
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }
}
