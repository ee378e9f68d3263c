//! The accept loop: one task a connection, until told to stop.
//!
//! Shutdown is graceful: connections finish the requests they have begun, long-lived streams are ended by their owners,
//! and connections still open after a grace period are closed.

use super::{
    Identity,
    coalesce::OpenRequests,
    connection::{Connection, Remote},
    executor::Executor,
    half_close::HalfClose,
    handshake::shake_hands,
    listener::Listener,
};
use futures::{FutureExt, TryFutureExt, future::BoxFuture};
use hyper::{
    Request, Response,
    body::Incoming,
    header::{CONTENT_TYPE, DATE},
};
use hyper_util::{
    rt::{TokioIo, TokioTimer},
    server::{
        conn::auto,
        graceful::{GracefulShutdown, Watcher},
    },
};
use oxetcd_tls::{ServerTls, TlsStream};
use std::{
    convert::Infallible,
    future::Future,
    io,
    pin::Pin,
    sync::Arc,
    time::{Duration, SystemTime},
};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio_util::sync::CancellationToken;
use tonic::body::Body;

/// Answer to one request, some time later.
pub type Answer = Pin<Box<dyn Future<Output = Result<Response<Body>, Infallible>> + Send>>;

/// What answers requests.
pub trait Handler: Send + Sync + 'static {
    /// Answers one request, of either protocol, from `remote`.
    fn handle(self: &Arc<Self>, request: Request<Incoming>, remote: Remote) -> Answer;

    /// Whom it answers, as the log calls them: `client` or `peer`.
    fn audience(&self) -> &'static str {
        "client"
    }
}

/// Limits of the connections of one listener.
#[derive(Clone, Copy, Debug)]
pub struct ConnectionLimits {
    /// Streams at once on one HTTP/2 connection.
    pub max_concurrent_streams: u32,
    /// A quiet connection is pinged after this time; zero is never.
    pub keepalive_interval: Duration,
    /// A ping unanswered for this time ends the connection.
    pub keepalive_timeout: Duration,
}

/// How long a stopping listener waits for requests that have begun.
const GRACE: Duration = Duration::from_secs(5);
/// Credit that a client gets for one stream, and for a connection: large requests must not wait for round
/// trips.
const STREAM_WINDOW_BYTES: u32 = 2 << 20;
const CONNECTION_WINDOW_BYTES: u32 = 8 << 20;
/// Most bytes of a request's headers, as in Go: tokens can be long.
const HEADER_BYTES: u32 = 1 << 20;

/// Serves `listener` until `stop` is cancelled.
pub fn serve<H: Handler>(
    listener: Listener,
    handler: Arc<H>,
    limits: ConnectionLimits,
    stop: CancellationToken,
) -> BoxFuture<'static, ()> {
    let audience = handler.audience();
    serve_erased(
        listener,
        Arc::new(move |request, remote| handler.handle(request, remote)),
        audience,
        limits,
        stop,
    )
}

/// Any handler. Without generics, and behind a box, the HTTP server is compiled once and in this crate.
type Erased = Arc<dyn Fn(Request<Incoming>, Remote) -> Answer + Send + Sync>;

#[inline(never)]
fn serve_erased(
    listener: Listener,
    handler: Erased,
    audience: &'static str,
    limits: ConnectionLimits,
    stop: CancellationToken,
) -> BoxFuture<'static, ()> {
    Box::pin(accept(listener, handler, audience, limits, stop))
}

async fn accept(
    listener: Listener,
    handler: Erased,
    audience: &'static str,
    limits: ConnectionLimits,
    stop: CancellationToken,
) {
    let graceful = GracefulShutdown::new();
    loop {
        let accepted = tokio::select! {
            accepted = listener.accept() => accepted,
            () = stop.cancelled() => break,
        };
        let connection = match accepted {
            Ok(connection) => connection,
            Err(error) => {
                wait_out(&error).await;
                continue;
            }
        };
        let attendant = Attendant { limits, handler: handler.clone(), watcher: graceful.watcher() };
        let (tls, may_be_plain, stop) = (listener.tls.clone(), listener.plain, stop.clone());
        tokio::spawn(async move {
            let remote = connection.remote();
            let greeted = tokio::select! {
                greeted = greet(connection, tls, may_be_plain, audience) => greeted,
                () = stop.cancelled() => return,
            };
            match greeted {
                Some(Greeted::Plain(connection)) => attendant.serve(connection, remote, None).await,
                Some(Greeted::Secure(stream, identity)) => {
                    attendant.serve(stream, remote, Some(identity)).await;
                }
                None => {}
            }
        });
    }
    drop(listener);
    let _ = tokio::time::timeout(GRACE, graceful.shutdown()).await;
}

/// A connection whose first words were exchanged.
enum Greeted {
    Plain(Connection),
    Secure(Box<TlsStream<Connection>>, Arc<Identity>),
}

