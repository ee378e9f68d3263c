//! Sends a snapshot and its database.
//!
//! The stream of chunks holds a read view of the host's database, which keeps the database from reusing free
//! space. So every wait during a transfer has a time limit, and everything that holds the chunks is dropped
//! when the transfer ends.

use super::{BLOCKS_PATH, LENGTH_HEADER, PATH, STALL_TIMEOUT, blocks};
use crate::{
    client::{self, Connection},
    codec::{SNAPSHOT_MESSAGE_LIMIT_BYTES, encode_message},
    error::PeerError,
    host::OutgoingSnapshot,
    peer::Peer,
    status::Id,
};
use bytes::{Bytes, BytesMut};
use futures::{StreamExt, TryStreamExt, future, stream};
use http::{Method, StatusCode};
use http_body::Frame;
use http_body_util::{BodyExt, StreamBody};
use oxetcd_consensus::raftpb::Message;
use prost::Message as _;
use std::{
    io,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    time::{Duration, Instant},
};
use tokio::time::sleep;

/// Interval between progress checks.
const CHECK_INTERVAL: Duration = Duration::from_millis(50);
/// The receiver's assumed minimum sync throughput.
const SYNC_BYTES_PER_SECOND: u64 = 20 << 20;
/// The pause after a failed transfer starts at the first value, and doubles up to the second.
const PAUSE_MIN: Duration = Duration::from_millis(100);
const PAUSE_MAX: Duration = Duration::from_secs(30);

/// Sends the database that belongs to `message`. Returns whether it arrived.
pub(crate) async fn send(peer: &Peer, message: Message) -> bool {
    let not_before = *peer.next_snapshot_at.lock();
    peer.stopped.run_until_cancelled(tokio::time::sleep_until(not_before.into())).await;
    let begun = Instant::now();
    let index =
        message.snapshot.as_ref().and_then(|snapshot| snapshot.metadata.as_ref()).map(|it| it.index());
    tracing::info!(peer = %Id(peer.id), index, "sending a snapshot");
    peer.observer.snapshot_sending();
    let sent = peer.stopped.run_until_cancelled(transfer(peer, message)).await;
    let sent =
        sent.unwrap_or_else(|| Err(io::Error::other("the peer was removed, or this member stops").into()));
    peer.observer.snapshot_send_ended(sent.is_ok().then(|| begun.elapsed()));
    match sent {
        Ok(bytes) => {
            tracing::info!(peer = %Id(peer.id), index, bytes, took = ?begun.elapsed(), "sent database snapshot");
            peer.observer.sent(bytes);
            peer.status.succeeded();
            peer.snapshots_lost.store(0, Ordering::Relaxed);
            true
        }
        Err(error) => {
            let urls = peer.describe_urls();
            tracing::warn!(peer = %Id(peer.id), urls, index, error = %error, "failed to send a snapshot");
            peer.failed("snapshot", &error);
            let earlier_failures = peer.snapshots_lost.fetch_add(1, Ordering::Relaxed);
            *peer.next_snapshot_at.lock() = Instant::now() + pause(earlier_failures);
            peer.lost();
            false
        }
    }
}

/// How long to wait after a failed transfer. Raft would ask for the next one at its next heartbeat, and a
/// follower that cannot take the database would draw it without end.
fn pause(earlier_failures: u32) -> Duration {
    (PAUSE_MIN * (1 << earlier_failures.min(10))).min(PAUSE_MAX)
}

