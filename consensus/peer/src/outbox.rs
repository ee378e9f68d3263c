//! The send queue of one stream.
//!
//! The raft thread puts messages in; the stream writer takes out many at once, so that what gathered while the last
//! write ran goes out in the next one. A queue belongs to a *link*, one connection of the other side. A newer link
//! takes the queue over, and the older one sees that it is over.
//!
//! A link on which nothing moves is dead, whatever its connection says. One with a long backlog is not: the writer
//! takes no more than [`BATCH_BYTES`] at a time, and says whenever the connection has taken a piece of it. The system
//! may hold megabytes for a connection and takes no more until a good part of them is gone, which needs many seconds
//! on a slow line. So a link to a peer that is heard of gets [`PATIENCE`] times as long.

use oxetcd_consensus::raftpb::Message;
use parking_lot::Mutex;
use std::{
    collections::VecDeque,
    task::{Context, Poll, Waker},
    time::{Duration, Instant},
};

/// Messages that may wait.
const CAPACITY: usize = 4096;
/// Bytes of entries after which no more messages are taken at once.
const BATCH_BYTES: usize = 256 << 10;

/// How much longer a link may take nothing while its peer lives.
const PATIENCE: u32 = 12;

/// Names one connection of the other side.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Link(u64);

/// What became of a message.
#[derive(Debug)]
pub(crate) enum Pushed {
    /// It waits. The waker is to be woken, when there is one and nothing more to push.
    Waits(Option<Waker>),
    /// There is no link: here it is back.
    NoLink(Message),
    /// The link takes nothing any more and was cut: here it is back, and what waited.
    Stalled(Message, Vec<Message>),
    /// Too many wait: here it is back.
    Full(Message),
}

/// A bounded queue and the link that empties it.
#[derive(Debug)]
pub(crate) struct Outbox {
    state: Mutex<State>,
    /// A link that takes nothing for this long is dead, whatever its connection says.
    stall: Duration,
}

#[derive(Debug, Default)]
struct State {
    queue: VecDeque<Message>,
    /// When the queue became non-empty, or the connection took something after that.
    moved: Option<Instant>,
    links: u64,
    link: Option<Link>,
    waker: Option<Waker>,
}

impl Outbox {
    /// An empty queue, whose link is dead when it takes nothing for `stall`.
    pub(crate) fn new(stall: Duration) -> Outbox {
        Outbox { state: Mutex::default(), stall }
    }

    /// Takes a message for the link, if there is one. `lives` says whether the peer is heard of.
    pub(crate) fn push(&self, message: Message, lives: impl Fn() -> bool) -> Pushed {
        let mut state = self.state.lock();
        if state.link.is_none() {
            return Pushed::NoLink(message);
        }
        match state.moved {
            None => state.moved = Some(Instant::now()),
            Some(since) if self.is_stalled(since, lives) => {
                let (waker, waited) = state.cut();
                drop(state);
                wake(waker);
                return Pushed::Stalled(message, waited);
            }
            Some(_) if state.queue.len() >= CAPACITY => return Pushed::Full(message),
            Some(_) => {}
        }
        state.queue.push_back(message);
        Pushed::Waits(state.waker.take())
    }

    fn is_stalled(&self, since: Instant, lives: impl Fn() -> bool) -> bool {
        let quiet = since.elapsed();
        quiet >= self.stall && (quiet >= self.stall * PATIENCE || !lives())
    }

    /// Makes a new link, in place of an older one.
    pub(crate) fn attach(&self) -> Link {
        let mut state = self.state.lock();
        state.links += 1;
        let link = Link(state.links);
        state.link = Some(link);
        state.moved = state.moved.map(|_| Instant::now());
        let waker = state.waker.take();
        drop(state);
        wake(waker);
        link
    }

