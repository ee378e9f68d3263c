//! Linearizable reads that wait for their read index.
//!
//! Reads are numbered in order of arrival. A proof of leadership is valid only for reads that arrived before
//! the proof was requested. So each request, whether an append, a read of the head or a follower's
//! [`Message::ReadIndex`], notes the number of the next read as its `reads_end`. Its response releases the
//! reads below that number.

use super::{Output, Replica};
use crate::Message;
use std::{collections::VecDeque, time::Duration};

/// The origin of a read.
pub(super) enum Reader<R> {
    /// A client of this member.
    Local(R),
    /// The [`Message::ReadIndex`] with this `id`, sent by member `from`.
    Remote { from: u64, id: u64 },
}

/// A read of the head with which a leader proves that it still leads in `term`.
#[derive(Clone, Copy)]
pub(super) struct Round {
    pub(super) term: u64,
    /// The number of the first read that the round does not cover.
    pub(super) reads_end: u64,
    /// The read index: the end of the log when the round began.
    pub(super) index: u64,
}

pub(super) struct Reads<R> {
    /// The waiting reads and their deadlines, oldest first.
    queue: VecDeque<(Reader<R>, Duration)>,
    /// The number of the first read in `queue`.
    first: u64,
    /// Added to a number to make a request's id, so that a response to an earlier process matches nothing.
    id_base: u64,
    last_request: Option<IndexRequest>,
}

/// A follower's request for a read index.
#[derive(Clone, Copy)]
struct IndexRequest {
    reads_end: u64,
    /// When to ask again, since the request or its response may be lost.
    retry_at: Duration,
}

impl<R> Reads<R> {
    pub(super) fn new(id_base: u64) -> Self {
        Reads { queue: VecDeque::new(), first: 0, id_base, last_request: None }
    }

    pub(super) fn push(&mut self, reader: Reader<R>, deadline: Duration) {
        self.queue.push_back((reader, deadline));
    }

    /// The number of the next read.
    pub(super) fn end(&self) -> u64 {
        self.first + self.queue.len() as u64
    }

    pub(super) fn is_waiting(&self) -> bool {
        !self.queue.is_empty()
    }

    /// Whether the last request to the leader still covers a waiting read, and is not due for a retry.
    fn is_request_in_flight(&self, now: Duration) -> bool {
        let Some(request) = self.last_request else { return false };
        request.reads_end > self.first && now < request.retry_at
    }

    /// Drops the reads whose deadline has passed.
    pub(super) fn expire(&mut self, now: Duration) {
        while self.queue.front().is_some_and(|(_, deadline)| *deadline <= now) {
            self.queue.pop_front();
            self.first += 1;
        }
    }

    /// Forgets the request in flight, so that a new leader is asked at once.
    pub(super) fn forget_request(&mut self) {
        self.last_request = None;
    }
}

impl<R> Replica<R> {
    /// Lets the reads numbered below `reads_end` proceed at `index`.
    pub(super) fn release_reads(&mut self, reads_end: u64, index: u64) {
        debug_assert!(
            reads_end <= self.reads.end(),
            "a proof of leadership covers no read that has yet to arrive"
        );
        let mut local = Vec::new();
        while self.reads.first < reads_end
            && let Some((reader, _)) = self.reads.queue.pop_front()
        {
            self.reads.first += 1;
            match reader {
                Reader::Local(reader) => local.push(reader),
                Reader::Remote { from, id } => self.send(from, Message::ReadAt { id, index }),
            }
        }
        if !local.is_empty() {
            self.emit(Output::Release(index, local));
        }
    }

    /// Asks the leader for an index. Reads that arrive meanwhile share the next request.
    pub(super) fn forward_reads(&mut self, leader: u64) {
        let reads = &mut self.reads;
        if reads.is_waiting() && !reads.is_request_in_flight(self.now) {
            let retry_at = self.now + self.config.heartbeat;
            reads.last_request = Some(IndexRequest { reads_end: reads.end(), retry_at });
            let id = reads.id_base.wrapping_add(reads.end());
            self.send(leader, Message::ReadIndex { id });
        }
    }

    /// Handles the leader's response. An id beyond the reads of this process answers an earlier process, and
    /// is ignored.
    pub(super) fn on_read_at(&mut self, id: u64, index: u64) {
        let reads_end = id.wrapping_sub(self.reads.id_base);
        if reads_end <= self.reads.end() {
            self.release_reads(reads_end, index);
        }
    }
}
