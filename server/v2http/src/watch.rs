//! The response to a `wait`: headers at once, then events.

use crate::{DENIED, JSON, PREFIX, auth::Caller, body::build_charged, reply::put_headers};
use bytes::Bytes;
use futures::stream;
use http_body_util::StreamBody;
use hyper::{Response, body::Frame};
use oxetcd_api::etcdserverpb::Request;
use oxetcd_node::{Node, unix_nanos};
use oxetcd_transport::server::Account;
use oxetcd_v2::{Event, Sink, V2Error, WatchId};
use std::{io, sync::Arc};
use tokio::sync::mpsc;
use tokio_util::sync::CancellationToken;
use tonic::body::Body;

/// Queue capacity for a slow client, in events.
const BACKLOG: usize = 100;

struct Channel(mpsc::Sender<Arc<Event>>);

impl Sink for Channel {
    fn send(&self, event: Arc<Event>) -> bool {
        self.0.try_send(event).is_ok()
    }
}

/// An open watch. Dropping it unregisters it from the store.
struct Watching {
    member: Node,
    caller: Caller,
    key: String,
    recursive: bool,
    account: Option<Account>,
    id: Option<WatchId>,
    events: mpsc::Receiver<Arc<Event>>,
    /// Keeps a stream open that was answered from history, as etcd does, although no event follows.
    _open: Option<mpsc::Sender<Arc<Event>>>,
    closing: CancellationToken,
    stream: bool,
    done: bool,
}

impl Drop for Watching {
    fn drop(&mut self) {
        if let Some(id) = self.id {
            self.member.v2().unwatch(id);
        }
    }
}

impl Watching {
    /// The next event. Fails when the member stops: a clean end would look like an empty response.
    async fn next(&mut self) -> Option<io::Result<Bytes>> {
        if self.done {
            return None;
        }
        let closing = self.closing.clone();
        let next = closing.run_until_cancelled(self.receive()).await;
        self.done = !self.stream || next.is_none();
        next.unwrap_or_else(|| Some(Err(io::Error::other("the member is stopping"))))
    }

    /// Waits for an event, and encodes it. Waits for memory only while the budget is congested, because the
    /// watch's queue is short.
    async fn receive(&mut self) -> Option<io::Result<Bytes>> {
        let Some(event) = self.events.recv().await else {
            // After an empty response, clients poll again without knowing of the gap.
            return (!self.stream).then(|| Err(io::Error::other("the watch has missed changes")));
        };
        // The caller may have lost its access since the watch began.
        if !self.caller.may_use_key(&self.member, &self.key, self.recursive).await {
            return Some(Err(io::Error::other(DENIED)));
        }
        let encode = || std::future::ready(Ok(self.encode(&event)));
        let account = self.account.as_ref().filter(|account| account.is_congested());
        // The connection charges the frame, so the reservation only waits for room.
        let encoded = build_charged(account, encode, Bytes::len).await;
        Some(encoded.map(|(json, _)| json).map_err(io::Error::other))
    }

    fn encode(&self, event: &Event) -> Bytes {
        let mut event = event.without_prefix(PREFIX);
        if self.id.is_some() {
            event.limit_ttls(unix_nanos());
        }
        Bytes::from(event.to_json() + "\n")
    }
}

/// Begins a watch, which ends when `closing` is cancelled.
///
/// # Errors
/// If the requested index is no longer in the event history.
pub(super) fn watch(
    member: &Node,
    request: &Request,
    (caller, key): (Caller, String),
    account: Option<Account>,
    closing: &CancellationToken,
) -> Result<Response<Body>, V2Error> {
    let (sender, events) = mpsc::channel(BACKLOG);
    let stream = request.stream();
    let sink = Box::new(Channel(sender.clone()));
    let watch = member.v2().watch(request, sink)?;
    let open = (stream && watch.id.is_none()).then_some(sender);
    let watching = Watching {
        member: member.clone(),
        caller,
        key,
        recursive: request.recursive(),
        account: account.map(Account::detached),
        id: watch.id,
        events,
        _open: open,
        closing: closing.clone(),
        stream,
        done: false,
    };
    let body = stream::unfold(watching, |mut watching| async move {
        let next = watching.next().await?;
        Some((next.map(Frame::data), watching))
    });
    let mut response = Response::new(Body::new(StreamBody::new(body)));
    let progress = member.progress();
    let headers = [
        ("content-type", JSON.to_owned()),
        ("x-etcd-cluster-id", format!("{:x}", member.cluster_id())),
        ("x-etcd-index", watch.start_index.to_string()),
        ("x-raft-index", progress.committed.to_string()),
        ("x-raft-term", progress.term.to_string()),
        // Or nginx holds events back until its buffer is full.
        ("x-accel-buffering", "no".to_owned()),
    ];
    put_headers(&mut response, &headers);
    Ok(response)
}
