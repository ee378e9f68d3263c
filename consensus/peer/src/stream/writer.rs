//! The writing end: a body that is filled from a peer's outbox.
//!
//! It has no task of its own: the connection's task polls for the next chunk after writing the last, so
//! messages queued in between are written together.

use crate::{
    codec::{MsgAppEncoder, encode_message, link_heartbeat},
    common::LEAST_READ_TIMEOUT,
    error::PeerError,
    outbox::Link,
    peer::Peer,
    stream_kind::Kind,
};
use bytes::{Bytes, BytesMut};
use http_body::Frame;
use oxetcd_consensus::raftpb::{Message, MessageType};
use std::{
    future::Future,
    io,
    pin::Pin,
    sync::Arc,
    task::{Context, Poll, ready},
    time::Duration,
};
use tokio::time::{Instant, Sleep, sleep};

/// The keep-alive interval, well below the peer's read timeout.
const HEARTBEAT: Duration = Duration::from_millis(LEAST_READ_TIMEOUT.as_millis() as u64 / 3);

/// Maximum chunk size. The connection buffers about sixteen chunks, so small ones show progress on a slow
/// link too.
const CHUNK_BYTES: usize = 4 << 10;

/// Body of a stream.
pub(crate) struct Writer {
    peer: Arc<Peer>,
    kind: Kind,
    link: Link,
    appends: MsgAppEncoder,
    batch: Vec<Message>,
    buffer: BytesMut,
    heartbeat: Pin<Box<Sleep>>,
    last_write: Instant,
}

impl Writer {
    /// Attaches a new stream to the peer's outbox, which ends the previous stream of that kind.
    pub(crate) fn attach(peer: Arc<Peer>, kind: Kind) -> Writer {
        let link = peer.outbox(kind).attach();
        peer.status.succeeded();
        Writer {
            peer,
            kind,
            link,
            appends: MsgAppEncoder::default(),
            batch: Vec::new(),
            buffer: BytesMut::new(),
            heartbeat: Box::pin(sleep(HEARTBEAT)),
            last_write: Instant::now(),
        }
    }

    /// The next chunk; `None` when the stream has ended.
    pub(crate) fn poll_chunk(
        &mut self,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, io::Error>>> {
        if !self.buffer.is_empty() {
            let alive = self.peer.outbox(self.kind).record_progress(self.link);
            return Poll::Ready(alive.then(|| Ok(self.chunk())));
        }
        if let Poll::Ready(alive) = self.peer.outbox(self.kind).poll_take(self.link, cx, &mut self.batch) {
            if !alive {
                return Poll::Ready(None);
            }
            let mut batch = std::mem::take(&mut self.batch);
            for message in batch.drain(..) {
                self.encode(&message);
            }
            self.batch = batch;
            return Poll::Ready(Some(Ok(self.chunk())));
        }
        loop {
            ready!(self.heartbeat.as_mut().poll(cx));
            let quiet = self.last_write.elapsed();
            if quiet >= HEARTBEAT {
                self.encode(&link_heartbeat());
                return Poll::Ready(Some(Ok(self.chunk())));
            }
            self.heartbeat.as_mut().reset(self.last_write + HEARTBEAT);
        }
    }

    fn encode(&mut self, message: &Message) {
        match self.kind {
            Kind::MsgApp => {
                let before = self.buffer.len();
                self.appends.encode(message, &mut self.buffer);
                if message.r#type() == MessageType::MsgApp {
                    self.peer.observer.append_sent((self.buffer.len() - before) as u64);
                }
            }
            Kind::Message => encode_message(message, &mut self.buffer),
        }
    }

    fn chunk(&mut self) -> Frame<Bytes> {
        self.last_write = Instant::now();
        let chunk = self.buffer.split_to(self.buffer.len().min(CHUNK_BYTES)).freeze();
        self.peer.observer.sent(chunk.len() as u64);
        Frame::data(chunk)
    }
}

impl Drop for Writer {
    /// The connection was lost, or the stream was closed locally.
    fn drop(&mut self) {
        let Some(waiting) = self.peer.outbox(self.kind).detach(self.link) else {
            if !self.buffer.is_empty() {
                self.peer.lost();
            }
            return;
        };
        let error = io::Error::new(io::ErrorKind::ConnectionReset, "the connection was closed");
        self.peer.failed(self.kind.name(), &PeerError::Io(error));
        // The last write may have been lost, which would leave a gap before the next append. So on the append
        // stream, raft is told that the peer is unreachable even if no message was queued.
        if !waiting.is_empty() || self.kind == Kind::MsgApp {
            self.peer.undelivered(waiting);
        }
    }
}
