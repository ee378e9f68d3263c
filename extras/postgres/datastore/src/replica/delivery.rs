//! Delivers confirmed batches in order, reads missed batches from the database, and notices lost commits.
//!
//! ```text
//!        applied           delivered            confirmed                visible
//! ──────────┴──── backlog ─────┴───── missing ──────┴── perhaps not durable ─┴──> log index
//! ```
//!
//! A row that can be read is not necessarily durable: a primary shows a commit that its standby may never
//! get. So a row is delivered only with one of two proofs:
//!
//! * A leader's message, or this member's confirmed claim or append, has named the row's last position.
//! * Another row follows it, because a leader appends only after the previous batch is confirmed. This proof
//!   lets a member that hears no leader keep up. The last row of a page is *held* until the next page
//!   continues it.
//!
//! A position includes the log's running hash, so a log with replaced entries is noticed even if it has the
//! same length.

use super::{Call, Output, ReadCall, Replica, Stop};
use crate::{Batch, Evidence, Head, Position, store::extends};
use oxetcd_hooks::{CodePath, Limit};
use std::collections::VecDeque;

/// Delivery pauses while this many bytes or entries are not applied.
const BACKLOG_BYTES: usize = 16 << 20;
const BACKLOG_ENTRIES: u64 = 4096;

/// How the term of a confirmed batch compares with this member's term.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum BatchTerm {
    Current,
    New,
}

/// This member's progress through the log; see the diagram in the module's header.
pub(super) struct Delivery {
    /// The last delivered entry.
    pub(super) index: u64,
    /// The log's hash at `index`. It is unknown after startup, when `index` may even be in the middle of a
    /// batch.
    hash: Option<u64>,
    /// The highest position that is known to be durable.
    confirmed: Option<Position>,
    /// The end of the log when this member last read the head as a follower. It is reset if the rows turn out
    /// to be absent.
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
        Delivery {
            index: applied,
            hash: None,
            confirmed: None,
            visible: 0,
            held: None,
            backlog: VecDeque::new(),
            backlog_bytes: 0,
            applied,
        }
    }

    /// Removes the batches up to `index` from the backlog.
    pub(super) fn applied(&mut self, index: u64) {
        self.applied = index;
        while let Some(&(last, bytes)) = self.backlog.front()
            && last <= index
        {
            self.backlog_bytes -= bytes;
            self.backlog.pop_front();
        }
    }

    /// Checks, in debug builds, the order of the positions, and the accounts of the backlog.
    pub(super) fn check_invariants(&self) {
        debug_assert!(
            self.confirmed.is_none_or(|confirmed| self.index <= confirmed.index),
            "only confirmed entries are delivered"
        );
        debug_assert!(
            self.held.as_ref().is_none_or(|held| held.last.index > self.index),
            "a held row is not delivered yet"
        );
        debug_assert!(
            self.backlog.back().is_none_or(|(last, _)| *last == self.index),
            "the backlog ends with the last delivered batch"
        );
        debug_assert!(
            !self.backlog.is_empty() || self.backlog_bytes == 0,
            "an empty backlog accounts for no bytes"
        );
    }

    /// Whether delivery must wait for the state machine.
    pub(super) fn is_full(&self) -> bool {
        let has_many = self.index.saturating_sub(self.applied) >= Limit::NotifyEntries.cap(BACKLOG_ENTRIES);
        CodePath::DatastoreBacklogFull.taken_if(has_many || self.backlog_bytes >= BACKLOG_BYTES)
    }

    /// The confirmed position, if it is not delivered yet.
    pub(super) fn missing(&self) -> Option<Position> {
        self.confirmed.filter(|confirmed| confirmed.index > self.index)
    }

    /// Whether a newly confirmed batch could be delivered at once.
    pub(super) fn is_keeping_up(&self) -> bool {
        self.missing().is_none() && !self.is_full()
    }

    /// Whether a confirmation of the log up to `last` is merely late, and can be ignored.
    fn is_outdated(&self, last: Position, batch_term: BatchTerm) -> bool {
        match self.confirmed {
            // Within a term, messages may be reordered. A new term with a shorter log has lost commits
            // instead.
            Some(known) => batch_term == BatchTerm::Current && last.index < known.index,
            // Nothing is confirmed yet. The state that this member loaded at startup may be newer than the
            // message.
            None => last.index < self.index,
        }
    }

    /// Records that `batch` is delivered, which implies that it is durable.
    fn advance(&mut self, batch: &Batch) {
        assert!(batch.last.index > self.index, "no entry is delivered twice");
        self.index = batch.last.index;
        self.hash = Some(batch.last.hash);
        self.held = None;
        self.backlog.push_back((batch.last.index, batch.data.len()));
        self.backlog_bytes += batch.data.len();
        if self.confirmed.is_none_or(|known| known.index < batch.last.index) {
            self.confirmed = Some(batch.last);
        }
    }

    /// Drops a held row that reaches the `confirmed` position, so that the row is read again and checked
    /// against that position. Reading on after the row would return an empty page.
    fn drop_held_if_it_reaches(&mut self, confirmed: Position) {
        self.held.take_if(|held| held.last.index >= confirmed.index);
    }

    /// The index after which the next page of the log begins.
    fn last_read_index(&self) -> u64 {
        self.held.as_ref().map_or(self.index, |held| held.last.index)
    }
}

