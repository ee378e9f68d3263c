//! The memory of a call, charged to its connection's account.
//!
//! The size of a response is known only when it exists. If the budget has no room for it then, a read drops it, waits for that
//! much, and runs again. A write cannot be repeated, so its response overdraws the budget.

use crate::status;
use bytes::Bytes;
use http::{Extensions, Response};
use oxetcd_node::RangeRemainder;
use oxetcd_transport::server::{
    Account, Charge,
    unary::{self, Reply},
};
use std::fmt::Display;
use tonic::{Status, body::Body};

/// The response to a unary call.
pub(crate) struct Encoded {
    pub(crate) reply: Reply,
    /// Records that are read while it is sent, and the bytes that follow them.
    pub(crate) later: Option<Box<(RangeRemainder, Bytes)>>,
}

impl From<Reply> for Encoded {
    fn from(reply: Reply) -> Self {
        Encoded { reply, later: None }
    }
}

impl Encoded {
    fn charged_bytes(&self) -> usize {
        self.reply.charged_bytes() + if self.later.is_some() { unary::LATER_BYTES } else { 0 }
    }
}

/// The memory of a unary call.
pub(crate) struct CallMemory {
    /// `None` for a call that did not come through a listener.
    account: Option<Account>,
    /// For the request, and later for the response.
    charge: Option<Charge>,
}

impl CallMemory {
    /// Without `account`, it is in `extensions`. There the JSON gateway also passes on the charge of the request that it has translated.
    pub(crate) fn take(account: Option<Account>, extensions: &mut Extensions) -> Self {
        CallMemory { account: account.or_else(|| extensions.remove()), charge: extensions.remove() }
    }

    /// Reads the request's message.
    pub(crate) async fn read<B>(&mut self, body: B, limit_bytes: usize) -> Result<Bytes, Status>
    where
        B: http_body::Body<Data = Bytes, Error: Display> + Unpin,
    {
        let account = self.account.as_ref().filter(|_| self.charge.is_none());
        let (message, charge) = unary::read_charged(body, limit_bytes, account).await?;
        self.charge = self.charge.take().or(charge);
        Ok(message)
    }

    /// Releases the request's memory early.
    pub(crate) fn release(&mut self) {
        self.charge.take().iter().for_each(Charge::release);
    }

    /// Runs `serve`, and charges its response instead of the request. `is_read` tells whether it may run twice.
    pub(crate) async fn serve<F: Future<Output = Result<Encoded, Status>>>(
        &mut self,
        message: &Bytes,
        is_read: fn(&Bytes) -> bool,
        serve: impl Fn() -> F,
    ) -> Result<Encoded, Status> {
        let mut is_reserved = false;
        loop {
            let reply = serve().await?;
            if is_reserved {
                return Ok(reply);
            }
            // No call may wait for memory while it holds some.
            self.release();
            let bytes = reply.charged_bytes();
            let Some(account) = self.account.as_ref().filter(|account| account.counts(bytes)) else {
                return Ok(reply);
            };
            self.charge =
                account.try_reserve(bytes).or_else(|| (!is_read(message)).then(|| account.charge(bytes)));
            if self.charge.is_some() {
                return Ok(reply);
            }
            drop(reply);
            self.charge = Some(Box::pin(account.reserve(bytes, message.len())).await?);
            is_reserved = true;
        }
    }

    /// The HTTP response for the result of [`CallMemory::serve`].
    pub(crate) fn respond(self, Encoded { mut reply, later }: Encoded) -> Response<Body> {
        if let Some((remainder, tail)) = later.map(|later| *later) {
            reply.later = Some(remainder.charged_to(self.charge.clone()).send(tail, status::of));
        }
        match self.charge {
            Some(charge) => reply.into_charged_response(charge),
            None => reply.into_response(),
        }
    }
}

/// The memory of a stream that sends much data at once. It is reserved before the stream opens.
pub(crate) struct StreamMemory {
    charge: Charge,
    first_bytes: usize,
    working_bytes: usize,
}

impl StreamMemory {
    /// Waits for the memory of a call to `path`; `None` for any other method.
    pub(crate) async fn reserve(path: &str, extensions: &mut Extensions) -> Result<Option<Self>, Status> {
        let (first_bytes, working_bytes) = match path {
            // The first page has ten keys of any size; later pages have about the size of a request.
            "/etcdserverpb.KV/RangeStream" => (8 << 20, 4 << 20),
            // Its thread, and the queue of chunks.
            "/etcdserverpb.Maintenance/Snapshot" => (0, 2 << 20),
            _ => return Ok(None),
        };
        // No call may wait for memory while it holds some.
        extensions.remove::<Charge>().iter().for_each(Charge::release);
        let Some(account) = extensions.get::<Account>() else { return Ok(None) };
        let charge = account.reserve(first_bytes + working_bytes, 0).await?;
        Ok(Some(StreamMemory { charge, first_bytes, working_bytes }))
    }

    /// Keeps the memory for as long as `response` lasts.
    pub(crate) fn respond(self, response: Response<Body>) -> Response<Body> {
        self.charge.streaming(response, self.first_bytes, self.working_bytes)
    }
}
