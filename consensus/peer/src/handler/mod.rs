//! The server side: handles peers' requests under `/raft`.
//!
//! A request is rejected unless its version and cluster id headers are compatible. The URLs that an unknown
//! sender advertises are tracked, so that this member can respond to it. A joining member needs that, because
//! it hears from its peers before it has read about them in the log.

mod body;

pub use body::PeerBody;

use crate::{
    ability,
    codec::{MESSAGE_LIMIT_BYTES, decode_message},
    error::PeerError,
    headers::{self, PEER_URLS, RAFT_TO, READS_V2, Rejection, SERVER_FROM, SERVER_VERSION},
    host::PeerObserver,
    snapshot::{self, ReceiveError, Received},
    status::Id,
    stream::Writer,
    stream_kind::Kind,
    table::Registry,
};
use bytes::Bytes;
use http::{HeaderMap, HeaderValue, Method, Request, Response, StatusCode, header};
use http_body::Body;
use http_body_util::{BodyExt, Limited};
use jiff::Timestamp;
use oxetcd_consensus::raftpb::Message;
use std::{
    fmt,
    path::PathBuf,
    sync::Arc,
    time::{Instant, SystemTime},
};

type Answer = Response<PeerBody>;

/// Handles one request.
pub(crate) async fn handle<B>(registry: &Arc<Registry>, request: Request<B>) -> Answer
where
    B: Body<Data = Bytes> + Send + Unpin,
    B::Error: fmt::Display + Into<Box<dyn std::error::Error + Send + Sync>>,
{
    let path = request.uri().path();
    if path == "/raft/probing" {
        return probing();
    }
    let method = match path {
        "/raft" | snapshot::PATH | snapshot::BLOCKS_PATH => Method::POST,
        _ if path.starts_with("/raft/stream/") => Method::GET,
        _ => return text(StatusCode::NOT_FOUND, "404 page not found"),
    };
    if request.method() != method {
        return not_allowed(&method);
    }
    // etcd reads the reason for a rejected stream only if the response has the server version.
    let version = (method == Method::GET).then(|| registry.common.server_version_value.clone());
    let mut answer = match check_headers(registry, &request) {
        Err(why) => text(StatusCode::PRECONDITION_FAILED, &why.to_string()),
        Ok(()) => match path {
            "/raft" => post(registry, request).await,
            snapshot::PATH | snapshot::BLOCKS_PATH => receive_snapshot(registry, request).await,
            _ => stream(registry, path, request.headers()),
        },
    };
    if let Some(version) = version {
        answer.headers_mut().insert(SERVER_VERSION, version);
        answer.headers_mut().insert(READS_V2, HeaderValue::from_static("true"));
        answer.headers_mut().insert(headers::READS_BLOCKS, HeaderValue::from_static("true"));
        if registry.common.host.declares_failover() {
            answer.headers_mut().insert(headers::FAILOVER, HeaderValue::from_static("true"));
        }
    }
    answer.headers_mut().insert(headers::CLUSTER_ID, registry.common.cluster_id_value.clone());
    answer
}

/// Checks the request's headers, and records the abilities that they declare.
fn check_headers<B>(registry: &Registry, request: &Request<B>) -> Result<(), Rejection> {
    let common = &registry.common;
    headers::check(request.headers(), common.server_version, common.cluster_id).inspect_err(|why| {
        let from = headers::text(request.headers(), &SERVER_FROM);
        // These are etcd's messages, which operators search for and alert on.
        let message = match why {
            Rejection::OtherCluster => "request cluster ID mismatch",
            _ => "failed version compatibility check",
        };
        tracing::warn!(from, path = request.uri().path(), "{message}");
    })?;
    let peer = sender(request.headers()).and_then(|id| registry.known(id));
    if let Some(peer) = &peer {
        peer.ability.learn(request.headers());
    }
    if ability::declared(request.headers()) != Some(false) || !common.host.has_v2() {
        return Ok(());
    }
    // The peer retries constantly; its status logs the failure once.
    match peer {
        Some(peer) => peer.failed("v2", &PeerError::CannotReadV2),
        None => tracing::debug!("rejected an unknown peer that cannot read v2 entries"),
    }
    // etcd logs this response text as a version mismatch.
    Err(Rejection::Incompatible)
}

