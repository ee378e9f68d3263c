//! The accept loop: one task per connection, until it is cancelled.
//!
//! Shutdown is graceful: connections finish their requests in flight, long-lived streams are ended by their
//! owners, and connections still open after a grace period are closed.

use super::{
    Account, Remote, Server, activity::Activity, connection::Connection, executor::Placements, http1_only,
    listener::Listener, refusals::RefusalReason,
};
use futures::{
    FutureExt,
    future::{BoxFuture, maybe_done},
};
use hyper::{Request, Response, body::Incoming};
use hyper_util::server::graceful::GracefulShutdown;
use oxetcd_admission::Memory;
use oxetcd_tls::{Accepted, Identity, ServerTls};
use std::{convert::Infallible, future::Future, pin::pin, sync::Arc, time::Duration};
use tokio::runtime::Handle;
use tokio_util::sync::CancellationToken;
use tonic::body::Body;

/// The future response to a request.
pub type ResponseFuture = BoxFuture<'static, Result<Response<Body>, Infallible>>;

/// Handles the requests of a listener.
pub trait Handler: Send + Sync + 'static {
    /// Handles one HTTP/1.1 or HTTP/2 request. Over TLS it has an `Arc<Identity>` among its extensions. It
    /// has an `account` if the listener has a [`Policy::memory`].
    fn handle(
        self: &Arc<Self>,
        request: Request<Incoming>,
        remote: Remote,
        account: Option<Account>,
    ) -> ResponseFuture;

    /// How the listener treats connections and requests. It is called once.
    fn policy(self: &Arc<Self>) -> Policy;
}

/// How a listener schedules the requests of its [`Handler`], and bounds their memory.
pub struct Policy {
    /// The name of the endpoint in the log: `client` or `peer`.
    pub audience: &'static str,
    /// The paths of HTTP/2 requests that only wait, and so need no task of their own.
    pub inline_paths: &'static [&'static str],
    /// The paths of HTTP/2 requests that must not queue behind others, and the runtime for them.
    pub urgent_paths: Option<(&'static [&'static str], Handle)>,
    /// Whether a new connection may use HTTP/2. Otherwise it gets one HTTP/1.1 request, and gRPC clients go
    /// elsewhere.
    pub accepts_http2: Box<dyn Fn() -> bool + Send + Sync>,
    /// The memory that the listener's connections are charged to.
    pub memory: Option<Arc<Memory>>,
}

impl Policy {
    /// Each request gets a task, and no memory is charged.
    pub fn unbudgeted(audience: &'static str) -> Self {
        Policy {
            audience,
            inline_paths: &[],
            urgent_paths: None,
            accepts_http2: Box::new(|| true),
            memory: None,
        }
    }
}

/// Limits for each connection of a listener.
#[derive(Clone, Copy, Debug)]
pub struct ConnectionLimits {
    /// The maximum of open streams on one HTTP/2 connection; zero means unlimited.
    pub max_concurrent_streams: u32,
    /// An idle connection is pinged after this time; zero is never.
    pub keepalive_interval: Duration,
    /// A ping unanswered for this time closes the connection; zero disables pings.
    pub keepalive_timeout: Duration,
}

/// How long a stopping listener waits for requests in flight.
const GRACE: Duration = Duration::from_secs(5);

/// How often a revocation list is checked for changes.
const REVOCATION_INTERVAL: Duration = Duration::from_secs(1);

/// Serves `listener` until `stop` is cancelled.
pub fn serve<H: Handler>(
    listener: Listener,
    handler: Arc<H>,
    limits: ConnectionLimits,
    stop: CancellationToken,
) -> BoxFuture<'static, ()> {
    // etcd ignores the interval unless there is a timeout.
    let interval =
        if limits.keepalive_timeout.is_zero() { Duration::ZERO } else { limits.keepalive_interval };
    let Policy { audience, inline_paths, urgent_paths, accepts_http2, memory } = handler.policy();
    let placements = Placements { inline: inline_paths, urgent: urgent_paths };
    let handle = move |request, remote, account| handler.handle(request, remote, account);
    let server = Server::with_handler(audience, Box::new(handle))
        .with_max_concurrent_streams(limits.max_concurrent_streams)
        .with_keepalive(interval, limits.keepalive_timeout)
        .with_memory(memory);
    serve_erased(listener, Arc::new(Server { placements, accepts_http2, ..server }), stop)
}

