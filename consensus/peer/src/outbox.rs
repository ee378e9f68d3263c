//! The send queue of one stream.
//!
//! The raft thread pushes messages; the stream writer takes them in batches, so that everything queued
//! during one write goes out in the next. The queue is attached to a *link*, one connection from the peer.
//! A newer link takes over the queue and ends the older one.
//!
//! A link that makes no progress is dead, even if its connection is open. A long backlog alone is not: the
//! writer takes at most [`BATCH_BYTES`] at a time and reports each chunk written. But the kernel may buffer
//! megabytes and accept no more for many seconds on a slow network. So while the peer is still sending, the
//! timeout is [`LIVE_PEER_FACTOR`] times as long.

use oxetcd_consensus::raftpb::Message;
use parking_lot::Mutex;
use std::{
    collections::VecDeque,
    task::{Context, Poll, Waker},
    time::{Duration, Instant},
};

/// Queue capacity, in messages.
const CAPACITY: usize = 4096;
/// A batch ends once its entries reach this size.
const BATCH_BYTES: usize = 256 << 10;

/// Multiplies the stall timeout while the peer is known to be alive.
const LIVE_PEER_FACTOR: u32 = 12;

/// Identifies one connection from the peer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Link(u64);

/// The result of a push.
#[derive(Debug)]
pub(crate) enum Pushed {
    /// Queued. Wake the waker, if any, after the last push of the batch.
    Queued(Option<Waker>),
    /// There is no link; the message is returned.
    NoLink(Message),
    /// The link stalled and was closed; the message and the queue's contents are returned.
    Stalled(Message, Vec<Message>),
    /// The queue is full; the message is returned.
    Full(Message),
}

/// A bounded queue and the link that empties it.
#[derive(Debug)]
pub(crate) struct Outbox {
    state: Mutex<State>,
    /// The stall timeout.
    stall: Duration,
}

#[derive(Debug, Default)]
struct State {
    queue: VecDeque<Message>,
    /// When the queue became non-empty, or last made progress.
    last_progress: Option<Instant>,
    links: u64,
    link: Option<Link>,
    /// When the link was attached.
    attached: Option<Instant>,
    waker: Option<Waker>,
}

impl Outbox {
    /// An empty queue with the stall timeout `stall`.
    pub(crate) fn new(stall: Duration) -> Outbox {
        Outbox { state: Mutex::default(), stall }
    }

    /// Queues a message if there is a link. `is_alive` reports whether the peer is still sending.
    pub(crate) fn push(&self, message: Message, is_alive: impl Fn() -> bool) -> Pushed {
        let mut state = self.state.lock();
        if state.link.is_none() {
            return Pushed::NoLink(message);
        }
        match state.last_progress {
            None => state.last_progress = Some(Instant::now()),
            Some(since) if self.is_stalled(since, is_alive) => {
                let (waker, unsent) = state.cut();
                drop(state);
                wake(waker);
                return Pushed::Stalled(message, unsent);
            }
            Some(_) if state.queue.len() >= CAPACITY => return Pushed::Full(message),
            Some(_) => {}
        }
        state.queue.push_back(message);
        Pushed::Queued(state.waker.take())
    }

    fn is_stalled(&self, since: Instant, is_alive: impl Fn() -> bool) -> bool {
        let quiet = since.elapsed();
        quiet >= self.stall && (quiet >= self.stall * LIVE_PEER_FACTOR || !is_alive())
    }

    /// Makes a new link, in place of an older one.
    pub(crate) fn attach(&self) -> Link {
        let mut state = self.state.lock();
        state.links += 1;
        let link = Link(state.links);
        state.link = Some(link);
        state.attached = Some(Instant::now());
        state.last_progress = state.last_progress.map(|_| Instant::now());
        let waker = state.waker.take();
        drop(state);
        wake(waker);
        link
    }

    /// Ends `link`, and returns its queued messages; `None` if a newer link has replaced it.
    pub(crate) fn detach(&self, link: Link) -> Option<Vec<Message>> {
        let mut state = self.state.lock();
        if state.link != Some(link) {
            return None;
        }
        Some(state.cut().1)
    }

    /// Whether the peer has a connection that takes the queue.
    pub(crate) fn has_link(&self) -> bool {
        self.state.lock().link.is_some()
    }

    /// Ends the current link and returns its queued messages.
    pub(crate) fn close(&self) -> Vec<Message> {
        let (waker, unsent) = self.state.lock().cut();
        wake(waker);
        unsent
    }

    /// As [`Outbox::close`], if there is a link of at least this `age`.
    pub(crate) fn close_if_older(&self, age: Duration) -> Option<Vec<Message>> {
        let mut state = self.state.lock();
        state.attached.filter(|attached| attached.elapsed() >= age)?;
        let (waker, unsent) = state.cut();
        drop(state);
        wake(waker);
        Some(unsent)
    }

