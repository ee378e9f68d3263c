//! Listeners and their connections. One port speaks HTTP/1.1 and HTTP/2; the first bytes decide which.
//!
//! ```text
//! Listener ── TLS ── Filtered (frame filter and splitter, backpressure, error log, cork) ── HalfClose ── hyper ── Executor ── handler
//! ```

mod accept;
mod activity;
mod batch;
mod burst;
mod coalesce;
mod connection;
mod descriptors;
mod drained;
mod executor;
mod half_close;
mod headers;
mod http1_only;
mod inflated;
mod listener;
mod memory;
mod query;
mod refusals;
mod remote;
mod routing;
mod socket;
pub mod streaming;
pub mod tcp;
mod text;
pub mod timeout;
pub mod unary;

pub use crate::limits::DEFAULT_PING_TIMEOUT;
pub use crate::messages::message_too_large;
pub use accept::{ConnectionLimits, Handler, Policy, ResponseFuture, boxed, serve};
pub use burst::Burst;
pub use connection::Connection;
pub use descriptors::{
    FileLimitError, connection_permits, extra_engine_files, raise_limit, share_descriptors,
};
pub use drained::Drained;
pub use inflated::{inflated, inflated_unary, is_compressed};
pub use listener::BindError;
pub use listener::{Listener, bind_all};
pub use memory::{Account, BodyError, Charge, Exhausted, read_body};
pub use query::parameters;
pub use refusals::refusal_counts;
pub use remote::Remote;
pub use routing::{is_grpc, redirect, redirect_to_clean_path};
pub use text::Text;

use crate::limits::{self, server::*};
use activity::Activity;
use batch::Batch;
use coalesce::OpenRequests;
use executor::{Executor, Placements};
use futures::{FutureExt, TryFutureExt};
use half_close::{Acquiring, HalfClose};
use hyper::{Request, body::Incoming};
use hyper_util::{
    rt::{TokioIo, TokioTimer},
    server::{conn::auto, graceful::Watcher},
};
use memory::Outgoing;
use oxetcd_admission::Memory;
use oxetcd_tls::{Identity, Rejected, ServerTls};
use refusals::{RefusalLog, RefusalReason};
use socket::Filtered;
use std::{future::poll_fn, sync::Arc, task::Poll, time::Duration};
use tokio::io::{AsyncRead, AsyncWrite};

type HandlerFn = Box<dyn Fn(Request<Incoming>, Remote, Option<Account>) -> ResponseFuture + Send + Sync>;

/// The settings, handler and log that the connections of one listener share.
pub struct Server {
    handler: HandlerFn,
    log: Arc<RefusalLog>,
    /// `None` is not announced to clients, as in grpc-go. The largest number would be -1 to some of them.
    max_concurrent_streams: Option<u32>,
    ping_interval: Option<Duration>,
    ping_timeout: Duration,
    placements: Placements,
    memory: Option<Arc<Memory>>,
    /// See [`Policy::accepts_http2`].
    accepts_http2: Box<dyn Fn() -> bool + Send + Sync>,
}

impl Server {
    /// A server that neither limits streams nor pings. `audience` names the listener in the log: `client` or
    /// `peer`.
    ///
    /// Over TLS each request has an `Arc<Identity>` among its extensions.
    pub fn new(
        audience: &'static str,
        handler: impl Fn(Request<Incoming>, Remote) -> ResponseFuture + Send + Sync + 'static,
    ) -> Self {
        let handle = move |request, remote, account| handler(Account::attach(account, request), remote);
        Server::with_handler(audience, Box::new(handle))
    }

    fn with_handler(audience: &'static str, handler: HandlerFn) -> Self {
        Server {
            handler,
            log: Arc::new(RefusalLog::new(audience)),
            max_concurrent_streams: None,
            ping_interval: None,
            ping_timeout: Duration::ZERO,
            placements: Placements::default(),
            memory: None,
            accepts_http2: Box::new(|| true),
        }
    }

    /// Limits the open streams of each HTTP/2 connection; zero means unlimited.
    #[must_use]
    pub fn with_max_concurrent_streams(self, max: u32) -> Self {
        Server { max_concurrent_streams: (1..u32::MAX).contains(&max).then_some(max), ..self }
    }

    /// Pings an HTTP/2 client after `interval` without traffic, at most once a second, and closes the
    /// connection unless it answers within `timeout`. An interval of zero is never; a timeout of zero is
    /// 20 s.
    #[must_use]
    pub fn with_keepalive(self, interval: Duration, timeout: Duration) -> Self {
        let ping_interval = limits::ping_interval(interval, MIN_PING_INTERVAL);
        Server { ping_interval, ping_timeout: timeout, ..self }
    }

    /// Charges responses to `memory`, and gives each request an [`Account`].
    #[must_use]
    pub(crate) fn with_memory(self, memory: Option<Arc<Memory>>) -> Self {
        Server { memory, ..self }
    }

    /// Does the TLS handshake. A failure is logged and counted, and gives `None`.
    pub async fn handshake<S: AsyncRead + AsyncWrite + Unpin>(
        &self,
        tls: &ServerTls,
        stream: S,
        remote: Remote,
    ) -> Option<oxetcd_tls::Accepted<S>> {
        let timed_out = |_| {
            Err(Rejected {
                rejection: None,
                error: "i/o timeout".to_owned(),
                server_name: String::new(),
                is_eof: false,
            })
        };
        let outcome = tokio::time::timeout(TLS_HANDSHAKE_TIMEOUT, tls.accept(stream, remote.ip())).await;
        outcome.unwrap_or_else(timed_out).map_err(|rejected| self.log.record_handshake(remote, rejected)).ok()
    }

