//! Unary calls and stream opening: member selection, deadlines, credentials and retries.
//!
//! A call is retried only if no member has processed it (no connection, one that closed before anything was
//! written, or a member that refused the stream while shutting down, or is [isolated](crate::refusals)), a
//! learner does not serve it, its token has expired, or it is idempotent and the server is unavailable. Other
//! failures go to the caller: a write that may have been applied is never resent automatically.
//!
//! The backoff doubles after each round over the members, so that retries do not overload a failing cluster.

use crate::{
    Client, Error, ErrorKind, error,
    options::{CallOptions, Limit, StreamKind},
    refusals::Refusals,
    transport::{Excluded, Picked},
};
use std::{
    error::Error as _,
    future::Future,
    pin::{Pin, pin},
    time::Duration,
};
use tokio::time::Instant;
use tonic::{Code, Request, Response, Status, metadata::MetadataValue, transport::Channel};

/// Rounds over the members that one call makes, about four seconds with the pauses.
const MAX_ROUNDS: usize = 9;
/// The backoff after the first round; it doubles from there.
const FIRST_PAUSE: Duration = Duration::from_millis(25);
/// The longest backoff.
const MAX_PAUSE: Duration = Duration::from_secs(1);
/// The pause after a refusal by a rate. The member has delayed the refusal already.
const RATE_PAUSE: Duration = Duration::from_millis(100);
/// The most token renewals in one call.
const MAX_RENEWALS: usize = 3;
/// The version of etcd's API that we speak.
const API_VERSION: &str = "3.7";

/// Calls that must not overtake a watch that was requested before them.
const KEY_METHODS: [&str; 2] = ["/etcdserverpb.KV/", "/etcdserverpb.Lease/LeaseRevoke"];

/// Whether a call may be retried after `Unavailable`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Retry {
    /// The call is idempotent, so it may be retried.
    Safe,
    /// As `Safe` until the response begins. The caller reads the rest, so a member must not count on a retry.
    UntilOpen,
    /// The call may already have been applied, so a retry could apply it twice.
    Never,
}

impl Client {
    /// The key of this client's shared streams; `None` if it has a time limit, which prevents sharing.
    pub(crate) fn stream_kind(&self) -> Option<StreamKind> {
        let CallOptions { limit, connect_timeout, require_leader, .. } = self.options;
        let lasting = matches!(limit, Limit::None);
        lasting.then(|| StreamKind { connect_timeout, require_leader, bearer: self.bearer.clone() })
    }

    /// Makes a unary call. `method` is its gRPC path, for log messages.
    pub(crate) async fn unary<Q, A, F, Fut>(
        &self,
        method: &'static str,
        retry: Retry,
        request: Q,
        send: F,
    ) -> Result<A, Error>
    where
        Q: Clone,
        F: Fn(Channel, Request<Q>) -> Fut,
        Fut: Future<Output = Result<Response<A>, Status>>,
    {
        let deadline = self.options.deadline();
        let result =
            self.within_deadline(deadline, pin!(self.attempts(method, retry, request, deadline, send))).await;
        if result.as_ref().is_err_and(|error| *error == Error::DeadlineExceeded) {
            let error = self.inner.deadline_text();
            tracing::warn!(method, attempt = 0, error, "retrying of unary invoker failed");
        }
        result
    }

    /// Whether a client [for batches](Client::for_batches) repeats a call that has ended with `error`. Waits
    /// before it says so. `timeouts` counts the timeouts of that call.
    pub(crate) async fn repeats_in_batch(&self, error: &Error, retry: Retry, timeouts: &mut usize) -> bool {
        if !self.options.is_batch {
            return false;
        }
        if error.exceeds_rate() {
            tokio::time::sleep(RATE_PAUSE).await;
            return true;
        }
        *timeouts += 1;
        let balancer = &self.inner.balancer;
        let has_alternative =
            || balancer.pick_now(&Excluded::default()).is_some_and(|next| !next.owes_answer());
        *error == Error::DeadlineExceeded
            && retry == Retry::Safe
            && *timeouts < balancer.len()
            && has_alternative()
    }

    /// Runs a call on the client's runtime, until `deadline` at the latest.
    pub(crate) async fn within_deadline<T>(
        &self,
        deadline: Option<Instant>,
        call: Pin<&mut impl Future<Output = Result<T, Error>>>,
    ) -> Result<T, Error> {
        let limited = pin!(async {
            match deadline {
                Some(at) => tokio::time::timeout_at(at, call).await.unwrap_or(Err(Error::DeadlineExceeded)),
                None => call.await,
            }
        });
        self.inner.runtime.within(limited).await
    }

