//! Listeners, as in earlier releases.

use crate::MemberError;
pub use crate::{observe::transport::count_reloads, tls::Secure};
use futures::future::BoxFuture;
use hyper::{Request, Response, body::Incoming};
pub use oxetcd_tls::Identity;
use oxetcd_tls::ServerTls;
use oxetcd_transport::server as transport;
use std::{
    fmt, io,
    net::SocketAddr,
    sync::Arc,
    task::{Context, Poll},
    time::Duration,
};
use tokio::sync::Semaphore;
use tokio_util::sync::CancellationToken;
use tonic::body::Body;

pub type Answer = transport::ResponseFuture;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Remote {
    Tcp(SocketAddr),
    Unix,
}

impl From<Remote> for transport::Remote {
    fn from(remote: Remote) -> Self {
        match remote {
            Remote::Tcp(address) => Self::Tcp(address),
            Remote::Unix => Self::Unix,
        }
    }
}

impl From<transport::Remote> for Remote {
    fn from(remote: transport::Remote) -> Self {
        match remote {
            transport::Remote::Tcp(address) => Self::Tcp(address),
            transport::Remote::Unix => Self::Unix,
        }
    }
}

impl fmt::Display for Remote {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        transport::Remote::from(*self).fmt(f)
    }
}

pub trait Handler: Send + Sync + 'static {
    fn handle(self: &Arc<Self>, request: Request<Incoming>, remote: Remote) -> Answer;

    fn audience(&self) -> &'static str {
        "client"
    }
}

struct Adapter<H>(Arc<H>);

impl<H: Handler> transport::Handler for Adapter<H> {
    fn handle(self: &Arc<Self>, request: Request<Incoming>, remote: transport::Remote) -> Answer {
        self.0.handle(request, remote.into())
    }

    fn audience(&self) -> &'static str {
        self.0.audience()
    }
}

#[derive(Clone, Copy, Debug)]
pub struct ConnectionLimits {
    pub max_concurrent_streams: u32,
    pub keepalive_interval: Duration,
    pub keepalive_timeout: Duration,
}

pub struct Listener {
    inner: transport::Listener,
    pub plain: bool,
    pub tls: Option<Arc<ServerTls>>,
    pub room: Option<Arc<Semaphore>>,
}

impl Listener {
    pub fn tcp_address(&self) -> Option<SocketAddr> {
        self.inner.tcp_address()
    }

    pub fn address(&self) -> String {
        self.inner.address()
    }
}

pub async fn bind_all<'a>(
    urls: impl IntoIterator<Item = &'a str>,
    options: oxetcd_config::SocketOptions,
    tls: Option<&Arc<ServerTls>>,
) -> io::Result<Vec<Listener>> {
    let wrap = |inner: transport::Listener| Listener {
        plain: inner.plain,
        tls: inner.tls.clone(),
        room: None,
        inner,
    };
    Ok(transport::bind_all(urls, options.reuse_port, tls).await?.into_iter().map(wrap).collect())
}

pub fn serve<H: Handler>(
    listener: Listener,
    handler: Arc<H>,
    limits: ConnectionLimits,
    stop: CancellationToken,
) -> BoxFuture<'static, ()> {
    let Listener { mut inner, plain, tls, room } = listener;
    (inner.plain, inner.tls, inner.permits) = (plain, tls, room);
    let ConnectionLimits { max_concurrent_streams, keepalive_interval, keepalive_timeout } = limits;
    let limits =
        transport::ConnectionLimits { max_concurrent_streams, keepalive_interval, keepalive_timeout };
    transport::serve(inner, Arc::new(Adapter(handler)), limits, stop)
}

pub fn boxed(answer: impl Future<Output = Response<Body>> + Send + 'static) -> Answer {
    transport::boxed(answer)
}

pub fn raise_limit() {
    transport::raise_limit();
}

pub fn room_for_connections() -> Result<Arc<Semaphore>, MemberError> {
    transport::connection_permits().map_err(|error| MemberError::Config(error.to_string()))
}

#[derive(Default)]
pub struct Burst(transport::Burst);

impl Burst {
    pub fn add(&mut self, bytes: usize) {
        self.0.add(bytes);
    }

    pub fn poll_yield(&mut self, context: &mut Context<'_>) -> Poll<()> {
        self.0.poll_yield(context)
    }
}

pub mod timeout {
    use http::HeaderMap;
    use oxetcd_transport::server::timeout;
    use std::time::Duration;
    use tokio::time::Instant;
    use tonic::Status;

    pub fn timeout(headers: &HeaderMap) -> Result<Option<Duration>, String> {
        timeout::timeout(headers).map_err(|error| error.value().to_owned())
    }

    pub fn deadline(headers: &HeaderMap) -> Result<Option<Instant>, Status> {
        timeout::deadline(headers)
    }

    pub fn late() -> Status {
        timeout::deadline_exceeded()
    }

    pub fn within<T>(
        deadline: Option<Instant>,
        answer: impl Future<Output = Result<T, Status>>,
    ) -> impl Future<Output = Result<T, Status>> {
        timeout::within(deadline, answer)
    }

    pub fn end<F>(
        told: Option<F>,
        deadline: Option<Instant>,
    ) -> Option<impl Future<Output = Status> + Send + use<F>>
    where
        F: Future<Output = Status> + Send,
    {
        timeout::end(told, deadline)
    }
}

pub mod unary {
    use bytes::{Bytes, BytesMut};
    use oxetcd_transport::server::unary;
    use prost::Message;
    use std::collections::VecDeque;
    use tokio::sync::mpsc;
    use tonic::{Status, body::Body};

    pub const PREFIX_BYTES: usize = unary::PREFIX_BYTES;

    pub fn decode<T: Message + Default>(message: Bytes) -> Result<T, Status> {
        unary::decode(message)
    }

    pub async fn read<B>(body: B, limit_bytes: usize) -> Result<Bytes, Status>
    where
        B: hyper::body::Body<Data = Bytes, Error: std::fmt::Display> + Unpin,
    {
        unary::read(body, limit_bytes).await
    }

    pub fn begin(length: usize, room: usize) -> BytesMut {
        unary::begin(length, room)
    }

    pub struct Reply {
        pub first: Bytes,
        pub rest: VecDeque<Bytes>,
        pub later: Option<mpsc::Receiver<Result<Vec<Bytes>, Status>>>,
    }

    impl Reply {
        pub fn of<T: Message>(message: &T) -> Self {
            let unary::Reply { first, rest, later } = unary::Reply::of(message);
            Reply { first, rest, later }
        }

        pub fn message_bytes(&self) -> usize {
            unary::Reply { first: self.first.clone(), rest: VecDeque::new(), later: None }.message_bytes()
        }

        pub fn into_response(self) -> http::Response<Body> {
            unary::Reply { first: self.first, rest: self.rest, later: self.later }.into_response()
        }
    }
}