    /// Serves requests until the connection ends, or until `shutdown` has closed it gracefully.
    pub async fn serve<S: AsyncRead + AsyncWrite + Unpin + Send + 'static>(
        self: Arc<Self>,
        stream: S,
        remote: Remote,
        identity: Option<Identity>,
        shutdown: Option<Watcher>,
    ) {
        self.serve_tracked(stream, remote, identity.map(Arc::new), shutdown, Activity::new(false)).await;
    }

    async fn serve_tracked<S: AsyncRead + AsyncWrite + Unpin + Send + 'static>(
        self: Arc<Self>,
        stream: S,
        remote: Remote,
        identity: Option<Arc<Identity>>,
        shutdown: Option<Watcher>,
        activity: Activity,
    ) {
        let open = OpenRequests::default();
        let batch = Batch::default();
        let executor = Executor::new(batch.clone());
        let server = self.clone();
        let counter = open.clone();
        let arrivals = executor.clone();
        let account = self.memory.as_ref().map(|memory| Account::open(memory, remote));
        let evicted = account.clone();
        let stream = Filtered::new(stream, remote, self.log.clone(), batch.clone(), activity.clone());
        let acquiring = Acquiring::default();
        let owed_flush = stream.owed_flush();
        let stream = HalfClose::new(stream, acquiring.clone());
        let service = hyper::service::service_fn(move |mut request: Request<Incoming>| {
            if let Some(identity) = &identity {
                request.extensions_mut().insert(identity.clone());
            }
            let account = account.as_ref().map(Account::for_call);
            arrivals.expect(
                server.placements.of(&request),
                account.as_ref().map(|account| account.inner().clone()),
            );
            let in_progress = (request.version() < http::Version::HTTP_2).then(|| {
                acquiring.note(request.uri().path());
                activity.begin(http_body::Body::size_hint(request.body()).exact())
            });
            let names_codec = headers::names_codec(request.headers());
            let response = (server.handler)(request, remote, account.clone());
            counter.count(response.map_ok(move |mut response| {
                headers::complete_headers(response.headers_mut(), names_codec);
                let response = match in_progress {
                    Some(request) => request.until_sent(response),
                    None => response,
                };
                Outgoing::wrap(response, account)
            }))
        });
        let builder = self.builder(executor.clone());
        let connection = builder.serve_connection_with_upgrades(TokioIo::new(stream), service);
        let mut connection = match shutdown {
            Some(shutdown) => shutdown.watch(connection).boxed(),
            None => connection.boxed(),
        };
        let connection = poll_fn(|context| match &evicted {
            Some(account) if account.inner().poll_closed(context).is_ready() => Poll::Ready(Ok(())),
            _ => {
                let outcome = connection.poll_unpin(context);
                if let Some(account) = evicted.as_ref().filter(|_| batch.has_frames()) {
                    account.inner().note_input();
                }
                owed_flush.wake_if_owed(context);
                outcome
            }
        });
        let Err(error) = open.drive(batch.drive(executor.drive(connection.boxed()).boxed()).boxed()).await
        else {
            return;
        };
        match error.downcast_ref::<hyper::Error>() {
            Some(error) if error.is_parse() => self.log.record(RefusalReason::Http1Request, remote, error),
            Some(error) if error.is_timeout() => {
                self.log.record(
                    RefusalReason::KeepaliveTimeout,
                    remote,
                    "keepalive ping was not acknowledged",
                );
            }
            _ => tracing::debug!("remote-addr" = %remote, %error, "connection ended"),
        }
    }

    fn builder(&self, executor: Executor) -> auto::Builder<Executor> {
        let send_buffer_bytes = self.memory.as_ref().map_or(usize::MAX, |memory| memory.limit_bytes() / 1024);
        let mut builder = auto::Builder::new(executor);
        builder
            .http2()
            .timer(TokioTimer::new())
            .auto_date_header(false)
            .max_concurrent_streams(self.max_concurrent_streams)
            .max_frame_size(FRAME_BYTES as u32)
            .max_header_list_size(HEADER_LIST_BYTES)
            .max_send_buf_size(send_buffer_bytes.clamp(MIN_SEND_BUFFER_BYTES, SEND_BUFFER_BYTES))
            .initial_stream_window_size(STREAM_WINDOW_BYTES)
            .initial_connection_window_size(CONNECTION_WINDOW_BYTES)
            .keep_alive_interval(self.ping_interval)
            .keep_alive_timeout(limits::ping_timeout(self.ping_timeout))
            .max_pending_accept_reset_streams(PENDING_RESETS)
            // h2 counts over the connection's lifetime, harmless races included. `Filtered` bounds the queue
            // instead.
            .max_local_error_reset_streams(None);
        builder
            .http1()
            .timer(TokioTimer::new())
            .max_headers(HTTP1_HEADER_FIELDS)
            .max_buf_size(HTTP1_BUFFER_BYTES)
            // Scripts search for `Content-Type:` in this spelling.
            .title_case_headers(true)
            // hyper's timeout would also close idle connections, which etcd keeps. `Activity` enforces ours
            // instead.
            .header_read_timeout(None);
        builder
    }
}
