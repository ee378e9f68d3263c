//! A ready-made sink: a bounded queue between the hub and one async task.
//!
//! It needs no runtime: the reader is woken through a [`std::task::Waker`]. Replies are taken in batches, so
//! a busy stream costs one lock and one wake-up for many replies.
//!
//! A queue that has filled up stays full until half of it is taken. Its watchers then catch up together,
//! instead of a few after each take.

use crate::{Sink, SinkError, WatchReply};
use parking_lot::Mutex;
use std::{
    collections::VecDeque,
    task::{Context, Poll, Waker},
};

/// The slots that an idle queue keeps.
const IDLE_REPLIES: usize = 16;

/// The capacity of a [`ReplyQueue`], beyond which events are rejected.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct QueueLimit {
    /// The maximum number of replies. It is raised to the stream's number of watchers, if that is higher.
    pub replies: usize,
    /// Bytes on the wire; the last reply taken may exceed it.
    pub size_bytes: usize,
}

impl Default for QueueLimit {
    /// 1,024 replies, 4 MiB.
    fn default() -> Self {
        QueueLimit { replies: 1024, size_bytes: 4 << 20 }
    }
}

/// A bounded first-in first-out queue of replies with one reader.
pub struct ReplyQueue {
    inner: Mutex<Inner>,
    limit: QueueLimit,
}

impl std::fmt::Debug for ReplyQueue {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("ReplyQueue").finish_non_exhaustive()
    }
}

#[derive(Default)]
struct Inner {
    replies: VecDeque<WatchReply>,
    size_bytes: usize,
    /// The size of the replies of the last take, which count as unsent until the reader returns for more.
    taken_bytes: usize,
    /// The size of the last reply with events, as an estimate for the next ones.
    typical_bytes: usize,
    /// Whether the queue has reached a limit, and has not been half empty since.
    congested: bool,
    watchers: usize,
    closed: bool,
    reader: Option<Waker>,
}

impl ReplyQueue {
    /// An empty queue.
    pub fn new(limit: QueueLimit) -> Self {
        ReplyQueue { inner: Mutex::new(Inner::default()), limit }
    }

    /// Moves up to `max` replies to the end of `out` and returns their number; waits for the first one.
    /// `Ready(0)` only after [`ReplyQueue::close`] when all are taken. Call
    /// [`Stream::drained`](crate::Stream::drained) afterwards.
    pub fn poll_take(&self, context: &mut Context<'_>, max: usize, out: &mut Vec<WatchReply>) -> Poll<usize> {
        let mut inner = self.inner.lock();
        let taken = inner.take(max, out, self.limit);
        if taken == 0 && !inner.closed {
            inner.replies.shrink_to(IDLE_REPLIES);
            inner.reader = Some(context.waker().clone());
            return Poll::Pending;
        }
        Poll::Ready(taken)
    }

    /// As [`ReplyQueue::poll_take`], without waiting.
    pub fn take(&self, max: usize, out: &mut Vec<WatchReply>) -> usize {
        self.inner.lock().take(max, out, self.limit)
    }

    /// Rejects all further replies and wakes the reader. Queued replies can still be taken.
    pub fn close(&self) {
        let mut inner = self.inner.lock();
        inner.closed = true;
        inner.wake();
    }

    /// Number of queued replies.
    pub fn len(&self) -> usize {
        self.inner.lock().replies.len()
    }

    /// Whether the queue is empty.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Whether the queue is at its limit. A server should read no further requests from its client until it
    /// has drained, since responses to requests are queued even beyond the limit.
    pub fn is_full(&self) -> bool {
        self.free(&self.inner.lock()) == 0
    }

    fn free(&self, inner: &Inner) -> usize {
        if inner.closed || inner.congested {
            return 0;
        }
        let free_bytes = self.limit.size_bytes.saturating_sub(inner.size_bytes);
        let slots = self.limit.replies.max(inner.watchers).saturating_sub(inner.replies.len());
        slots.min(free_bytes.div_ceil(inner.typical_bytes.max(1)))
    }
}

impl Inner {
    fn take(&mut self, max: usize, out: &mut Vec<WatchReply>, limit: QueueLimit) -> usize {
        let count = self.replies.len().min(max);
        self.taken_bytes = 0;
        for reply in self.replies.drain(..count) {
            self.taken_bytes += reply.size_bytes();
            out.push(reply);
        }
        self.size_bytes -= self.taken_bytes;
        debug_assert_eq!(
            self.replies.is_empty(),
            self.size_bytes == 0,
            "the size counts exactly the queued replies"
        );
        self.congested &= self.size_bytes > limit.size_bytes / 2
            || self.replies.len() > limit.replies.max(self.watchers) / 2;
        count
    }

    fn push(&mut self, reply: WatchReply) {
        self.size_bytes += reply.size_bytes();
        self.replies.push_back(reply);
        self.wake();
    }

    fn wake(&mut self) {
        if let Some(reader) = self.reader.take() {
            reader.wake();
        }
    }
}

impl Sink for ReplyQueue {
    fn try_send(&self, reply: WatchReply) -> Result<(), SinkError> {
        let mut inner = self.inner.lock();
        if inner.closed {
            return Err(SinkError::Closed);
        }
        if self.free(&inner) == 0 {
            return Err(SinkError::Full);
        }
        if reply.events().is_some() {
            inner.typical_bytes = reply.size_bytes();
        }
        inner.push(reply);
        inner.congested = self.free(&inner) == 0;
        Ok(())
    }

    fn send_control(&self, reply: WatchReply) {
        let mut inner = self.inner.lock();
        if !inner.closed {
            inner.push(reply);
        }
    }

    fn room(&self) -> usize {
        self.free(&self.inner.lock())
    }

    fn backlog_bytes(&self) -> usize {
        let inner = self.inner.lock();
        inner.size_bytes + inner.taken_bytes
    }

    fn resize(&self, watchers: usize) {
        self.inner.lock().watchers = watchers;
    }
}
