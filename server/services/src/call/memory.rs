//! The memory of a call, charged to its connection's account.
//!
//! The size of a response is known only when it exists. If the budget has no room for it then, a read drops it, waits for that
//! much, and runs again. A write repeats only its deferred reads; any other response of a write overdraws the budget.

use crate::status;
use bytes::Bytes;
use futures::future::BoxFuture;
use http::{Extensions, Response};
use oxetcd_node::{Error, RangeRemainder};
use oxetcd_transport::server::{
    Account, Charge,
    unary::{self, Reply},
};
use std::fmt::Display;
use tonic::{Status, body::Body};

/// A longer response that is read as it is sent counts as [bulk](Account::try_reserve_bulk).
const BULK_BYTES: usize = 2 << 20;

/// The response to a unary call.
pub(crate) struct Encoded {
    pub(crate) reply: Reply,
    /// Records that are read while it is sent, and the bytes that follow them.
    pub(crate) later: Option<Box<(RangeRemainder, Bytes)>>,
    /// For a write with deferred reads: the bytes that it holds without them, and a future that builds the response again.
    pub(crate) again: Option<(usize, BoxFuture<'static, Result<Encoded, Status>>)>,
}

impl From<Reply> for Encoded {
    fn from(reply: Reply) -> Self {
        Encoded { reply, later: None, again: None }
    }
}

impl Encoded {
    /// The memory that it needs for as long as it reads more records.
    fn working_bytes(&self) -> usize {
        self.later.as_ref().map_or(0, |later| later.0.working_bytes())
    }
}

/// The memory of a unary call.
pub(crate) struct CallMemory {
    /// `None` for a call that did not come through a listener.
    account: Option<Account>,
    /// For the request, and later for the response.
    charge: Option<Charge>,
    /// Why a compressed request could not be read.
    failure: Option<Status>,
}

impl CallMemory {
    /// Without `account`, it is in `extensions`. So is the charge of a request that was translated from JSON, or decompressed.
    pub(crate) fn take(account: Option<Account>, extensions: &mut Extensions) -> Self {
        CallMemory {
            account: account.or_else(|| extensions.remove()),
            charge: extensions.remove(),
            failure: extensions.remove(),
        }
    }

    /// Reads the request's message.
    pub(crate) async fn read<B>(&mut self, body: B, limit_bytes: usize) -> Result<Bytes, Status>
    where
        B: http_body::Body<Data = Bytes, Error: Display> + Unpin,
    {
        self.failure.take().map_or(Ok(()), Err)?;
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
            let mut reply = serve().await?;
            if is_reserved {
                return Ok(reply);
            }
            // No call may wait for memory while it holds some.
            self.release();
            let bytes = reply.reply.buffered_bytes() + reply.working_bytes();
            let Some(account) = self.account.as_ref().filter(|account| account.counts(bytes)) else {
                return Ok(reply);
            };
            let (is_bulk, again) =
                (reply.later.is_some() && reply.reply.message_bytes() > BULK_BYTES, reply.again.take());
            let reserved = match is_bulk {
                true if again.is_some() => account.try_reserve_applied(bytes),
                true => account.try_reserve_bulk(bytes),
                false => account.try_reserve(bytes),
            };
            self.charge =
                reserved.or_else(|| (again.is_none() && !is_read(message)).then(|| account.charge(bytes)));
            if self.charge.is_some() {
                return Ok(reply);
            }
            drop(reply);
            let idle_bytes = message.len() + again.as_ref().map_or(0, |(held_bytes, _)| *held_bytes);
            let reserved = match is_bulk {
                true => Box::pin(account.reserve_bulk(bytes, idle_bytes)).await,
                false => Box::pin(account.reserve(bytes, idle_bytes)).await,
            };
            if let Some((_, again)) = again {
                // The write has been applied, so the error must not say that it was refused.
                self.charge = Some(reserved.map_err(|_| status::of(Error::Timeout))?);
                return again.await;
            }
            self.charge = Some(reserved?);
            is_reserved = true;
        }
    }

    /// The HTTP response for the result of [`CallMemory::serve`].
    pub(crate) fn respond(self, encoded: Encoded) -> Response<Body> {
        let (working_bytes, Encoded { mut reply, later, .. }) = (encoded.working_bytes(), encoded);
        if let Some((remainder, tail)) = later.map(|later| *later) {
            reply.later = Some(remainder.charged_to(self.charge.clone()).send(tail, status::of));
        }
        match self.charge {
            Some(charge) => {
                let buffered_bytes = reply.buffered_bytes();
                charge.sending(reply.into_response(), buffered_bytes, working_bytes)
            }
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
