//! The memory of a unary call, charged to its connection's account.
//!
//! The size of a response is known only when it exists. If the budget has no room for it then, a read drops it, waits for that
//! much, and runs again. A write cannot be repeated, so its response overdraws the budget.

use bytes::Bytes;
use http::{Extensions, Response};
use oxetcd_transport::server::{
    Account, Charge,
    unary::{self, Reply},
};
use std::fmt::Display;
use tonic::{Status, body::Body};

pub(crate) struct CallMemory {
    /// `None` for a call that did not come through a listener.
    account: Option<Account>,
    /// For the request, and later for the response.
    charge: Option<Charge>,
}

impl CallMemory {
    /// The JSON gateway passes on the charge of the request that it has translated.
    pub(crate) fn take(extensions: &mut Extensions) -> Self {
        CallMemory { account: extensions.remove(), charge: extensions.remove() }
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

    /// Runs `serve`, and charges its response instead of the request. `is_read` tells whether it may run twice.
    pub(crate) async fn serve<F: Future<Output = Result<Reply, Status>>>(
        &mut self,
        message: &Bytes,
        is_read: fn(&Bytes) -> bool,
        serve: impl Fn() -> F,
    ) -> Result<Reply, Status> {
        let mut is_reserved = false;
        loop {
            let reply = serve().await?;
            if is_reserved {
                return Ok(reply);
            }
            // No call may wait for memory while it holds some.
            self.charge.take().iter().for_each(Charge::release);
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
    pub(crate) fn respond(self, reply: Reply) -> Response<Body> {
        match self.charge {
            Some(charge) => reply.into_charged_response(charge),
            None => reply.into_response(),
        }
    }
}
