//! The handle for watches: one bidirectional stream, many watchers.
//!
//! The hub matches events to watchers. Here a stream's requests become calls of the hub, and the replies that the hub
//! queues become frames. Events were encoded once, when they were applied.

mod meter;
mod permissions;
mod previous;
mod receiver;

use crate::{Error, authz::Context, shared::Shared};
use bytes::Bytes;
use futures::{Stream, StreamExt, TryStreamExt};
use meter::{Kind, WatchMeter};
use oxetcd_api::etcdserverpb::{WatchRequest, WatchResponse};
use oxetcd_watch::{Frame, Frames, Header, QueueLimit, ReplyQueue, WatchReply};
use permissions::Permissions;
use previous::Lookups;
use prost::Message;
use receiver::Receiver;
use std::{
    collections::VecDeque,
    pin::Pin,
    sync::{Arc, Weak},
    task::{self, Poll, ready},
};
use tokio::sync::Notify;
use tokio_util::sync::{CancellationToken, DropGuard};

/// The most replies taken from the queue at once.
const BATCH: usize = 64;

/// Watches keys. Each watcher needs read permission on its range, and is cancelled when its user loses that.
#[derive(Clone, Copy)]
pub struct Watches<'a>(pub(super) &'a Arc<Shared>);

/// The state shared by both halves of a stream.
struct Session {
    queue: Arc<ReplyQueue>,
    stream: oxetcd_watch::Stream,
    permissions: Permissions,
    /// Notified when replies were taken from the queue.
    taken: Notify,
    closing: CancellationToken,
}

impl Watches<'_> {
    /// Whether the events that streams hold exceed their part of the memory budget.
    pub fn is_overdrawn(self) -> bool {
        self.0.hub.get().and_then(Weak::upgrade).is_some_and(|hub| hub.is_overdrawn())
    }

    /// Opens a stream that serves `requests`. Their end leaves the watchers running; an error in them ends the stream.
    /// When `closing` is cancelled, the stream ends with [`Error::Stopped`].
    pub fn open<E: 'static>(
        self,
        context: Context,
        requests: impl Stream<Item = Result<WatchRequest, E>> + Send + 'static,
        closing: CancellationToken,
    ) -> Result<WatchStream, Error> {
        let hub = self.0.hub.get().and_then(Weak::upgrade).ok_or(Error::Stopped)?;
        let queue = Arc::new(ReplyQueue::new(QueueLimit::default()));
        let (stream, permissions) = (hub.open(queue.clone()), Permissions::new(self.0.clone()));
        let session = Arc::new(Session { queue, stream, permissions, taken: Notify::new(), closing });
        let done = CancellationToken::new();
        let lookups = Lookups::new(self.0.clone(), context.client);
        let receiver = Receiver::new(self.0.clone(), context, session.clone(), done.clone());
        tokio::spawn(receiver.run(requests.map_err(drop).boxed()));
        let (cluster_id, member_id) = (self.0.cluster_id, self.0.member_id);
        Ok(WatchStream {
            session,
            header: Header { cluster_id, member_id, raft_term: self.0.progress().term },
            limit_bytes: self.0.limits().max_message_bytes(),
            replies: VecDeque::new(),
            lookups,
            frames: None,
            ended: false,
            meter: WatchMeter::new(self.0.metrics()),
            _done: done.drop_guard(),
        })
    }
}

/// The responses of a watch stream, each an encoded [`WatchResponse`]. Dropping it cancels its watchers.
pub struct WatchStream {
    session: Arc<Session>,
    header: Header,
    limit_bytes: usize,
    /// Taken from the queue, and permitted.
    replies: VecDeque<WatchReply>,
    lookups: Lookups,
    /// The remaining messages of the reply that is being sent.
    frames: Option<Frames>,
    ended: bool,
    meter: WatchMeter,
    _done: DropGuard,
}

impl Stream for WatchStream {
    type Item = Result<Frame, Error>;

    fn poll_next(mut self: Pin<&mut Self>, context: &mut task::Context<'_>) -> Poll<Option<Self::Item>> {
        let this = &mut *self;
        this.meter.polled();
        loop {
            if let Some(frame) = this.frames.as_mut().and_then(Iterator::next) {
                #[cfg(feature = "failpoints")]
                if frame.event_count() > 0 && oxetcd_failpoints::is_set("beforeSendWatchResponse") {
                    #[expect(
                        clippy::disallowed_methods,
                        reason = "a member has a multi-threaded runtime of its own"
                    )]
                    tokio::task::block_in_place(|| oxetcd_failpoints::hit("beforeSendWatchResponse"));
                }
                this.meter.begin(Kind::of(&frame));
                return Poll::Ready(Some(Ok(frame)));
            }
            if !this.replies.is_empty() {
                ready!(this.lookups.poll_first(context, &this.replies, this.session.stream.history()))?;
                let reply = this.replies.pop_front();
                this.frames = reply.map(|reply| reply.into_frames(this.header, this.limit_bytes));
                continue;
            }
            let mut batch = Vec::new();
            let taken = this.session.queue.poll_take(context, BATCH, &mut batch);
            this.session.stream.drained();
            match taken {
                Poll::Pending => return Poll::Pending,
                Poll::Ready(0) if this.session.closing.is_cancelled() && !this.ended => {
                    this.ended = true;
                    return Poll::Ready(Some(Err(Error::Stopped)));
                }
                Poll::Ready(0) => return Poll::Ready(None),
                Poll::Ready(_) => this.admit(batch),
            }
        }
    }
}

impl WatchStream {
    /// The same responses, decoded.
    pub fn decoded(self) -> impl Stream<Item = Result<WatchResponse, Error>> + Send {
        self.map(|frame| {
            let frame = frame?;
            let mut encoded = Vec::with_capacity(frame.encoded_len());
            frame.encode(&mut encoded);
            WatchResponse::decode(Bytes::from(encoded))
                .map_err(|error| oxetcd_mvcc::Error::Corrupt(error.to_string()).into())
        })
    }

    /// Keeps the replies that the client may still see.
    fn admit(&mut self, mut batch: Vec<WatchReply>) {
        let Session { stream, taken, permissions, .. } = &*self.session;
        taken.notify_one();
        permissions.recheck(stream);
        batch.retain(|reply| {
            let allowed = permissions.allows(reply);
            if !allowed {
                self.meter.dropped(reply.event_count());
            }
            allowed
        });
        self.replies = batch.into();
        self.lookups.begin_batch();
    }
}

impl Drop for WatchStream {
    fn drop(&mut self) {
        self.session.queue.close();
        let mut unsent = Vec::from(std::mem::take(&mut self.replies));
        self.session.queue.take(usize::MAX, &mut unsent);
        let queued: usize = unsent.iter().map(WatchReply::event_count).sum();
        let begun: usize = self.frames.take().into_iter().flatten().map(|frame| frame.event_count()).sum();
        self.meter.dropped(queued + begun);
    }
}