/// Tracks the URLs that the sender advertises.
fn track_sender(registry: &Arc<Registry>, id: Option<u64>, headers: &HeaderMap) {
    let urls = headers::text(headers, &PEER_URLS);
    if let Some(id) = id.filter(|_| !urls.is_empty()) {
        registry.add_remote(id, &urls.split(',').map(str::to_owned).collect::<Vec<_>>());
    }
}

fn sender(headers: &HeaderMap) -> Option<u64> {
    headers::parse_id(headers::text(headers, &SERVER_FROM))
}

/// Opens a stream, which is the body of the response.
fn stream(registry: &Arc<Registry>, path: &str, headers: &HeaderMap) -> Answer {
    let found = Kind::ALL.into_iter().find_map(|kind| Some((kind, path.strip_prefix(kind.prefix())?)));
    let Some((kind, from)) = found else { return text(StatusCode::NOT_FOUND, "invalid path") };
    let Some(from) = headers::parse_id(from) else { return text(StatusCode::NOT_FOUND, "invalid from") };
    if registry.common.host.is_removed(from) {
        tracing::warn!(peer = %Id(from), "rejected a stream request from a removed member");
        return text(StatusCode::GONE, "removed member");
    }
    let is_addressee = headers::parse_id(headers::text(headers, &RAFT_TO)) == Some(registry.common.id);
    let Some(peer) = registry.peer(from) else {
        if is_addressee {
            registry.common.host.dialed_by_unknown(from);
        }
        track_sender(registry, Some(from), headers);
        tracing::debug!(peer = %Id(from), "rejected a stream request from an unknown peer");
        return text(StatusCode::NOT_FOUND, "error sender not found");
    };
    if !is_addressee {
        tracing::warn!(
            "local-member-id" = %Id(registry.common.id),
            "remote-peer-id-header" = headers::text(headers, &RAFT_TO),
            "remote-peer-id-from" = %Id(from),
            "ignored streaming request; ID mismatch"
        );
        return text(StatusCode::PRECONDITION_FAILED, "to field mismatch");
    }
    if !registry.common.host.admits(headers::parse_id(headers::text(headers, &headers::SESSION))) {
        tracing::debug!(peer = %Id(from), "rejected a stream request with an unknown session");
        return text(StatusCode::NOT_FOUND, "error sender not found");
    }
    peer.shows_up();
    Response::new(PeerBody::stream(Writer::attach(peer, kind)))
}

/// Receives one message.
async fn post<B>(registry: &Arc<Registry>, request: Request<B>) -> Answer
where
    B: Body<Data = Bytes> + Send + Unpin,
    B::Error: fmt::Display + Into<Box<dyn std::error::Error + Send + Sync>>,
{
    let from = sender(request.headers());
    track_sender(registry, from, request.headers());
    let failed = |why| {
        if let Some(peer) = from.and_then(|from| registry.peer(from)) {
            peer.observer.receive_failed();
        }
        text(StatusCode::BAD_REQUEST, why)
    };
    let body = match Limited::new(request.into_body(), MESSAGE_LIMIT_BYTES as usize).collect().await {
        Ok(body) => body.to_bytes(),
        Err(error) => {
            tracing::debug!(error = %error, "failed to read a posted raft message");
            return failed("error reading raft message");
        }
    };
    let length = body.len() as u64;
    let Ok(message) = decode_message(body) else { return failed("error unmarshalling raft message") };
    if let Some(peer) = registry.peer(message.from()) {
        peer.observer.received(length);
        peer.shows_up();
    }
    step(registry, message)
}

/// Passes a message on to raft.
fn step(registry: &Registry, message: Message) -> Answer {
    match check_envelope(registry, &message) {
        Err(why) => forbidden(why),
        Ok(()) => {
            registry.common.host.step(message);
            no_content()
        }
    }
}

fn check_envelope(registry: &Registry, message: &Message) -> Result<(), Rejection> {
    let from = message.from();
    let to = message.to();
    if registry.common.host.is_removed(from) {
        tracing::warn!(peer = %Id(from), "rejected a message from a removed member");
        return Err(Rejection::RemovedSender);
    }
    if to != registry.common.id {
        tracing::warn!(peer = %Id(from), to = %Id(to), "rejected a message addressed to another member");
        return Err(Rejection::OtherRecipient);
    }
    Ok(())
}

