//! Delivers confirmed batches in order, reads missed ones from the database, and notices when it has lost commits.
//!
//! A row that can be read is not necessarily durable: a primary shows a commit that its standby may never get. But a
//! leader appends only after the previous batch is confirmed. So a row is delivered once a leader has named its last
//! position, or once another row follows it. The latter lets a member keep up that hears no leader.

use super::{Call, Output, ReadCall, Replica, Stop};
use crate::{Batch, Evidence, Head, Position, store::extends};
use std::collections::VecDeque;

/// Delivery pauses while this many bytes or entries are not applied.
const BACKLOG_BYTES: usize = 16 << 20;
const BACKLOG_ENTRIES: u64 = 4096;

pub(super) struct Delivery {
    /// The last delivered entry.
    pub(super) index: u64,
    /// The hash there. A member starts without it, and possibly in the middle of a batch.
    hash: Option<u64>,
    /// The highest position that is known to be durable.
    confirmed: Option<Position>,
    /// The end of the log in the last head, if no leader was heard then.
    pub(super) visible: u64,
    /// The last row read, which nothing has confirmed yet.
    held: Option<Batch>,
    /// The last index and the size of each delivered batch that is not applied.
    backlog: VecDeque<(u64, usize)>,
    backlog_bytes: usize,
    applied: u64,
}

impl Delivery {
    pub(super) fn new(applied: u64) -> Self {
        let backlog = VecDeque::new();
        Delivery {
            index: applied,
            hash: None,
            confirmed: None,
            visible: 0,
            held: None,
            backlog,
            backlog_bytes: 0,
            applied,
        }
    }

    pub(super) fn applied(&mut self, index: u64) {
        self.applied = index;
        while let Some((_, bytes)) = self.backlog.front().filter(|(last, _)| *last <= index) {
            self.backlog_bytes -= bytes;
            self.backlog.pop_front();
        }
    }

    pub(super) fn is_full(&self) -> bool {
        self.backlog_bytes >= BACKLOG_BYTES || self.index.saturating_sub(self.applied) >= BACKLOG_ENTRIES
    }

    /// The confirmed position, if it is not delivered yet.
    pub(super) fn missing(&self) -> Option<Position> {
        self.confirmed.filter(|confirmed| confirmed.index > self.index)
    }
}

impl<R> Replica<R> {
    /// What the database has confirmed so far, and must show to every later call.
    #[doc(hidden)]
    pub fn evidence(&self) -> Evidence {
        Evidence { term: self.term, index: 0, position: self.delivery.confirmed }
    }

    /// Whether `head` is neither halted nor contradicts `evidence`.
    pub(super) fn check_head(&mut self, evidence: Evidence, head: &Head) -> bool {
        if let Some(stop) = self.judge(evidence, head) {
            self.doubt(evidence, stop);
        }
        !self.is_stopped && !self.is_in_doubt()
    }

    /// Whether `head`, read after the last input, would stop the replica. For a host that stops for another reason.
    pub fn verify(&self, head: &Head) -> Option<Stop> {
        self.judge(self.evidence(), head)
    }

    fn judge(&self, evidence: Evidence, head: &Head) -> Option<Stop> {
        let is_behind = evidence.refutes(head, None);
        head.halted.clone().map(Stop::Halted).or_else(|| is_behind.then(|| self.rollback()))
    }

    /// Why this member stops if its evidence is lost.
    #[doc(hidden)]
    pub fn rollback(&self) -> Stop {
        let index = self.delivery.confirmed.map_or(self.delivery.index, |confirmed| confirmed.index);
        Stop::RolledBack { index, term: self.term }
    }

    /// Takes a batch that a leader has confirmed. If it cannot be delivered now, it is read from the database later.
    pub(super) fn confirm(&mut self, batch: &Batch, is_new_term: bool) {
        let (last, known) = (batch.last, self.delivery.confirmed);
        // Within a term, messages may be reordered.
        let is_old = !is_new_term && known.is_some_and(|known| last.index < known.index);
        if is_old || known.is_none() && last.index < self.delivery.index {
            return;
        }
        if known.is_some_and(|known| !extends(last, known)) {
            return self.doubt(self.evidence(), self.rollback());
        }
        self.delivery.confirmed = Some(last);
        if last.index == self.delivery.index {
            self.delivery.hash = Some(last.hash);
        } else if batch.previous.index <= self.delivery.index && !self.delivery.is_full() {
            self.deliver(batch);
        }
    }