    /// Ends a link, unless another took its place: then `None`. Else the messages that waited for it.
    pub(crate) fn detach(&self, link: Link) -> Option<Vec<Message>> {
        let mut state = self.state.lock();
        if state.link != Some(link) {
            return None;
        }
        Some(state.cut().1)
    }

    /// Ends the link, whichever it is. Gives back what waited.
    pub(crate) fn close(&self) -> Vec<Message> {
        let (waker, waited) = self.state.lock().cut();
        wake(waker);
        waited
    }

    /// Waits for messages and moves the first of them to `batch`. `false` when the link is over.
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
        state.moved = (!state.queue.is_empty()).then(Instant::now);
        Poll::Ready(true)
    }

    /// The connection of `link` took something. `false` when the link is over.
    pub(crate) fn moves(&self, link: Link) -> bool {
        let mut state = self.state.lock();
        state.moved = state.moved.map(|_| Instant::now());
        state.link == Some(link)
    }
}

impl State {
    fn cut(&mut self) -> (Option<Waker>, Vec<Message>) {
        self.link = None;
        self.moved = None;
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
    fn all_that_waits_is_taken_at_once() {
        let outbox = Outbox::new(Duration::from_secs(5));
        assert!(matches!(outbox.push(Message::default(), || true), Pushed::NoLink(_)));
        let link = outbox.attach();
        assert_eq!(take(&outbox, link), Poll::Pending);
        assert!(matches!(outbox.push(Message::default(), || true), Pushed::Waits(Some(_))));
        assert!(matches!(outbox.push(Message::default(), || true), Pushed::Waits(None)));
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
            assert!(matches!(outbox.push(message, || true), Pushed::Waits(_)));
        }
        assert_eq!(take(&outbox, link), Poll::Ready(Some(1)));
        assert!(outbox.moves(link));
        assert_eq!(outbox.detach(link).map(|waited| waited.len()), Some(2));
        assert!(!outbox.moves(link));
    }

    #[test]
    fn a_link_on_which_nothing_moves_is_dead() {
        let outbox = Outbox::new(Duration::ZERO);
        let link = outbox.attach();
        let push = || outbox.push(Message::default(), || false);
        assert!(matches!(push(), Pushed::Waits(_)));
        assert!(matches!(push(), Pushed::Stalled(_, waited) if waited.len() == 1));
        assert_eq!(take(&outbox, link), Poll::Ready(None));
    }

    #[test]
    fn a_link_to_a_peer_that_lives_gets_more_time() {
        let outbox = Outbox::new(Duration::from_secs(2));
        let since = Instant::now().checked_sub(Duration::from_secs(3)).unwrap();
        assert!(outbox.is_stalled(since, || false));
        assert!(!outbox.is_stalled(since, || true));
    }

    #[test]
    fn a_new_link_takes_over_what_waits() {
        let outbox = Outbox::new(Duration::from_secs(5));
        let old = outbox.attach();
        assert!(matches!(outbox.push(Message::default(), || true), Pushed::Waits(_)));
        let new = outbox.attach();
        assert_eq!(take(&outbox, old), Poll::Ready(None));
        assert!(outbox.detach(old).is_none());
        assert_eq!(take(&outbox, new), Poll::Ready(Some(1)));
        assert!(matches!(outbox.push(Message::default(), || true), Pushed::Waits(_)));
        assert_eq!(outbox.detach(new).map(|waited| waited.len()), Some(1));
        assert!(matches!(outbox.push(Message::default(), || true), Pushed::NoLink(_)));
    }

    #[test]
    fn the_queue_has_an_end() {
        let outbox = Outbox::new(Duration::from_secs(5));
        let link = outbox.attach();
        for _ in 0..CAPACITY {
            assert!(matches!(outbox.push(Message::default(), || true), Pushed::Waits(_)));
        }
        assert!(matches!(outbox.push(Message::default(), || true), Pushed::Full(_)));
        outbox.close();
        assert_eq!(take(&outbox, link), Poll::Ready(None));
    }
}