/// Without generics, and behind a box, the HTTP server is compiled once and in this crate.
#[inline(never)]
fn serve_erased(listener: Listener, server: Arc<Server>, stop: CancellationToken) -> BoxFuture<'static, ()> {
    Box::pin(accept(listener, server, stop))
}

async fn accept(listener: Listener, server: Arc<Server>, stop: CancellationToken) {
    let graceful = GracefulShutdown::new();
    let mut revocations = pin!(announce_revocations(listener.tls.clone()));
    loop {
        let connection = tokio::select! {
            connection = listener.accept() => connection,
            () = &mut revocations => continue,
            () = stop.cancelled() => break,
        };
        let remote = connection.remote();
        let server = server.clone();
        let shutdown = Some(graceful.watcher());
        let tls = listener.tls.clone();
        let allows_plaintext = listener.plain;
        let stop = stop.clone();
        let permit = connection.permit.as_ref();
        let log = server.log.clone();
        let activity = permit.map_or_else(|| Activity::new(false), |permit| permit.activity.clone());
        let evicted = permit.and_then(|permit| permit.evicted.clone());
        let serve = async move {
            if server.memory.is_some() {
                connection.limit_unsent();
            }
            let accepts_http2 = (server.accepts_http2)();
            let tls = tls.map(|tls| if accepts_http2 { tls } else { Arc::new(tls.without_alpn()) });
            let established = tokio::select! {
                established = establish(&server, connection, tls, allows_plaintext) => established,
                () = stop.cancelled() => return,
            };
            match established {
                Some(established) if !accepts_http2 => {
                    let (stream, identity) = established.into_parts();
                    stop.run_until_cancelled(http1_only::serve(server, stream, remote, identity).boxed())
                        .await;
                }
                Some(Established::Plain(connection)) => {
                    server.serve_tracked(connection, remote, None, shutdown, activity).await
                }
                Some(Established::Secure(accepted)) => {
                    let (stream, identity) = (Box::new(accepted.stream), Arc::new(accepted.identity));
                    server.serve_tracked(stream, remote, Some(identity), shutdown, activity).await;
                }
                None => {}
            }
        };
        let mut serve = serve.boxed();
        if let Some(evicted) = evicted {
            serve = Box::pin(async move {
                if evicted.run_until_cancelled(serve).await.is_none() {
                    log.record(
                        RefusalReason::OpenFiles,
                        remote,
                        "idle, and the limit on open files is reached",
                    );
                }
            });
        }
        tokio::spawn(serve);
    }
    drop(listener);
    let _ = tokio::time::timeout(GRACE, graceful.shutdown()).await;
}

/// Keeps open connections informed of the revocation list. It never returns.
async fn announce_revocations(tls: Option<Arc<ServerTls>>) {
    let Some(tls) = tls.filter(|tls| tls.has_revocation_list()) else { return std::future::pending().await };
    loop {
        tokio::time::sleep(REVOCATION_INTERVAL).await;
        tls.announce_revocations();
    }
}

/// A connection that is ready for HTTP.
enum Established {
    Plain(Connection),
    Secure(Box<Accepted<Connection>>),
}

impl Established {
    fn into_parts(self) -> (Box<dyn http1_only::Stream>, Option<Arc<Identity>>) {
        match self {
            Established::Plain(connection) => (Box::new(connection), None),
            Established::Secure(accepted) => (Box::new(accepted.stream), Some(Arc::new(accepted.identity))),
        }
    }
}

/// Does the TLS handshake where one is needed; `None` when it fails or the client disconnects.
async fn establish(
    server: &Server,
    connection: Connection,
    tls: Option<Arc<ServerTls>>,
    allows_plaintext: bool,
) -> Option<Established> {
    let Some(tls) = tls else { return Some(Established::Plain(connection)) };
    if allows_plaintext && !connection.begins_with_tls().await.ok()? {
        return Some(Established::Plain(connection));
    }
    let remote = connection.remote();
    let mut accepted = server.handshake(&tls, connection, remote).await?;
    accepted.stream.get_mut().0.revocation = accepted.revocation.take().map(maybe_done);
    Some(Established::Secure(Box::new(accepted)))
}

/// Boxes a response future for [`Handler::handle`].
pub fn boxed(response: impl Future<Output = Response<Body>> + Send + 'static) -> ResponseFuture {
    // An async block would hold a second copy of the future.
    Box::pin(response.map(Ok))
}