    fn deliver(&mut self, batch: &Batch) {
        let Delivery { index, hash, .. } = self.delivery;
        if batch.last.index <= index || self.is_in_doubt() {
            return;
        }
        if batch.previous.index > index {
            return self.emit(Output::Stop(Stop::Trimmed(index)));
        }
        let position = hash.map(|hash| Position { index, hash });
        if position.is_some_and(|position| batch.previous != position) {
            return self.doubt(Evidence { position, ..self.evidence() }, self.rollback());
        }
        let Ok(mut entries) = batch.entries() else {
            return self.emit(Output::Stop(Stop::Damaged(batch.last.index)));
        };
        entries.drain(..entries.len().min((index - batch.previous.index) as usize));
        let delivery = &mut self.delivery;
        (delivery.index, delivery.hash) = (batch.last.index, Some(batch.last.hash));
        delivery.held = None;
        delivery.backlog.push_back((batch.last.index, batch.data.len()));
        delivery.backlog_bytes += batch.data.len();
        if delivery.confirmed.is_none_or(|known| known.index < batch.last.index) {
            delivery.confirmed = Some(batch.last);
        }
        if batch.term > self.term {
            self.enter_term(batch.term);
        }
        self.emit(Output::Deliver { first_index: index + 1, term: batch.term, entries });
    }

    /// Reads the next page of the log if entries are missing.
    pub(super) fn catch_up(&mut self) {
        let waits_for_head = self.leading.is_none() && self.following.needs_head;
        if !self.read_lane.is_free(self.now)
            || self.delivery.is_full()
            || waits_for_head
            || self.is_in_doubt()
        {
            return;
        }
        let (confirmed, visible) = (self.delivery.missing(), self.delivery.visible);
        // It may be the confirmed row, after which there is nothing to read.
        self.delivery.held.take_if(|held| confirmed.is_some_and(|known| held.last.index >= known.index));
        let after = self.delivery.held.as_ref().map_or(self.delivery.index, |held| held.last.index);
        if confirmed.is_some() || self.leading.is_none() && self.leader() == 0 && visible > after {
            self.read_lane.call = Some(ReadCall::Log(after, confirmed));
            let through = confirmed.map_or(visible, |confirmed| confirmed.index);
            self.emit(Output::Call(Call::Read { after, through }));
        }
    }

    pub(super) fn on_page(&mut self, after: u64, through: Option<Position>, batches: Vec<Batch>) {
        let mut held = self.delivery.held.take();
        if held.is_none() && after > self.delivery.index {
            // The page continues a row of a replaced primary, in whose place a shorter one was delivered.
            return;
        }
        let follows_held = |first: &Batch| held.as_ref().is_none_or(|held| held.last == first.previous);
        if !batches.first().is_some_and(follows_held) {
            return self.on_missing_rows(through, held.is_some());
        }
        for batch in batches {
            if let Some(previous) = held.take() {
                if previous.last != batch.previous {
                    return self.emit(Output::Stop(Stop::Damaged(batch.last.index)));
                }
                self.deliver(&previous);
            }
            held = Some(batch);
        }
        match held {
            Some(last) if Some(last.last) == through => self.deliver(&last),
            held => self.delivery.held = held.filter(|held| held.last.index > self.delivery.index),
        }
    }

    /// The page was empty, or did not continue the previous one. The head shows whether commits were lost.
    fn on_missing_rows(&mut self, through: Option<Position>, had_row: bool) {
        self.delivery.visible = 0;
        if through.is_none_or(|through| self.delivery.index >= through.index) {
            return;
        }
        self.read_lane.call = Some(ReadCall::Head(self.evidence(), None));
        self.read_lane.retry_at = self.now + if had_row { self.config.heartbeat } else { self.timeout };
        self.emit(Output::Call(Call::Head));
    }
}