impl<R> Replica<R> {
    /// The state that the database has confirmed so far, and must show to every later call.
    pub fn evidence(&self) -> Evidence {
        Evidence { term: self.term, index: 0, position: self.delivery.confirmed }
    }

    /// Raises a doubt if `head` is halted or contradicts `evidence`. Returns whether the caller may act on
    /// `head`.
    pub(super) fn check_head(&mut self, evidence: Evidence, head: &Head) -> bool {
        if let Some(stop) = self.reason_to_stop(evidence, head) {
            self.raise_doubt(evidence, stop);
        }
        !self.is_stopped && !self.is_in_doubt()
    }

    /// The reason for which `head` would stop the replica, if any. `head` must have been read after the last
    /// input.
    ///
    /// A host that is stopping for another reason can use this to find out whether a rollback or a halt is
    /// the cause.
    pub fn verify(&self, head: &Head) -> Option<Stop> {
        self.reason_to_stop(self.evidence(), head)
    }

    fn reason_to_stop(&self, evidence: Evidence, head: &Head) -> Option<Stop> {
        if let Some(reason) = &head.halted {
            return Some(Stop::Halted(reason.clone()));
        }
        evidence.refutes(head, None).then(|| self.rollback())
    }

    /// The reason to stop if the database has lost the commits of [`Replica::evidence`].
    pub fn rollback(&self) -> Stop {
        let index = self.delivery.confirmed.map_or(self.delivery.index, |confirmed| confirmed.index);
        Stop::RolledBack { index, term: self.term }
    }

    /// Takes a batch that a leader has confirmed. If it cannot be delivered now, it is read from the database
    /// later.
    pub(super) fn confirm(&mut self, batch: &Batch, batch_term: BatchTerm) {
        let last = batch.last;
        if self.delivery.is_outdated(last, batch_term) {
            return;
        }
        if let Some(known) = self.delivery.confirmed
            && !extends(last, known)
        {
            return self.raise_doubt(self.evidence(), self.rollback());
        }
        debug_assert!(
            self.delivery.confirmed.is_none_or(|known| known.index <= last.index),
            "the confirmed position never goes back"
        );
        self.delivery.confirmed = Some(last);
        if last.index == self.delivery.index {
            // There is nothing to deliver, but a member that has just started learns its hash.
            self.delivery.hash = Some(last.hash);
        } else if batch.previous.index <= self.delivery.index && !self.delivery.is_full() {
            self.deliver(batch);
        }
    }