    async fn attempts<Q, A, F, Fut>(
        &self,
        method: &'static str,
        retry: Retry,
        request: Q,
        deadline: Option<Instant>,
        send: F,
    ) -> Result<A, Error>
    where
        Q: Clone,
        F: Fn(Channel, Request<Q>) -> Fut,
        Fut: Future<Output = Result<Response<A>, Status>>,
    {
        if self.inner.pending_watches.any() && KEY_METHODS.iter().any(|prefix| method.starts_with(prefix)) {
            // Connect first, so that the short wait for the watches is not spent without a connection.
            self.pick().await?;
            self.inner.pending_watches.wait_until_confirmed().await;
        }
        let mut pause = FIRST_PAUSE;
        let mut renewals = 0;
        loop {
            let started = Instant::now();
            let add_metadata = |message: &mut Request<Q>| self.add_metadata(message);
            let error =
                match self.call_with_failover(method, retry, &request, deadline, &send, add_metadata).await {
                    Ok(response) => return Ok(response),
                    Err(error) => error,
                };
            if renewals == MAX_RENEWALS || !self.renew_token(&error, started).await? {
                return Err(error);
            }
            // A lagging member may not know the new token yet.
            if renewals > 0 {
                tokio::time::sleep(pause).await;
                pause *= 2;
            }
            renewals += 1;
        }
    }

    /// Tries the members in turn until one processes the call.
    pub(crate) async fn call_with_failover<Q, A, F, Fut>(
        &self,
        method: &'static str,
        retry: Retry,
        request: &Q,
        deadline: Option<Instant>,
        send: F,
        add_metadata: impl Fn(&mut Request<Q>),
    ) -> Result<A, Error>
    where
        Q: Clone,
        F: Fn(Channel, Request<Q>) -> Fut,
        Fut: Future<Output = Result<Response<A>, Status>>,
    {
        let mut pause = FIRST_PAUSE;
        let mut attempt = 0;
        let mut learners = Excluded::default();
        let mut learner_error = None;
        let mut refusals = Refusals::default();
        loop {
            let Some(picked) = self.pick_except(&learners, &refusals).await? else {
                // All reachable members are learners.
                return Err(learner_error.unwrap_or(Error::NoEndpoints));
            };
            let mut message = Request::new(request.clone());
            add_metadata(&mut message);
            if retry != Retry::UntilOpen {
                refusals.announce(&self.inner.balancer, &picked, message.metadata_mut());
            }
            if let Some(at) = deadline {
                message.set_timeout(at.saturating_duration_since(Instant::now()));
            }
            // Set beforehand, because a timeout drops this future.
            if self.options.is_batch {
                picked.set_owes_answer(true);
            }
            let outcome = send(picked.channel.clone(), message).await;
            let is_unanswered = |status: &Status| status.code() == Code::Unavailable || timed_out(status);
            if self.options.is_batch && !outcome.as_ref().is_err_and(is_unanswered) {
                picked.set_owes_answer(false);
            }
            let status = match outcome {
                Ok(response) => return Ok(response.into_inner()),
                Err(status) => status,
            };
            let unsent = never_sent(&status, &picked);
            if deadline.is_some() && !unsent && timed_out(&status) {
                return Err(Error::DeadlineExceeded);
            }
            let error = Error::from(status);
            if refusals.record(&error) {
                continue;
            }
            if !unsent && !self.wants_less(&error) {
                tracing::warn!(method, attempt, %error, "retrying of unary invoker failed");
            }
            attempt += 1;
            let members = self.inner.balancer.len().max(1);
            if error.is_kind(ErrorKind::NotSupportedForLearner) && members > 1 {
                learners.add(&picked);
                learner_error = Some(error);
                continue;
            }
            let again = unsent || (retry != Retry::Never && error.code() == Code::Unavailable);
            if !again || attempt >= MAX_ROUNDS * members {
                return Err(error);
            }
            if attempt % members == 0 {
                refusals.clear();
                tokio::time::sleep(pause).await;
                pause = (pause * 2).min(MAX_PAUSE);
            }
        }
    }

    /// A connection to a member that is not excluded, and if possible has not refused; waits while one is
    /// being dialled.
    async fn pick_except(&self, excluded: &Excluded, refusals: &Refusals) -> Result<Option<Picked>, Error> {
        if let Some(picked) = refusals.alternative(&self.inner.balancer, excluded) {
            return Ok(Some(picked));
        }
        self.connecting(self.inner.balancer.pick_except(excluded)).await
    }

    /// A connection to some member; waits for one.
    pub(crate) async fn pick(&self) -> Result<Picked, Error> {
        self.connecting(self.inner.balancer.pick()).await
    }

    /// Limits the wait for a connection.
    async fn connecting<T>(&self, picking: impl Future<Output = T>) -> Result<T, Error> {
        let balancer = &self.inner.balancer;
        let first = matches!(self.options.limit, Limit::None) && !balancer.has_connected();
        let default = self.inner.config.first_connection_timeout.filter(|_| first);
        let Some(limit) = self.options.connect_timeout.or(default) else { return Ok(picking.await) };
        tokio::time::timeout(limit, picking).await.map_err(|_| match self.options.connect_timeout {
            Some(_) => Error::DeadlineExceeded,
            None => balancer.unreachable(),
        })
    }

    /// Connects now instead of at the first call. Cancel-safe.
    ///
    /// # Errors
    /// [`Error::Unreachable`] as soon as the last attempt at each endpoint has failed; a time limit, as for
    /// any call.
    pub async fn ready(&self) -> Result<(), Error> {
        let probe = pin!(async { self.connecting(self.inner.balancer.probe()).await? });
        self.within_deadline(self.options.deadline(), probe).await
    }

