//! The memory of a unary call, charged to its connection's account.
//!
//! The size of a response is known only once it is built. If it does not fit the budget then, a read drops
//! the response, waits for that much memory, and runs again. A write repeats only its deferred reads; it has
//! reserved memory for its other previous values beforehand. A sort is too large to run on trial, so its
//! memory is reserved first, and the response then takes over the reservation.

use crate::status;
use bytes::Bytes;
use http::{Extensions, Response};
use oxetcd_node::{Encoded, Error};
use oxetcd_transport::server::{Account, Charge, unary};
use std::fmt::Display;
use tonic::{Status, body::Body};

/// The memory of a unary call.
pub(crate) struct CallMemory {
    /// `None` for a call that did not come through a listener.
    account: Option<Account>,
    /// For the request, and later for the response.
    charge: Option<Charge>,
    /// Why a compressed request could not be read.
    failure: Option<Status>,
    request_bytes: usize,
    has_written: bool,
    /// Whether `charge` covers a sort.
    is_sorting: bool,
}

impl CallMemory {
    /// Starts the accounting of a call. Takes from `extensions` the charge of a request that was translated
    /// from JSON, or decompressed.
    pub(crate) fn take(account: Option<Account>, extensions: &mut Extensions) -> Self {
        let charge = extensions.remove();
        let failure = extensions.remove();
        CallMemory { account, charge, failure, request_bytes: 0, has_written: false, is_sorting: false }
    }

    /// Reads the request's message.
    pub(crate) async fn receive<B>(&mut self, body: B, limit_bytes: usize) -> Result<Bytes, Status>
    where
        B: http_body::Body<Data = Bytes, Error: Display> + Unpin,
    {
        self.failure.take().map_or(Ok(()), Err)?;
        let account = self.account.as_ref().filter(|_| self.charge.is_none());
        let (message, charge) = unary::read(body, limit_bytes, account).await?;
        (self.charge, self.request_bytes) = (self.charge.take().or(charge), message.len());
        Ok(message)
    }

    /// Releases the request's memory, and returns its size. No call may wait for memory, or for another
    /// client, while it holds some.
    pub(crate) fn release(&mut self) -> usize {
        let Some(charge) = self.charge.take() else { return 0 };
        let bytes = charge.lock().bytes();
        charge.release();
        bytes
    }

    /// Reserves memory for `more_bytes`: the decoded request, or the previous values that a write will return. This may refuse
    /// the call, which is safe because nothing is written yet.
    pub(crate) async fn expect(&mut self, more_bytes: usize) -> Result<(), Status> {
        let account = self.account.as_ref().filter(|account| more_bytes > 0 && account.counts(more_bytes));
        if let Some(account) = account.cloned() {
            let bytes = self.release() + more_bytes;
            self.charge = Some(Box::pin(account.reserve(bytes, self.request_bytes)).await?);
        }
        Ok(())
    }

    /// As [`CallMemory::expect`], with the `sort_bytes` of a read or a write.
    pub(crate) async fn expect_sort(
        &mut self,
        previous_bytes: usize,
        sort_bytes: usize,
    ) -> Result<(), Status> {
        self.is_sorting = sort_bytes > 0;
        self.expect(previous_bytes + sort_bytes).await
    }

    /// Turns the reservation of a sort into the charge of its response.
    fn sorted(&self, encoded: Encoded) -> Encoded {
        if let Some(charge) = &self.charge {
            charge.lock().resize(encoded.held_bytes());
        }
        encoded
    }

    /// Runs a read, perhaps twice, and charges its response instead of the request.
    pub(crate) async fn read<F: Future<Output = Result<Encoded, Status>>>(
        &mut self,
        read: impl Fn() -> F,
    ) -> Result<Encoded, Status> {
        if self.is_sorting {
            return read().await.map(|encoded| self.sorted(encoded));
        }
        let request = self.charge.take();
        let read = || async {
            let encoded = read().await;
            if let Some(charge) = &request {
                charge.release();
            }
            encoded
        };
        let (encoded, charge) =
            Account::build(self.account.as_ref(), self.request_bytes, read, Encoded::held_bytes).await?;
        self.charge = charge;
        Ok(encoded)
    }

    /// Charges the response of a write instead of its request. It is never refused.
    pub(crate) async fn written(&mut self, mut encoded: Encoded) -> Result<Encoded, Status> {
        self.has_written = true;
        if self.is_sorting {
            return Ok(self.sorted(encoded));
        }
        let bytes = encoded.held_bytes();
        let request = self.charge.take();
        let account = self.account.as_ref().filter(|account| account.counts(bytes));
        let (Some(account), Some((idle_bytes, again))) = (account, encoded.again.take()) else {
            self.charge = account.map(|account| account.charge(bytes));
            if let Some(charge) = &request {
                charge.release();
            }
            return Ok(encoded);
        };
        if let Some(charge) = &request {
            charge.release();
        }
        self.charge = account.try_reserve(bytes);
        if self.charge.is_some() {
            return Ok(encoded);
        }
        drop(encoded);
        self.charge = Some(Box::pin(account.wait(bytes, self.request_bytes + idle_bytes)).await);
        again.await.map_err(status::of)
    }

    /// The HTTP response for the result of [`CallMemory::read`] or [`CallMemory::written`].
    pub(crate) fn respond(self, Encoded { mut reply, remainder, .. }: Encoded) -> Response<Body> {
        let charge = self.charge.or_else(|| Some(self.account.filter(|_| remainder.is_some())?.charge(0)));
        if let Some(remainder) = remainder {
            let convert = if self.has_written { not_retried } else { retried };
            reply.later = Some(remainder.send(charge.clone(), self.has_written, convert));
        }
        match charge {
            Some(charge) => {
                let buffered_bytes = reply.buffered_bytes();
                charge.sending(reply.into_response(), buffered_bytes, 0)
            }
            None => reply.into_response(),
        }
    }
}

fn retried(error: Error) -> Status {
    unary::retryable(status::of(error))
}

fn not_retried(error: Error) -> Status {
    Status::internal(format!("the write was applied, but its response could not be sent: {error}"))
}
