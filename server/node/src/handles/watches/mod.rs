//! The handle for watches: one bidirectional stream, many watchers.
//!
//! The hub matches events to watchers. Here a stream's requests become calls of the hub, and the replies that
//! the hub queues become frames. Events were encoded once, when they were applied.
//!
//! A stream has two halves. The [`RequestLoop`] is a task that serves the client's requests. The
//! [`WatchStream`] runs only when the connection has room: it takes a batch of replies from the queue, checks
//! the [permissions] again, adds the [previous] values, and yields one message after another.

mod later;
mod permissions;
mod previous;
mod redirector;
mod request_loop;

pub use later::LaterEvents;

use crate::{
    Error, ErrorKind,
    authz::{Authorizer, Context},
    handles::ReadPath,
    health::Health,
    sharing::{CountedStream, Sharing},
};
use bytes::Bytes;
use futures::{Stream, StreamExt, TryStreamExt};
use later::Message;
use oxetcd_api::etcdserverpb::{ResponseHeader, WatchCreateRequest, WatchRequest, WatchResponse};
use oxetcd_metrics::Metrics;
use oxetcd_watch::{Frame, Frames, Header, Hub, QueueLimit, ReplyBody, ReplyQueue, WatchReply};
use permissions::Permissions;
use previous::{Lookups, PendingLookup};
use prometheus::{Histogram, IntCounter, local::LocalHistogram};
use prost::Message as _;
use redirector::Redirector;
use request_loop::RequestLoop;
use std::{
    collections::VecDeque,
    pin::Pin,
    sync::{
        Arc, Weak,
        atomic::{AtomicBool, Ordering},
    },
    task::{self, Poll, ready},
    time::{Duration, Instant},
};
use tokio::sync::Notify;
use tokio_util::sync::{CancellationToken, DropGuard};

/// The most replies taken from the queue at once, and so the most whose previous values are read together.
const BATCH: usize = 256;

/// Watches keys. Each watcher needs read permission on its range, and is cancelled when its user loses that.
#[derive(Clone, Copy)]
pub struct Watches<'a> {
    pub(crate) authorizer: &'a Arc<Authorizer>,
    pub(crate) health: &'a Arc<Health>,
    pub(crate) hub: &'a Weak<Hub>,
    pub(crate) reads: &'a Arc<ReadPath>,
    pub(crate) sharing: &'a Arc<Sharing>,
}

/// The options of a stream that depend on its protocol.
#[derive(Default)]
pub struct WatchStreamOptions {
    /// Whether a member without a leader would refuse the stream.
    pub requires_leader: bool,
    /// Called with each request to create a watcher, and with its result.
    pub on_create: Option<OnCreate>,
}

/// See [`WatchStreamOptions::on_create`].
pub type OnCreate = Box<dyn Fn(&WatchCreateRequest, Result<(), ErrorKind>) + Send + Sync>;

/// The state shared by both halves of a stream.
struct Session {
    queue: Arc<ReplyQueue>,
    stream: Arc<CountedStream>,
    permissions: Permissions,
    /// Notified when replies were taken from the queue.
    taken: Notify,
    closing: CancellationToken,
    /// Set before the queue is closed, if the client is to resume at another member.
    is_redirected: AtomicBool,
    /// Set before the queue is closed, if the task that serves the requests has panicked.
    has_panicked: AtomicBool,
}

impl Watches<'_> {
    /// Whether the events that streams hold exceed their part of the memory budget.
    pub fn is_overdrawn(self) -> bool {
        self.hub.upgrade().is_some_and(|hub| hub.is_overdrawn())
    }

    /// Opens a stream that serves `requests`. When `requests` ends, the watchers keep running; when it yields
    /// an error, the stream ends. When `closing` is cancelled, the stream ends with [`Error::Stopped`].
    pub fn open<E: 'static>(
        self,
        context: Context,
        requests: impl Stream<Item = Result<WatchRequest, E>> + Send + 'static,
        closing: CancellationToken,
        options: WatchStreamOptions,
    ) -> Result<WatchStream, Error> {
        let hub = self.hub.upgrade().ok_or(Error::Stopped)?;
        let queue = Arc::new(ReplyQueue::new(QueueLimit::default()));
        let stream = self.sharing.count_stream(hub.open(queue.clone()), context.usage.clone());
        let permissions = Permissions::new(self.authorizer.clone());
        let session = Arc::new(Session {
            queue,
            stream,
            permissions,
            taken: Notify::new(),
            closing,
            is_redirected: AtomicBool::new(false),
            has_panicked: AtomicBool::new(false),
        });
        let done = CancellationToken::new();
        let redirector = Redirector::new(self.health, &session, &context, options.requires_leader);
        // Only the whole stream is redirected. A single watcher's error would cancel it for good.
        let context = context.with_retries(false);
        let lookups = Lookups::new(self.reads.clone(), session.stream.clone(), &context);
        let interval = Duration::from_millis(self.reads.limits().watch_progress_interval_ms);
        let request_loop =
            RequestLoop::new(interval, context, session.clone(), done.clone(), options.on_create);
        let failed = session.clone();
        crate::tasks::job(
            "watch-stream",
            request_loop.run(requests.map_err(drop).boxed(), redirector),
            async move {
                failed.has_panicked.store(true, Ordering::SeqCst);
                failed.queue.close();
            },
        );
        Ok(WatchStream {
            reads: self.reads.clone(),
            session,
            limit_bytes: self.reads.limits().max_message_bytes(),
            replies: VecDeque::new(),
            lookups,
            frames: None,
            lookup: None,
            looked_up: Vec::new().into_iter(),
            ended: false,
            meter: WatchMeter::new(self.reads.metrics()),
            _done: done.drop_guard(),
        })
    }
}

