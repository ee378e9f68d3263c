//! The pipeline: one POST request per message, while there is no stream yet.
//!
//! A few workers, each with its own connection, share one short queue. Overflow is dropped, so that stale
//! messages do not pile up for an unreachable peer.
//!
//! A message is never resent. If the connection breaks before the response, it may have arrived, and a
//! duplicated proposal would be a duplicated write.

use crate::{
    client::{self, Connection},
    error::PeerError,
    peer::Peer,
};
use bytes::Bytes;
use http::{Method, StatusCode};
use oxetcd_consensus::raftpb::Message;
use prost::Message as _;
use std::{sync::Arc, time::Duration};
use tokio::{
    sync::{Mutex, mpsc},
    time::{Instant, sleep},
};

const WORKERS: usize = 4;
const QUEUE_CAPACITY: usize = 64;
/// The slowest link that a large message is given time for.
const MIN_BYTES_PER_SECOND: u64 = 8 << 10;

/// The queue that the workers share.
pub(crate) fn queue() -> (mpsc::Sender<Message>, mpsc::Receiver<Message>) {
    mpsc::channel(QUEUE_CAPACITY)
}

/// The workers' queue. On drop, its messages are reported as undelivered.
struct Waiting {
    peer: Arc<Peer>,
    queue: mpsc::Receiver<Message>,
}

impl Drop for Waiting {
    fn drop(&mut self) {
        self.queue.close();
        while let Ok(message) = self.queue.try_recv() {
            self.peer.undelivered([message]);
        }
    }
}

/// Starts the workers of a peer.
pub(crate) fn start(peer: &Arc<Peer>, queue: mpsc::Receiver<Message>) {
    let waiting = Arc::new(Mutex::new(Waiting { peer: peer.clone(), queue }));
    for _ in 0..WORKERS {
        let worker = peer.clone();
        let waiting = waiting.clone();
        peer.spawn("peer-pipeline", move || run_worker(worker.clone(), waiting.clone()));
    }
}

async fn run_worker(peer: Arc<Peer>, waiting: Arc<Mutex<Waiting>>) {
    let mut connection = None;
    loop {
        let next = waiting.lock().await.queue.recv().await;
        let Some(message) = next else { return };
        work(&peer, &mut connection, message).await;
    }
}

async fn work(peer: &Peer, connection: &mut Option<Connection>, message: Message) {
    let body = Bytes::from(message.encode_to_vec());
    let length = body.len() as u64;
    let mut maybe_sent = false;
    let posted = tokio::select! {
        biased;
        posted = post(peer, connection, body, &mut maybe_sent) => posted,
        () = stalled(peer, length) => Err(PeerError::Timeout),
    };
    match posted {
        Ok(()) => {
            peer.status.succeeded();
            peer.observer.sent(length);
        }
        Err(error) => {
            *connection = None;
            if matches!(error, PeerError::Removed) {
                peer.common.host.this_member_was_removed();
            }
            peer.failed("post", &error);
            if maybe_sent {
                peer.lost();
            } else {
                peer.undelivered([message]);
            }
        }
    }
}

/// Completes when a POST request of `length` bytes should be given up.
///
/// The kernel and proxies accept megabytes at once, so the socket does not show the request's progress. But
/// open streams from the peer show that the link works. While there is one, a large message gets the time
/// that it would need on a slow link.
async fn stalled(peer: &Peer, length: u64) {
    let deadline = Instant::now() + Duration::from_secs(length / MIN_BYTES_PER_SECOND);
    sleep(peer.common.write_timeout).await;
    while peer.status.is_read() && Instant::now() < deadline {
        sleep(peer.common.write_timeout).await;
    }
}

/// Posts one message. Sets `maybe_sent` if any of it may have been written.
async fn post(
    peer: &Peer,
    connection: &mut Option<Connection>,
    body: Bytes,
    maybe_sent: &mut bool,
) -> Result<(), PeerError> {
    if let Some(mut used) = connection.take().filter(Connection::is_open) {
        let posted = post_on(peer, &mut used, body.clone(), maybe_sent).await;
        // If the peer had already closed the connection, nothing was written: retry on a new one.
        if *maybe_sent {
            if posted.is_ok() {
                *connection = Some(used);
            }
            return posted;
        }
    }
    let mut new = Connection::open_now(peer).await?;
    let posted = post_on(peer, &mut new, body, maybe_sent).await;
    match posted {
        Ok(()) => *connection = Some(new),
        Err(_) => peer.urls.failed(&new.url),
    }
    posted
}

async fn post_on(
    peer: &Peer,
    connection: &mut Connection,
    body: Bytes,
    maybe_sent: &mut bool,
) -> Result<(), PeerError> {
    let content_type = Some("application/protobuf");
    let request = client::request(&peer.common, Method::POST, "/raft", content_type, client::full(body));
    // The flag is set before sending, because a timeout can cancel this future at any point.
    *maybe_sent = true;
    let response = connection.send(request).await.map_err(|unanswered| {
        *maybe_sent = unanswered.maybe_sent;
        unanswered.error
    })?;
    if response.status() == StatusCode::NO_CONTENT {
        return Ok(());
    }
    Err(client::refusal(response).await)
}