/// Receives a snapshot message and its database.
async fn receive_snapshot<B>(registry: &Arc<Registry>, request: Request<B>) -> Answer
where
    B: Body<Data = Bytes> + Send + Unpin,
    B::Error: fmt::Display,
{
    let from = sender(request.headers());
    track_sender(registry, from, request.headers());
    let observer = registry.observer(from);
    let receiving = Receiving { observer, begun: Instant::now(), is_complete: false };
    receiving.observer.snapshot_receiving();
    let received = snapshot::receive(request, |message| accept(registry, message)).await;
    let taken = match received {
        // Spawned, so that a complete snapshot is saved even if the sender disconnects.
        Ok(received) => {
            let taking = registry.runtime().spawn(take(registry.clone(), received, receiving));
            taking.await.unwrap_or(Err(ReceiveError::Stopping))
        }
        Err(error) => Err(error),
    };
    taken.unwrap_or_else(|error| {
        tracing::warn!(from = %Id(from.unwrap_or_default()), %error, "failed to receive a snapshot");
        text(error.status(), &error.to_string())
    })
}

/// Reports the end of a snapshot to the observer on drop, which covers cancellation.
struct Receiving {
    observer: Arc<dyn PeerObserver>,
    begun: Instant,
    is_complete: bool,
}

impl Drop for Receiving {
    fn drop(&mut self) {
        self.observer.snapshot_receive_ended(self.is_complete.then(|| self.begun.elapsed()));
    }
}

/// Saves a fully received snapshot, and then passes its message to raft. Raft discards the log when it gets
/// the message, so the database must be durable first.
async fn take(
    registry: Arc<Registry>,
    received: Received,
    mut receiving: Receiving,
) -> Result<Answer, ReceiveError> {
    let (message, wire_bytes) = (received.message.clone(), received.wire_bytes);
    let saved = received.save().await?;
    receiving.is_complete = true;
    let from = Id(message.from());
    let took = receiving.begun.elapsed();
    tracing::info!(from = %from, bytes = saved.bytes, ?took, "received a snapshot");
    receiving.observer.received(wire_bytes);
    receiving.observer.snapshot_written(saved.took, saved.sync);
    Ok(step(&registry, message))
}

/// Validates a snapshot message, and returns the path for its database.
fn accept(registry: &Registry, message: &Message) -> Result<PathBuf, ReceiveError> {
    check_envelope(registry, message)?;
    let metadata = message.snapshot.as_ref().and_then(|snapshot| snapshot.metadata.as_ref());
    let index = metadata.map(|metadata| metadata.index()).filter(|&index| index > 0);
    let index = index.ok_or(ReceiveError::NoSnapshot)?;
    tracing::info!(from = %Id(message.from()), index, "receiving a snapshot");
    Ok(registry.common.host.snapshot_path(index))
}

// Short responses, worded as etcd peers expect them.

/// A one-line plain-text response, meant for the peer's log.
fn text(status: StatusCode, text: &str) -> Answer {
    let mut answer = with_type(status, "text/plain; charset=utf-8", format!("{text}\n"));
    answer.headers_mut().insert(header::X_CONTENT_TYPE_OPTIONS, HeaderValue::from_static("nosniff"));
    answer
}

/// Rejects a message with 403.
fn forbidden(why: Rejection) -> Answer {
    with_type(StatusCode::FORBIDDEN, "application/json", format!("{{\"message\":\"{why}\"}}"))
}

fn no_content() -> Answer {
    let mut answer = Response::new(PeerBody::text(""));
    *answer.status_mut() = StatusCode::NO_CONTENT;
    answer
}

fn not_allowed(method: &Method) -> Answer {
    let mut answer = text(StatusCode::METHOD_NOT_ALLOWED, "Method Not Allowed");
    if let Ok(method) = HeaderValue::from_str(method.as_str()) {
        answer.headers_mut().insert(header::ALLOW, method);
    }
    answer
}

/// The response to a probe, with the local time.
fn probing() -> Answer {
    let now = Timestamp::try_from(SystemTime::now()).unwrap_or_default();
    let body = format!("{{\"OK\":true,\"Now\":\"{now:.9}\"}}\n");
    with_type(StatusCode::OK, "text/plain; charset=utf-8", body)
}

fn with_type(status: StatusCode, content_type: &'static str, body: String) -> Answer {
    let mut answer = Response::new(PeerBody::text(body));
    *answer.status_mut() = status;
    answer.headers_mut().insert(header::CONTENT_TYPE, HeaderValue::from_static(content_type));
    answer
}
