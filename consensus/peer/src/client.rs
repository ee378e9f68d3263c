//! The HTTP/1.1 client: connections, requests and their errors.
//!
//! It does not use hyper's connection pool, because it must close a socket in the middle of a write to a
//! frozen peer, and must report whether a failed request may have arrived.

use crate::{
    common::Common,
    error::PeerError,
    headers::{self, REMOVED_SENDER},
    peer::Peer,
    redial::Redial,
    url::PeerUrl,
};
use bytes::Bytes;
use http::{HeaderValue, Method, Request, Response, StatusCode, header};
use http_body_util::{BodyExt, Empty, Full, Limited, combinators::UnsyncBoxBody};
use hyper::{
    body::Incoming,
    client::conn::http1::{self, SendRequest},
};
use hyper_util::rt::TokioIo;
use oxetcd_dns::Proxies;
use std::{io, sync::Arc, time::Duration};
use tokio::task::AbortHandle;

/// A body to be sent.
pub(crate) type Outgoing = UnsyncBoxBody<Bytes, io::Error>;

/// Size limit of an error response's body.
const REASON_LIMIT_BYTES: usize = 4 << 10;
/// Timeout for reading an error response's body.
const REASON_TIMEOUT: Duration = Duration::from_secs(5);

pub(crate) fn empty() -> Outgoing {
    Empty::new().map_err(|never| match never {}).boxed_unsync()
}

pub(crate) fn full(bytes: Bytes) -> Outgoing {
    Full::new(bytes).map_err(|never| match never {}).boxed_unsync()
}

/// Builds a request with this member's identifying headers.
pub(crate) fn request(
    common: &Common,
    method: Method,
    path: &str,
    content_type: Option<&'static str>,
    body: Outgoing,
) -> Request<Outgoing> {
    let mut request = Request::new(body);
    *request.method_mut() = method;
    *request.uri_mut() = path.parse().unwrap_or_default();
    *request.headers_mut() = common.headers();
    if let Some(content_type) = content_type {
        request.headers_mut().insert(header::CONTENT_TYPE, HeaderValue::from_static(content_type));
    }
    request
}

/// A request that got no response.
#[derive(Debug)]
pub(crate) struct Unanswered {
    pub(crate) error: PeerError,
    /// Whether any of it may have been written, and so may have arrived.
    pub(crate) maybe_sent: bool,
}

impl From<Unanswered> for PeerError {
    fn from(unanswered: Unanswered) -> PeerError {
        unanswered.error
    }
}

/// One connection to a peer. Dropping it closes the socket, frees the body of a request, and ends that of a
/// response.
pub(crate) struct Connection {
    sender: SendRequest<Outgoing>,
    host: HeaderValue,
    pub(crate) url: PeerUrl,
    /// The forward proxies to prepare requests for; `None` with TLS, or if the connector uses no proxies.
    proxies: Option<&'static Proxies>,
    redial: Arc<Redial>,
    /// Whether a request on it was answered.
    answered: bool,
    /// The task that owns the socket and the request's body.
    task: AbortHandle,
}

impl Drop for Connection {
    fn drop(&mut self) {
        // hyper would first finish its write, which a frozen peer can block for good.
        self.task.abort();
    }
}

impl Connection {
    /// Connects when it is time to dial the peer again.
    pub(crate) async fn open(peer: &Peer) -> Result<Connection, PeerError> {
        peer.redial.turn().await;
        Connection::dial(peer).await
    }

    /// Connects, unless dials of the peer are backing off.
    pub(crate) async fn open_now(peer: &Peer) -> Result<Connection, PeerError> {
        peer.redial.try_turn().map_err(|_| PeerError::BackingOff)?;
        Connection::dial(peer).await
    }

    /// Connects to the peer's current URL, ignoring the backoff; on failure the next URL becomes current.
    pub(crate) async fn dial(peer: &Peer) -> Result<Connection, PeerError> {
        let Some(url) = peer.urls.pick() else {
            peer.redial.failed();
            return Err(PeerError::NoUrl);
        };
        let opened = tokio::time::timeout(peer.common.dial_timeout, dial(peer, url.clone())).await;
        let opened = opened.unwrap_or(Err(PeerError::Timeout));
        if opened.is_err() {
            peer.redial.failed();
            peer.urls.failed(&url);
        }
        opened
    }

    /// Sends a request and waits for the response headers.
    pub(crate) async fn send(
        &mut self,
        mut request: Request<Outgoing>,
    ) -> Result<Response<Incoming>, Unanswered> {
        request.headers_mut().insert(header::HOST, self.host.clone());
        if let Some((proxies, address)) = self.proxies.zip(self.url.address()) {
            let prepared = proxies.prepare(address, &mut request);
            prepared
                .map_err(|error| Unanswered { error: io::Error::other(error).into(), maybe_sent: false })?;
        }
        let answered = match self.sender.ready().await {
            Ok(()) => self.sender.try_send_request(request).await.map_err(|mut error| {
                // hyper returns the request if none of it was written.
                let maybe_sent = error.take_message().is_none();
                Unanswered { error: error.into_error().into(), maybe_sent }
            }),
            Err(error) => Err(Unanswered { error: error.into(), maybe_sent: false }),
        };
        match &answered {
            Ok(_) => {
                self.answered = true;
                self.redial.answered();
            }
            // A connection that worked before may have been closed as idle.
            Err(_) if self.answered => {}
            Err(_) => self.redial.failed(),
        }
        answered
    }

    /// Whether another request may be sent on it.
    pub(crate) fn is_open(&self) -> bool {
        !self.sender.is_closed()
    }
}

async fn dial(peer: &Peer, url: PeerUrl) -> Result<Connection, PeerError> {
    let socket = peer.common.connector.connect(&url).await?;
    let (sender, connection) = http1::handshake(TokioIo::new(socket)).await?;
    let task = tokio::spawn(async move {
        if let Err(error) = connection.await {
            tracing::trace!(error = %error, "a connection to a peer ended");
        }
    });
    let host = url.address().unwrap_or("localhost");
    let host = HeaderValue::from_str(host).unwrap_or(HeaderValue::from_static("localhost"));
    let proxies = peer.common.connector.proxies().filter(|_| !url.is_tls());
    let redial = peer.redial.clone();
    Ok(Connection { sender, host, url, proxies, redial, answered: false, task: task.abort_handle() })
}

/// Converts an unexpected response to an error.
pub(crate) async fn refusal(response: Response<Incoming>) -> PeerError {
    let status = response.status();
    let cluster = headers::text(response.headers(), &headers::CLUSTER_ID).to_owned();
    let text = read_text(response).await;
    match (status, text.trim_end()) {
        (StatusCode::GONE, _) => PeerError::Removed,
        (StatusCode::FORBIDDEN, text) if text.contains(REMOVED_SENDER) => PeerError::Removed,
        (StatusCode::PRECONDITION_FAILED, headers::INCOMPATIBLE) => PeerError::Incompatible,
        (StatusCode::PRECONDITION_FAILED, headers::OTHER_CLUSTER) => PeerError::OtherCluster(cluster),
        (StatusCode::NOT_FOUND, _) => PeerError::NotKnown,
        (_, text) => PeerError::Refused(status, text.to_owned()),
    }
}

async fn read_text(response: Response<Incoming>) -> String {
    let body = Limited::new(response.into_body(), REASON_LIMIT_BYTES).collect();
    match tokio::time::timeout(REASON_TIMEOUT, body).await {
        Ok(Ok(body)) => String::from_utf8_lossy(&body.to_bytes()).into_owned(),
        _ => String::new(),
    }
}