async fn transfer(peer: &Peer, mut message: Message) -> Result<u64, PeerError> {
    // This wait has no time limit, so it comes before the database's read view is opened.
    peer.redial.turn().await;
    let opened = peer.common.host.open_snapshot(&message).await?;
    message.snapshot = Some(opened.snapshot.clone());
    let length = message.encoded_len() as u64;
    if length > SNAPSHOT_MESSAGE_LIMIT_BYTES {
        let text =
            format!("the membership and the v2 keys take {length} bytes, more than a snapshot can hold");
        return Err(io::Error::new(io::ErrorKind::InvalidData, text).into());
    }
    let moved = Arc::new(Moved::default());
    let mut connection = Connection::dial(peer).await?;
    let url = connection.url.clone();
    let length_bytes = opened.length_bytes;
    let in_blocks = peer.ability.reads_blocks();
    let path = if in_blocks { BLOCKS_PATH } else { PATH };
    let body = body(&message, opened, in_blocks, moved.clone());
    let content_type = Some("application/octet-stream");
    let mut request = client::request(&peer.common, Method::POST, path, content_type, body);
    request.headers_mut().insert(LENGTH_HEADER, length_bytes.into());
    let answered = tokio::select! {
        answered = connection.send(request) => answered.map_err(PeerError::from),
        () = stalled(&moved.database_bytes, length_bytes, response_timeout(peer, length_bytes)) => Err(PeerError::Timeout),
    };
    match answered {
        Ok(response) if response.status() == StatusCode::NO_CONTENT => {
            Ok(moved.wire_bytes.load(Ordering::Relaxed))
        }
        Ok(response) => Err(client::refusal(response).await),
        Err(error) => {
            peer.urls.failed(&url);
            Err(error)
        }
    }
}

/// How far a transfer has come.
#[derive(Default)]
struct Moved {
    database_bytes: AtomicU64,
    /// The bytes of the request's body, which are fewer if the database is compressed.
    wire_bytes: AtomicU64,
}

/// The request body: the message, and then the database.
fn body(message: &Message, opened: OutgoingSnapshot, in_blocks: bool, moved: Arc<Moved>) -> client::Outgoing {
    let count = |counter: &AtomicU64, chunk: &Bytes| {
        counter.fetch_add(chunk.len() as u64, Ordering::Relaxed);
    };
    let mut head = BytesMut::new();
    encode_message(message, &mut head);
    let (read, checked) = (moved.clone(), moved.clone());
    let database = opened.chunks.inspect_ok(move |chunk| count(&read.database_bytes, chunk));
    let database = if in_blocks { blocks::encode(database).boxed() } else { database.boxed() };
    // A database shorter than announced must not look complete.
    let end = stream::once(async move {
        let (total, expected) = (checked.database_bytes.load(Ordering::Relaxed), opened.length_bytes);
        (total != expected).then(|| {
            let text = format!("the snapshot has {total} bytes, not {expected}");
            Err(io::Error::new(io::ErrorKind::UnexpectedEof, text))
        })
    });
    let all = stream::iter([Ok(head.freeze())]).chain(database).chain(end.filter_map(future::ready));
    StreamBody::new(all.inspect_ok(move |chunk| count(&moved.wire_bytes, chunk)).map_ok(Frame::data))
        .boxed_unsync()
}

/// Returns when the transfer stalls, or `response_timeout` after the last byte.
async fn stalled(moved: &AtomicU64, total_bytes: u64, response_timeout: Duration) {
    let mut before = 0;
    let mut since = Instant::now();
    loop {
        let now = moved.load(Ordering::Relaxed);
        if now >= total_bytes {
            break;
        }
        if now != before {
            (before, since) = (now, Instant::now());
        } else if since.elapsed() >= STALL_TIMEOUT {
            return;
        }
        sleep(CHECK_INTERVAL).await;
    }
    sleep(response_timeout).await;
}

/// How long to wait for the response after the last byte. The receiver still has to read buffered data and
/// sync. A slow disk looks like a lost connection, so the timeout starts short and doubles with each
/// consecutive failure.
fn response_timeout(peer: &Peer, total_bytes: u64) -> Duration {
    let doublings = peer.snapshots_lost.load(Ordering::Relaxed).min(10);
    let shortest = peer.common.write_timeout * 2;
    (shortest * (1 << doublings)).min(STALL_TIMEOUT * 10).max(shortest)
        + Duration::from_secs(total_bytes / SYNC_BYTES_PER_SECOND)
}