    /// Waits for messages and moves the oldest to `batch`. `false` when the link has ended.
    pub(crate) fn poll_take(&self, link: Link, cx: &mut Context<'_>, batch: &mut Vec<Message>) -> Poll<bool> {
        let mut state = self.state.lock();
        if state.link != Some(link) {
            return Poll::Ready(false);
        }
        if state.queue.is_empty() {
            state.waker = Some(cx.waker().clone());
            return Poll::Pending;
        }
        let mut bytes = 0;
        while bytes < BATCH_BYTES
            && let Some(message) = state.queue.pop_front()
        {
            bytes += message.entries.iter().map(|entry| entry.data().len()).sum::<usize>();
            batch.push(message);
        }
        state.last_progress = (!state.queue.is_empty()).then(Instant::now);
        Poll::Ready(true)
    }

    /// Records progress on `link`. `false` if the link has ended.
    pub(crate) fn record_progress(&self, link: Link) -> bool {
        let mut state = self.state.lock();
        state.last_progress = state.last_progress.map(|_| Instant::now());
        state.link == Some(link)
    }
}

impl State {
    fn cut(&mut self) -> (Option<Waker>, Vec<Message>) {
        self.link = None;
        self.attached = None;
        self.last_progress = None;
        (self.waker.take(), std::mem::take(&mut self.queue).into())
    }
}

fn wake(waker: Option<Waker>) {
    if let Some(waker) = waker {
        waker.wake();
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use oxetcd_consensus::raftpb::Entry;

    fn take(outbox: &Outbox, link: Link) -> Poll<Option<usize>> {
        let mut batch = Vec::new();
        let mut cx = Context::from_waker(Waker::noop());
        outbox.poll_take(link, &mut cx, &mut batch).map(|alive| alive.then_some(batch.len()))
    }

    #[test]
    fn take_drains_queued_messages() {
        let outbox = Outbox::new(Duration::from_secs(5));
        assert!(matches!(outbox.push(Message::default(), || true), Pushed::NoLink(_)));
        let link = outbox.attach();
        assert_eq!(take(&outbox, link), Poll::Pending);
        assert!(matches!(outbox.push(Message::default(), || true), Pushed::Queued(Some(_))));
        assert!(matches!(outbox.push(Message::default(), || true), Pushed::Queued(None)));
        assert_eq!(take(&outbox, link), Poll::Ready(Some(2)));
        assert_eq!(take(&outbox, link), Poll::Pending);
    }

    #[test]
    fn a_long_backlog_is_taken_in_parts() {
        let outbox = Outbox::new(Duration::from_secs(5));
        let link = outbox.attach();
        for _ in 0..3 {
            let entry = Entry { data: Some(vec![0; BATCH_BYTES].into()), ..Default::default() };
            let message = Message { entries: vec![entry], ..Default::default() };
            assert!(matches!(outbox.push(message, || true), Pushed::Queued(_)));
        }
        assert_eq!(take(&outbox, link), Poll::Ready(Some(1)));
        assert!(outbox.record_progress(link));
        assert_eq!(outbox.detach(link).map(|unsent| unsent.len()), Some(2));
        assert!(!outbox.record_progress(link));
    }

    #[test]
    fn stalled_link_is_closed() {
        let outbox = Outbox::new(Duration::ZERO);
        let link = outbox.attach();
        let push = || outbox.push(Message::default(), || false);
        assert!(matches!(push(), Pushed::Queued(_)));
        assert!(matches!(push(), Pushed::Stalled(_, unsent) if unsent.len() == 1));
        assert_eq!(take(&outbox, link), Poll::Ready(None));
    }

    #[test]
    fn live_peer_gets_longer_stall_timeout() {
        let outbox = Outbox::new(Duration::from_secs(2));
        let since = Instant::now().checked_sub(Duration::from_secs(3)).unwrap();
        assert!(outbox.is_stalled(since, || false));
        assert!(!outbox.is_stalled(since, || true));
    }

    #[test]
    fn new_link_inherits_queued_messages() {
        let outbox = Outbox::new(Duration::from_secs(5));
        let old = outbox.attach();
        assert!(matches!(outbox.push(Message::default(), || true), Pushed::Queued(_)));
        let new = outbox.attach();
        assert_eq!(take(&outbox, old), Poll::Ready(None));
        assert!(outbox.detach(old).is_none());
        assert_eq!(take(&outbox, new), Poll::Ready(Some(1)));
        assert!(matches!(outbox.push(Message::default(), || true), Pushed::Queued(_)));
        assert_eq!(outbox.detach(new).map(|unsent| unsent.len()), Some(1));
        assert!(matches!(outbox.push(Message::default(), || true), Pushed::NoLink(_)));
    }

    #[test]
    fn only_an_old_link_is_closed_on_a_notice() {
        let outbox = Outbox::new(Duration::from_secs(5));
        assert!(outbox.close_if_older(Duration::ZERO).is_none());
        outbox.attach();
        assert!(outbox.close_if_older(Duration::from_secs(3600)).is_none() && outbox.has_link());
        assert!(outbox.close_if_older(Duration::ZERO).is_some() && !outbox.has_link());
    }

    #[test]
    fn queue_is_bounded() {
        let outbox = Outbox::new(Duration::from_secs(5));
        let link = outbox.attach();
        for _ in 0..CAPACITY {
            assert!(matches!(outbox.push(Message::default(), || true), Pushed::Queued(_)));
        }
        assert!(matches!(outbox.push(Message::default(), || true), Pushed::Full(_)));
        outbox.close();
        assert_eq!(take(&outbox, link), Poll::Ready(None));
    }
}
