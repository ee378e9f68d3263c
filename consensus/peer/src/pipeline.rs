//! The pipeline: one POST request per message, while there is no stream yet.
//!
//! A few workers, each with a connection of its own, share one short queue. What does not fit is dropped: a
//! peer that cannot be reached must not gather messages of yesterday.
//!
//! A message is written once. If the connection breaks before the answer, it may have arrived, and a proposal that
//! arrives twice is a write that happens twice.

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
use tokio::sync::{Mutex, mpsc};

const WORKERS: usize = 4;
const WAITING: usize = 64;
/// From the request to its answer.
const TIMEOUT: Duration = Duration::from_secs(5);

/// The queue that the workers share.
pub(crate) fn queue() -> (mpsc::Sender<Message>, mpsc::Receiver<Message>) {
    mpsc::channel(WAITING)
}

/// What waits for the workers. When they end, it goes back.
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
        let (worker, waiting) = (peer.clone(), waiting.clone());
        peer.spawn(async move {
            let mut connection = None;
            loop {
                let next = waiting.lock().await.queue.recv().await;
                let Some(message) = next else { return };
                work(&worker, &mut connection, message).await;
            }
        });
    }
}

async fn work(peer: &Peer, connection: &mut Option<Connection>, message: Message) {
    let body = Bytes::from(message.encode_to_vec());
    let length = body.len() as u64;
    let mut left = false;
    let posted = tokio::time::timeout(TIMEOUT, post(peer, connection, body, &mut left)).await;
    match posted.unwrap_or(Err(PeerError::Timeout)) {
        Ok(()) => {
            peer.status.works();
            peer.observer.sent(length);
        }
        Err(error) => {
            *connection = None;
            if matches!(error, PeerError::Removed) {
                peer.common.host.this_member_was_removed();
            }
            peer.status.failed("post", &error);
            if left {
                peer.lost();
            } else {
                peer.undelivered([message]);
            }
        }
    }
}

/// Posts one message. `left` says afterwards whether any of it may have left this member.
async fn post(
    peer: &Peer,
    connection: &mut Option<Connection>,
    body: Bytes,
    left: &mut bool,
) -> Result<(), PeerError> {
    if let Some(mut used) = connection.take().filter(Connection::is_open) {
        let posted = post_on(peer, &mut used, body.clone(), left).await;
        // The peer may have closed it meanwhile, which is noticed only now: then nothing was written.
        if *left {
            if posted.is_ok() {
                *connection = Some(used);
            }
            return posted;
        }
    }
    let mut new = Connection::open_now(peer).await?;
    let posted = post_on(peer, &mut new, body, left).await;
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
    left: &mut bool,
) -> Result<(), PeerError> {
    let content_type = Some("application/protobuf");
    let request = client::request(&peer.common, Method::POST, "/raft", content_type, client::full(body));
    // Also when the wait for the answer is given up.
    *left = true;
    let response = connection.send(request).await.map_err(|unanswered| {
        *left = unanswered.left;
        unanswered.error
    })?;
    if response.status() == StatusCode::NO_CONTENT {
        return Ok(());
    }
    Err(client::refusal(response).await)
}
