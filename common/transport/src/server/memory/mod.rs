//! Ties the bodies of requests and responses to the memory of [`oxetcd_admission`], which has the rules.

mod body;
mod upload;

pub(super) use body::{Outgoing, SharesBytes};
pub(super) use upload::Upload;
pub use upload::{BodyError, read_body};

use super::Remote;
use crate::limits::server::{CALL_BYTES, CHARGED_BYTES, UNCHARGED_CALLS, WAITING_BYTES};
use oxetcd_admission::{self as admission, Memory, Reservation};
use parking_lot::Mutex;
use std::{future::poll_fn, sync::Arc};
use tokio::sync::oneshot;
use tonic::Status;

/// The memory is exhausted, and too many calls wait for it.
#[derive(Debug, thiserror::Error)]
#[error("etcdserver: too many requests")]
#[non_exhaustive]
pub struct Exhausted;

impl From<Exhausted> for Status {
    /// etcd sends this error without a code.
    fn from(error: Exhausted) -> Status {
        Status::unknown(error.to_string())
    }
}

/// One call's access to the memory. It comes with each request.
#[derive(Clone)]
pub struct Account {
    inner: Arc<admission::Account>,
    /// The reference count tracks the connection's open calls.
    calls: Arc<()>,
}

impl Account {
    pub(super) fn open(memory: &Arc<Memory>, remote: Remote) -> Self {
        Account { inner: memory.open(remote.address(), WAITING_BYTES), calls: Arc::default() }
    }

    /// The account of a new call on the same connection.
    pub(super) fn for_call(&self) -> Self {
        Account { inner: self.inner.for_call(), calls: self.calls.clone() }
    }

    /// Adds `account`, if there is one, to the extensions of `request`.
    pub fn attach<B>(account: Option<Self>, mut request: http::Request<B>) -> http::Request<B> {
        if let Some(account) = account {
            request.extensions_mut().insert(account);
        }
        request
    }

    /// The underlying admission account.
    pub fn inner(&self) -> &Arc<admission::Account> {
        &self.inner
    }

    /// Whether a message must be charged. Small messages are exempt, unless the connection has very many open
    /// calls.
    pub fn counts(&self, message_bytes: usize) -> bool {
        message_bytes >= CHARGED_BYTES || Arc::strong_count(&self.calls) > UNCHARGED_CALLS
    }

    /// Whether the memory is overdrawn.
    pub fn is_congested(&self) -> bool {
        self.inner.memory().is_overdrawn()
    }

    /// The same account, whose clones do not count as open calls.
    #[must_use]
    pub fn detached(self) -> Account {
        Account { calls: Arc::default(), ..self }
    }

    /// Charges memory that is allocated already.
    pub fn charge(&self, bytes: usize) -> Charge {
        self.inner.charge(bytes).into()
    }

    /// Reserves `bytes` if that needs no wait.
    pub fn try_reserve(&self, bytes: usize) -> Option<Charge> {
        self.inner.try_reserve(bytes).map(Charge::from)
    }

    /// Waits until `bytes` are reserved. `idle_bytes` is what the call holds meanwhile. Cancel-safe.
    ///
    /// # Errors
    /// When the waiting calls hold too much.
    pub async fn reserve(&self, bytes: usize, idle_bytes: usize) -> Result<Charge, Exhausted> {
        let reserved = self.inner.reserve(bytes, idle_bytes.saturating_add(CALL_BYTES)).await;
        reserved.map(Charge::from).map_err(|_| Exhausted)
    }

    /// As [`Account::reserve`], for a call that is too far along to be refused.
    pub async fn wait(&self, bytes: usize, idle_bytes: usize) -> Charge {
        self.inner.wait(bytes, idle_bytes).await.into()
    }

    /// As [`Account::wait`], inside a response body. A body is polled only while its client reads, so a
    /// separate task waits for the memory. Until the body takes the reservation, it counts as waiting for the
    /// client.
    pub async fn wait_in_body(&self, bytes: usize) -> Charge {
        if let Some(charge) = self.try_reserve(bytes) {
            return charge;
        }
        let account = self.inner().clone();
        let (mut sender, granted) = oneshot::channel();
        tokio::spawn(async move {
            tokio::select! {
                () = sender.closed() => {}
                mut reservation = account.wait(bytes, 0) => {
                    reservation.set_awaits_client(true);
                    drop(sender.send(reservation));
                }
            }
        });
        // Receiving fails only when the runtime stops.
        let mut reservation = granted.await.unwrap_or_else(|_| self.inner.charge(bytes));
        reservation.set_awaits_client(false);
        reservation.into()
    }

    /// Builds a response, and then reserves its `size`, which is not known in advance. If there is no room,
    /// drops the response, waits for a reservation of that size, and builds it again. `idle_bytes` is as for
    /// [`Account::reserve`].
    ///
    /// # Errors
    /// The errors of `build` and of [`Account::reserve`].
    pub async fn build<T, E: From<Exhausted>, F: Future<Output = Result<T, E>>>(
        account: Option<&Self>,
        idle_bytes: usize,
        build: impl Fn() -> F,
        size: fn(&T) -> usize,
    ) -> Result<(T, Option<Charge>), E> {
        let mut reserved: Option<Charge> = None;
        loop {
            let response = build().await?;
            let bytes = size(&response);
            if let Some(charge) = reserved {
                charge.resize(bytes);
                return Ok((response, Some(charge)));
            }
            let Some(account) = account.filter(|account| account.counts(bytes)) else {
                return Ok((response, None));
            };
            if let Some(charge) = account.try_reserve(bytes) {
                return Ok((response, Some(charge)));
            }
            drop(response);
            // Boxed to keep the future of every read small.
            reserved = Some(Box::pin(account.reserve(bytes, idle_bytes)).await?);
        }
    }

    /// Resolves when the connection must close. For the task that has taken over an upgraded connection.
    pub async fn evicted(&self) {
        poll_fn(|context| self.inner.poll_closed(context)).await;
    }
}

/// A shared reservation. It lasts until the last clone is dropped.
#[derive(Clone)]
pub struct Charge(Arc<Mutex<Reservation>>);

impl From<Reservation> for Charge {
    fn from(reservation: Reservation) -> Self {
        Charge(Arc::new(Mutex::new(reservation)))
    }
}

impl Charge {
    /// Releases the memory now, for all clones.
    pub fn release(&self) {
        self.resize(0);
    }

    /// The underlying reservation.
    pub fn lock(&self) -> parking_lot::MutexGuard<'_, Reservation> {
        self.0.lock()
    }

    fn resize(&self, bytes: usize) {
        self.lock().resize(bytes);
    }
}
