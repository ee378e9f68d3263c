//! Linearizable reads that wait for an index.
//!
//! Reads are numbered in order of arrival. A confirmation releases those that had arrived when it was requested.

use super::{Output, Replica};
use crate::Message;
use std::{collections::VecDeque, time::Duration};

pub(super) enum Reader<R> {
    Local(R),
    /// A follower, and the id of its request.
    Remote(u64, u64),
}

/// A leader's read of the head.
#[derive(Clone, Copy)]
pub(super) struct Round {
    pub(super) term: u64,
    /// The number of the first read that it does not cover.
    pub(super) through: u64,
    /// The end of the log when it began.
    pub(super) index: u64,
}

pub(super) struct Reads<R> {
    /// With their deadlines.
    queue: VecDeque<(Reader<R>, Duration)>,
    /// The number of the first one.
    first: u64,
    /// Added to a number to make a request's id, so that a response to an earlier process matches nothing.
    id_base: u64,
    /// What the last request to the leader covers, and when to ask again.
    asked: Option<(u64, Duration)>,
}

impl<R> Reads<R> {
    pub(super) fn new(id_base: u64) -> Self {
        Reads { queue: VecDeque::new(), first: 0, id_base, asked: None }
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

    pub(super) fn expire(&mut self, now: Duration) {
        while self.queue.front().is_some_and(|(_, deadline)| *deadline <= now) {
            self.queue.pop_front();
            self.first += 1;
        }
    }

    /// The leader has changed, and must be asked at once.
    pub(super) fn forget_round(&mut self) {
        self.asked = None;
    }
}

impl<R> Replica<R> {
    /// Lets the reads numbered below `through` proceed at `index`.
    pub(super) fn release(&mut self, through: u64, index: u64) {
        let mut local = Vec::new();
        while self.reads.first < through
            && let Some((reader, _)) = self.reads.queue.pop_front()
        {
            self.reads.first += 1;
            match reader {
                Reader::Local(reader) => local.push(reader),
                Reader::Remote(from, id) => self.send(from, Message::ReadAt { id, index }),
            }
        }
        if !local.is_empty() {
            self.emit(Output::Release(index, local));
        }
    }

    /// Asks the leader for an index. Reads that arrive meanwhile share the next request.
    pub(super) fn forward_reads(&mut self, leader: u64) {
        let reads = &mut self.reads;
        let is_asked =
            reads.asked.is_some_and(|(through, retry_at)| through > reads.first && self.now < retry_at);
        if reads.is_waiting() && !is_asked {
            reads.asked = Some((reads.end(), self.now + self.config.heartbeat));
            let id = reads.id_base.wrapping_add(reads.end());
            self.send(leader, Message::ReadIndex { id });
        }
    }

    pub(super) fn on_read_at(&mut self, id: u64, index: u64) {
        let through = id.wrapping_sub(self.reads.id_base);
        if through <= self.reads.end() {
            self.release(through, index);
        }
    }
}