/// The responses of a watch stream, each an encoded [`WatchResponse`]. Dropping it cancels its watchers.
pub struct WatchStream {
    reads: Arc<ReadPath>,
    session: Arc<Session>,
    limit_bytes: usize,
    /// Replies that were taken from the queue and have passed the permission check.
    replies: VecDeque<WatchReply>,
    lookups: Lookups,
    /// The remaining messages of the reply that is being sent.
    frames: Option<Frames>,
    /// The remaining messages of a reply whose previous values had to be looked up.
    looked_up: std::vec::IntoIter<Message>,
    /// The running lookup of previous values for the first of `replies`.
    lookup: Option<PendingLookup>,
    ended: bool,
    meter: WatchMeter,
    _done: DropGuard,
}

impl Stream for WatchStream {
    type Item = Result<Frame, Error>;

    fn poll_next(mut self: Pin<&mut Self>, context: &mut task::Context<'_>) -> Poll<Option<Self::Item>> {
        self.poll_message(context).map_ok(|(frame, _)| frame)
    }
}

impl WatchStream {
    /// The same responses in bounded memory. A frame that comes with [`LaterEvents`] supplies only
    /// [`Frame::encode_fields`].
    pub fn in_parts(mut self) -> impl Stream<Item = Result<(Frame, Option<LaterEvents>), Error>> + Send {
        self.lookups.is_in_parts = true;
        futures::stream::poll_fn(move |context| self.poll_message(context))
    }

    fn poll_message(&mut self, context: &mut task::Context<'_>) -> Poll<Option<Result<Message, Error>>> {
        let now = Instant::now();
        self.meter.polled(now);
        loop {
            let complete = self.frames.as_mut().and_then(Iterator::next).map(|frame| (frame, None));
            if let Some((frame, later)) = complete.or_else(|| self.looked_up.next()) {
                #[cfg(feature = "failpoints")]
                if frame.event_count() > 0 && oxetcd_hooks::failpoints::is_set("beforeSendWatchResponse") {
                    #[expect(
                        clippy::disallowed_methods,
                        reason = "a member has a multi-threaded runtime of its own"
                    )]
                    tokio::task::block_in_place(|| oxetcd_hooks::failpoints::hit("beforeSendWatchResponse"));
                }
                self.meter.begin(MessageKind::of(&frame), now);
                return Poll::Ready(Some(Ok((frame, later))));
            }
            if let Some(lookup) = &mut self.lookup {
                let outcome = ready!(lookup.as_mut().poll(context));
                self.lookup = None;
                self.looked_up = outcome?.into_iter();
                self.replies.pop_front();
                continue;
            }
            if !self.replies.is_empty() {
                let ResponseHeader { cluster_id, member_id, raft_term, .. } = self.reads.header();
                let header = Header { cluster_id, member_id, raft_term };
                let limit_bytes = self.limit_bytes;
                let frames = |reply: WatchReply| reply.into_frames(header, limit_bytes);
                self.lookup = self.lookups.begin(&self.replies, frames);
                if self.lookup.is_none() {
                    self.frames = self.replies.pop_front().map(frames);
                }
                continue;
            }
            self.meter.flush();
            // Frees the last batch's slots, which an idle stream would keep.
            self.replies = VecDeque::new();
            let mut batch = Vec::new();
            let taken = self.session.queue.poll_take(context, BATCH, &mut batch);
            self.session.stream.drained();
            match taken {
                Poll::Pending => return Poll::Pending,
                Poll::Ready(0) if self.session.closing.is_cancelled() && !self.ended => {
                    self.ended = true;
                    return Poll::Ready(Some(Err(Error::Stopped)));
                }
                Poll::Ready(0) if self.session.permissions.has_login_ended() && !self.ended => {
                    self.ended = true;
                    return Poll::Ready(Some(Err(Error::LoginEnded)));
                }
                Poll::Ready(0) if self.session.is_redirected.swap(false, Ordering::SeqCst) => {
                    return Poll::Ready(Some(Err(Error::Withdrawn)));
                }
                Poll::Ready(0) if self.session.has_panicked.swap(false, Ordering::SeqCst) => {
                    return Poll::Ready(Some(Err(Error::Panicked)));
                }
                Poll::Ready(0) => return Poll::Ready(None),
                Poll::Ready(_) => self.admit(batch),
            }
        }
    }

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

    /// Moves `batch` to `self.replies`, without the replies whose watchers have lost their permission.
    fn admit(&mut self, mut batch: Vec<WatchReply>) {
        let Session { queue, stream, taken, permissions, .. } = &*self.session;
        taken.notify_one();
        permissions.recheck(stream);
        batch.retain(|reply| {
            let allowed = permissions.allows(reply);
            if !allowed {
                self.meter.dropped(reply.event_count());
            }
            allowed
        });
        if permissions.has_login_ended() {
            queue.close();
        }
        if batch.iter().any(|reply| matches!(reply.body, ReplyBody::Created)) {
            self.lookups.lag.reset();
        }
        if batch.iter().any(|reply| matches!(reply.body, ReplyBody::Compacted(_) | ReplyBody::Ended(_))) {
            stream.recount();
        }
        self.replies = batch.into();
    }
}

