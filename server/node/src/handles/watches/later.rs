//! The events of a message that are read while it is sent.

use crate::{Error, handles::Remainder};
use bytes::Bytes;
use oxetcd_transport::server::Charge;
use oxetcd_watch::Frame;
use parking_lot::Mutex;
use std::{
    collections::VecDeque,
    sync::Arc,
    task::{Context, Poll, ready},
};
use tokio::sync::mpsc;

/// A frame, and the source of its events if they are read while it is sent.
pub(super) type Message = (Frame, Option<LaterEvents>);

/// The encoded events of one message. Take all of them before the events of the next message.
pub struct LaterEvents {
    feed: Arc<Mutex<Feed>>,
    remaining_len: usize,
}

/// The encoded events of all messages of one reply.
pub(super) struct Feed {
    ready: VecDeque<Bytes>,
    parts: Option<mpsc::Receiver<Result<Vec<Bytes>, Error>>>,
    /// The memory charge for the parts that were read, but are not yet in `ready`.
    charge: Option<Charge>,
}

impl Feed {
    pub(super) fn whole(buffers: Vec<Bytes>) -> Self {
        Feed { ready: buffers.into(), parts: None, charge: None }
    }

    pub(super) fn in_parts(remainder: Box<Remainder>, charge: Option<Charge>) -> Self {
        let parts = remainder.send(charge.clone(), false, |error| error);
        Feed { ready: VecDeque::new(), parts: Some(parts), charge }
    }

    /// Pairs each frame with a reader for its share of the feed, whose length `frames` gives.
    pub(super) fn divide(self, frames: Vec<(Frame, usize)>) -> Vec<Message> {
        let feed = Arc::new(Mutex::new(self));
        let message =
            |(frame, remaining_len)| (frame, Some(LaterEvents { feed: feed.clone(), remaining_len }));
        frames.into_iter().map(message).collect()
    }
}

impl LaterEvents {
    /// The bytes that are yet to be taken.
    pub fn remaining_len(&self) -> usize {
        self.remaining_len
    }

    /// Takes the next bytes, while some remain.
    pub fn poll_take(&mut self, context: &mut Context<'_>) -> Poll<Result<Bytes, Error>> {
        let Feed { ready, parts, charge } = &mut *self.feed.lock();
        loop {
            if let Some(mut buffer) = ready.pop_front() {
                if buffer.len() > self.remaining_len {
                    ready.push_front(buffer.split_off(self.remaining_len));
                }
                self.remaining_len -= buffer.len();
                return Poll::Ready(Ok(buffer));
            }
            let part = ready!(parts.as_mut().map_or(Poll::Ready(None), |parts| parts.poll_recv(context)));
            ready.extend(part.ok_or(Error::Stopped)??.into_iter().map(|buffer| match charge {
                Some(charge) => charge.move_into(buffer),
                None => buffer,
            }));
        }
    }
}