/// Does the TLS handshake where one is needed; `None` when there is no client to serve.
async fn greet(
    connection: Connection,
    tls: Option<Arc<ServerTls>>,
    may_be_plain: bool,
    audience: &str,
) -> Option<Greeted> {
    let Some(tls) = tls else { return Some(Greeted::Plain(connection)) };
    if may_be_plain && !connection.begins_with_tls().await.ok()? {
        return Some(Greeted::Plain(connection));
    }
    let remote = connection.remote();
    let (stream, identity) = shake_hands(&tls, connection, remote, audience).await?;
    Some(Greeted::Secure(Box::new(stream), identity))
}

/// Serves one connection.
struct Attendant {
    limits: ConnectionLimits,
    handler: Erased,
    watcher: Watcher,
}

impl Attendant {
    /// Answers requests until the connection ends. They are `identity`'s, if there is one.
    async fn serve<S>(self, stream: S, remote: Remote, identity: Option<Arc<Identity>>)
    where
        S: AsyncRead + AsyncWrite + Unpin + Send + 'static,
    {
        let (handler, open) = (self.handler, OpenRequests::default());
        let executor = Executor::default();
        let builder = builder(self.limits, executor.clone());
        let (counter, arrivals) = (open.clone(), executor.clone());
        let service = hyper::service::service_fn(move |mut request: Request<Incoming>| {
            if let Some(identity) = &identity {
                request.extensions_mut().insert(identity.clone());
            }
            arrivals.expect(request.uri().path());
            counter.count(handler(request, remote).map_ok(dated))
        });
        let connection =
            builder.serve_connection_with_upgrades(TokioIo::new(HalfClose::new(stream)), service);
        if let Err(error) = open.drive(executor.drive(self.watcher.watch(connection).boxed()).boxed()).await {
            tracing::debug!(error = %error, "connection ended");
        }
    }
}

/// Adds the `Date` header, except to gRPC responses: etcd's have none.
fn dated(mut response: Response<Body>) -> Response<Body> {
    let is_grpc = response.headers().get(CONTENT_TYPE).is_some_and(|kind| kind == "application/grpc");
    if !is_grpc && let Ok(date) = httpdate::fmt_http_date(SystemTime::now()).try_into() {
        response.headers_mut().entry(DATE).or_insert(date);
    }
    response
}

fn builder(limits: ConnectionLimits, executor: Executor) -> auto::Builder<Executor> {
    let mut builder = auto::Builder::new(executor);
    builder
        .http2()
        .timer(TokioTimer::new())
        .auto_date_header(false)
        .max_concurrent_streams(limits.max_concurrent_streams)
        .max_header_list_size(HEADER_BYTES)
        .initial_stream_window_size(STREAM_WINDOW_BYTES)
        .initial_connection_window_size(CONNECTION_WINDOW_BYTES)
        .keep_alive_interval(Some(limits.keepalive_interval).filter(|interval| !interval.is_zero()))
        .keep_alive_timeout(limits.keepalive_timeout)
        // Clients that give up reset their streams; thousands may do so at once, and rightly.
        .max_pending_accept_reset_streams(1024)
        .max_local_error_reset_streams(None);
    // Scripts that look for `Content-Type:` in so many letters find it. Between two requests a client may be silent for as long
    // as it likes.
    builder.http1().timer(TokioTimer::new()).title_case_headers(true).header_read_timeout(None);
    builder
}

/// Accepting fails when the process is out of file descriptors: let some be closed before trying again.
async fn wait_out(error: &io::Error) {
    tracing::warn!(error = %error, "accept failed");
    tokio::time::sleep(Duration::from_millis(50)).await;
}

/// Boxes an answer for the accept loop.
pub fn boxed(answer: impl Future<Output = Response<Body>> + Send + 'static) -> Answer {
    // An async block would hold a second copy of the future.
    Box::pin(answer.map(Ok))
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::io::{AsyncReadExt, AsyncWriteExt};

    #[tokio::test(start_paused = true)]
    async fn an_idle_http1_connection_stays_open() -> io::Result<()> {
        let (mut client, server) = tokio::io::duplex(4096);
        let limits = ConnectionLimits {
            max_concurrent_streams: 1,
            keepalive_interval: GRACE,
            keepalive_timeout: GRACE,
        };
        let service = hyper::service::service_fn(|_| async { io::Result::Ok(Response::new(String::new())) });
        tokio::spawn(
            builder(limits, Executor::default()).serve_connection(TokioIo::new(server), service).into_owned(),
        );
        for _ in 0..2 {
            client.write_all(b"GET / HTTP/1.1\r\nHost: localhost\r\n\r\n").await?;
            let mut answer = Vec::with_capacity(4096);
            client.read_buf(&mut answer).await?;
            assert!(answer.starts_with(b"HTTP/1.1 200"));
            tokio::time::sleep(Duration::from_secs(3600)).await;
        }
        Ok(())
    }
}