    /// Opens a stream that the caller reopens after a refusal. The server enforces the deadline on the whole
    /// stream.
    pub(crate) async fn open<Q, A, F, Fut>(
        &self,
        request: Q,
        refusals: &mut Refusals,
        send: F,
    ) -> Result<A, Error>
    where
        F: FnOnce(Channel, Request<Q>) -> Fut,
        Fut: Future<Output = Result<Response<A>, Status>>,
    {
        let deadline = self.options.deadline();
        let opening = async {
            let picked = self.pick_except(&Excluded::default(), refusals).await?.ok_or(Error::NoEndpoints)?;
            let mut message = Request::new(request);
            self.add_metadata(&mut message);
            refusals.announce(&self.inner.balancer, &picked, message.metadata_mut());
            if let Some(at) = deadline {
                message.set_timeout(at.saturating_duration_since(Instant::now()));
            }
            match send(picked.channel.clone(), message).await {
                Ok(response) => Ok(response.into_inner()),
                Err(status) => {
                    never_sent(&status, &picked);
                    Err(self.stream_error(status))
                }
            }
        };
        self.within_deadline(deadline, pin!(opening)).await
    }

    /// Converts a stream's status, mapping our own timeout to [`Error::DeadlineExceeded`].
    pub(crate) fn stream_error(&self, status: Status) -> Error {
        match self.options.limit {
            Limit::Timeout(_) | Limit::Deadline(_) if timed_out(&status) => Error::DeadlineExceeded,
            _ => Error::from(status),
        }
    }

    /// Adds the metadata of every call: API version, leader requirement and token.
    pub(crate) fn add_metadata<Q>(&self, request: &mut Request<Q>) {
        let metadata = request.metadata_mut();
        metadata.insert("client-api-version", MetadataValue::from_static(API_VERSION));
        if self.options.require_leader {
            metadata.insert("hasleader", MetadataValue::from_static("true"));
        }
        if let Some(token) = self.bearer.clone().or_else(|| self.inner.token.current()) {
            metadata.insert("token", token);
        }
    }

    /// Whether a response has exceeded the limit of this call's options, so that its caller asks for less.
    pub(crate) fn wants_less(&self, error: &Error) -> bool {
        self.options.max_receive_bytes.is_some() && error.exceeds_receive_limit()
    }

    /// Refuses a request beyond the limit for sending.
    pub(crate) fn check_size(&self, method: &str, size: usize) -> Result<(), Error> {
        let limit = self.inner.config.max_send_bytes;
        if size <= limit {
            return Ok(());
        }
        let message = format!("{} ({size} vs. {limit})", error::REQUEST_TOO_LARGE);
        let error = Error::Rpc { code: Code::ResourceExhausted, message };
        tracing::warn!(method, attempt = 0, %error, "retrying of unary invoker failed");
        Err(error)
    }
}

/// Whether a call with a timeout has timed out; nothing else cancels calls.
fn timed_out(status: &Status) -> bool {
    matches!(status.code(), Code::DeadlineExceeded | Code::Cancelled) && !error::is_dropped(status)
}

/// Whether the call was certainly not processed: nothing was written, or the member refused the stream. If
/// so, reports the connection as lost.
pub(crate) fn never_sent(status: &Status, picked: &Picked) -> bool {
    let mut cause = status.source();
    while let Some(error) = cause {
        // No connection, or one that closed while the call was queued.
        let unwritten = error.is::<tonic::ConnectError>()
            || error.downcast_ref::<hyper::Error>().is_some_and(hyper::Error::is_canceled);
        if unwritten || error.downcast_ref::<h2::Error>().is_some_and(is_unprocessed) {
            picked.lost();
            return true;
        }
        cause = error.source();
    }
    false
}

/// Whether the server guarantees that it has not processed the stream (RFC 9113, 6.8 and 8.7).
fn is_unprocessed(error: &h2::Error) -> bool {
    let graceful = error.is_go_away() && error.reason() == Some(h2::Reason::NO_ERROR);
    let refused = error.is_reset() && error.reason() == Some(h2::Reason::REFUSED_STREAM);
    error.is_remote() && (graceful || refused)
}

/// Defines methods of [`Client`] for unary calls.
///
/// `[pub] name(Request) -> Answer = "/path", Safe|Never;`
macro_rules! unary_calls {
    ($($(#[$doc:meta])* $vis:vis $name:ident($request:ty) -> $response:ty = $path:literal, $retry:ident;)*) => {
        impl crate::Client {
            $(
                $(#[$doc])*
                ///
                /// If the future is dropped, the request may still be applied.
                ///
                /// # Errors
                /// Any error of the call: see [`Error`](crate::Error).
                $vis async fn $name(&self, request: $request) -> Result<$response, crate::Error> {
                    self.call($path, crate::call::Retry::$retry, request).await
                }
            )*
        }
    };
}
pub(crate) use unary_calls;