impl Drop for WatchStream {
    fn drop(&mut self) {
        self.session.queue.close();
        let mut unsent = Vec::from(std::mem::take(&mut self.replies));
        self.session.queue.take(usize::MAX, &mut unsent);
        let queued: usize = unsent.iter().map(WatchReply::event_count).sum();
        let begun: usize = self.frames.take().into_iter().flatten().map(|frame| frame.event_count()).sum();
        let looked_up: usize = self.looked_up.by_ref().map(|(frame, _)| frame.event_count()).sum();
        self.meter.dropped(queued + begun + looked_up);
    }
}

// Measures how long a watch stream's messages wait for the connection.
//
// A message counts as sent when the connection polls for the next one, which HTTP/2 flow control delays for
// a slow client. The time counts from the poll that produced the message, and so includes its encoding.

/// The kinds of messages that are timed separately.
#[derive(Clone, Copy, Debug)]
enum MessageKind {
    /// This many events.
    Events(usize),
    /// A response to a request, or a watcher's cancellation.
    Control,
    /// A progress notification.
    Progress,
}

/// Counts and times the messages of one stream.
struct WatchMeter {
    /// The timings of events are collected here until [`WatchMeter::flush`] or the meter's drop. All threads
    /// would otherwise contend for the shared histograms at every message.
    events: LocalHistogram,
    per_event: LocalHistogram,
    control: Histogram,
    progress: Histogram,
    taken: IntCounter,
    /// The message being sent, and since when.
    sending: Option<(MessageKind, Instant)>,
}

impl WatchMeter {
    fn new(metrics: &Metrics) -> Self {
        let mvcc = &metrics.mvcc;
        WatchMeter {
            events: mvcc.watch_send.local(),
            per_event: mvcc.watch_send_per_event.local(),
            control: mvcc.watch_send_control.clone(),
            progress: mvcc.watch_send_progress.clone(),
            taken: metrics.queues.watch_events_taken.clone(),
            sending: None,
        }
    }

    /// Records that a message is handed to the connection.
    fn begin(&mut self, kind: MessageKind, now: Instant) {
        self.sending = Some((kind, now));
    }

    /// Records that the connection is ready for the next message.
    fn polled(&mut self, now: Instant) {
        let Some((kind, since)) = self.sending.take() else { return };
        let took_s = now.duration_since(since).as_secs_f64();
        match kind {
            MessageKind::Events(count) => {
                self.events.observe(took_s);
                self.per_event.observe(took_s / count.max(1) as f64);
                self.taken.inc_by(count as u64);
            }
            MessageKind::Control => self.control.observe(took_s),
            MessageKind::Progress => self.progress.observe(took_s),
        }
    }

    /// Adds the collected timings to the member's metrics.
    fn flush(&self) {
        self.events.flush();
        self.per_event.flush();
    }

    /// Accounts for events that will never be delivered, including those last handed to the connection.
    fn dropped(&mut self, events: usize) {
        let sending = match self.sending.take() {
            Some((MessageKind::Events(count), _)) => count,
            _ => 0,
        };
        self.taken.inc_by((events + sending) as u64);
    }
}

impl MessageKind {
    fn of(frame: &Frame) -> MessageKind {
        match &frame.reply().body {
            ReplyBody::Events(_) => MessageKind::Events(frame.event_count()),
            ReplyBody::Progress => MessageKind::Progress,
            _ => MessageKind::Control,
        }
    }
}