    /// Delivers the new entries of a durable batch, after checking that the batch continues the delivered
    /// log.
    fn deliver(&mut self, batch: &Batch) {
        let Delivery { index, hash, .. } = self.delivery;
        if batch.last.index <= index || self.is_in_doubt() {
            return;
        }
        // Rows are read in order, so a gap means that the database has trimmed entries that this member
        // needs.
        if batch.previous.index > index {
            return self.emit(Output::Stop(Stop::Trimmed(index)));
        }
        let position = hash.map(|hash| Position { index, hash });
        let has_diverged = position.is_some_and(|delivered| batch.previous != delivered);
        if has_diverged {
            return self.raise_doubt(Evidence { position, ..self.evidence() }, self.rollback());
        }
        let Ok(mut entries) = batch.entries() else {
            return self.emit(Output::Stop(Stop::Damaged(batch.last.index)));
        };
        // The state that this member loaded at startup may contain a part of the batch.
        let already_applied = (index - batch.previous.index) as usize;
        entries.drain(..already_applied.min(entries.len()));
        debug_assert_eq!(
            entries.len() as u64,
            batch.last.index - index,
            "entries are delivered without a gap"
        );
        self.delivery.advance(batch);
        if batch.term > self.term {
            self.enter_term(batch.term);
        }
        self.emit(Output::Deliver { first_index: index + 1, term: batch.term, entries });
    }

    /// Reads the next page of the log if entries are missing.
    pub(super) fn catch_up(&mut self) {
        if !self.may_read_log() {
            return;
        }
        let confirmed = self.delivery.missing();
        if let Some(confirmed) = confirmed {
            self.delivery.drop_held_if_it_reaches(confirmed);
        }
        let after = self.delivery.last_read_index();
        let hears_no_leader = self.leading.is_none() && self.heard_leader().is_none();
        let through = match confirmed {
            Some(confirmed) => confirmed.index,
            // No message will confirm the visible rows, so each row has to confirm the one before it.
            None if hears_no_leader && self.delivery.visible > after => self.delivery.visible,
            None => return,
        };
        debug_assert!(after < through, "a read of the log asks for at least one entry");
        self.read_lane.call = Some(ReadCall::Log { after, confirmed });
        self.emit(Output::Call(Call::Read { after, through }));
    }

    /// Whether a page could be delivered now, and the read lane is neither busy nor needed for the head.
    fn may_read_log(&self) -> bool {
        let waits_for_head = self.leading.is_none() && self.following.needs_head;
        let can_deliver = !self.delivery.is_full() && !self.is_in_doubt();
        can_deliver && self.read_lane.is_free(self.now) && !waits_for_head
    }

    /// Handles a page of the log. Delivers all rows, but holds the last row unless it ends at `confirmed`.
    pub(super) fn on_page(&mut self, after: u64, confirmed: Option<Position>, batches: Vec<Batch>) {
        let mut held = self.delivery.held.take();
        // A row was held when this call began, but it came from a replaced primary, and a shorter row has
        // been delivered in its place since. The page therefore begins too late. It is dropped, because the
        // gap before it would be mistaken for a trimmed log.
        let continues_replaced_row = held.is_none() && after > self.delivery.index;
        if continues_replaced_row {
            return;
        }
        let has_next_row = match (&held, batches.first()) {
            (_, None) => false,
            (Some(held), Some(first)) => held.last == first.previous,
            (None, Some(_)) => true,
        };
        if !has_next_row {
            return self.on_missing_rows(confirmed, held.is_some());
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
        let Some(last_row) = held else { return };
        if Some(last_row.last) == confirmed {
            self.deliver(&last_row);
        } else if last_row.last.index > self.delivery.index {
            self.delivery.held = Some(last_row);
        }
    }

    /// Handles a page that is empty, or does not continue the held row.
    ///
    /// Rows that were only visible may vanish in a failover. If confirmed rows are absent, the head shows
    /// whether they are lost.
    fn on_missing_rows(&mut self, confirmed: Option<Position>, had_held_row: bool) {
        self.delivery.visible = 0;
        let Some(confirmed) = confirmed else { return };
        if self.delivery.index < confirmed.index {
            // The held row may have been the stale one. It is dropped now, so an early retry can succeed.
            let pause = if had_held_row { self.config.heartbeat } else { self.election_timeout };
            self.read_lane.retry_at = self.now + pause;
            self.read_head(None);
        }
    }
}
