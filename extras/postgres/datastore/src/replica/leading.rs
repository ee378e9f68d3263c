//! The leader: it appends one batch at a time, and sends each confirmed batch to the followers.
//!
//! # A term
//! The *head* is the row that every write updates, and its *beat* is a counter that every write raises. A
//! write is *confirmed* once the database has acknowledged its commit.
//!
//! A new leader first appends an empty entry. Once that append is confirmed, the term is *established* and
//! the leader *serves*. An idle leader appends empty batches, which raise the beat and so keep the followers
//! from claiming the next term. A leader that has had no confirmed write for the write timeout (see `Pace`)
//! is *stalled*. It stops serving, and ends its term even if the append succeeds after all. Clients could not
//! renew their leases during the stall, and a new term renews all leases.
//!
//! # Linearizable reads
//! A linearizable read needs proof that no later term has begun. A confirmed append is such a proof. A read
//! of the head is cheaper, because it needs no commit, but a replaced primary still shows the old term. So a
//! read of the head is used only in the *exclusive period*: half an election timeout from the start of a
//! confirmed append, when no other member can have claimed a term. A stale read would take both a replaced
//! primary and a clock that has stopped.

use super::{
    Call, FollowerStatus, Following, Output, Replica, WriteCall, delivery::BatchTerm, optional_id,
    reads::Round,
};
use crate::{Batch, Commit, Entry, Evidence, Head, Message, Position};
use bytes::Bytes;
use oxetcd_hooks::{CodePath, Limit};
use std::{collections::BTreeMap, time::Duration};

/// A follower with this many unacknowledged bytes gets only positions, and reads the entries from the
/// database.
const WINDOW_BYTES: u64 = 8 << 20;

/// An idle leader raises the head's beat this many times per election timeout.
const BEATS_PER_TIMEOUT: u32 = 5;

/// The member that should lead after a resignation.
#[derive(Clone, Copy)]
pub(super) enum Successor {
    /// This member, which gets a [`Message::Handover`].
    Member(u64),
    /// The member that claims first.
    Any,
}

impl Successor {
    /// Converts an id from the host, where 0 names no member.
    pub(super) fn from_id(id: u64) -> Self {
        optional_id(id).map_or(Successor::Any, Successor::Member)
    }
}

/// The followers that get a broadcast.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Recipients {
    /// Every follower. Heartbeats go to all, so that a follower that returns finds the leader.
    All,
    /// The followers that have responded within the election timeout.
    Responsive,
}

/// The state of a leader during one term.
pub(super) struct Leading {
    /// The confirmed end of the log.
    last: Position,
    /// The head's beat after the last confirmed write.
    beat: u64,
    pending: Option<PendingAppend>,
    /// Whether an entry of this term is confirmed.
    is_established: bool,
    /// Whether the write timeout has passed without a confirmed write. It stays set for the rest of the term.
    is_stalled: bool,
    /// When the last write was confirmed.
    confirmed_at: Duration,
    /// The end of the exclusive period.
    exclusive_until: Duration,
    /// How far a replaced primary's beat may be ahead; see [`Leading::extend_exclusive_period`].
    unsettled_beats: u32,
    /// Whether no closing row follows the last entries yet; see [`Replica::next_batch`].
    is_open_ended: bool,
    next_heartbeat: Duration,
    /// Present once this leader has decided to resign.
    successor: Option<Successor>,
    /// The bytes appended in this term, for flow control.
    offset: u64,
    followers: BTreeMap<u64, Follower>,
}

/// An append that is in flight, or has failed and will be repeated.
struct PendingAppend {
    batch: Batch,
    /// The append's confirmation releases the reads numbered below this.
    reads_end: u64,
}

/// The leader's record of another member.
#[derive(Default)]
struct Follower {
    /// The last index that the follower has reported as delivered.
    index: u64,
    /// The highest [`Leading::offset`] that the follower has acknowledged.
    offset: u64,
    heard_at: Option<Duration>,
    added_at: Duration,
}

impl Follower {
    fn silence(&self, now: Duration) -> Duration {
        now.saturating_sub(self.heard_at.unwrap_or(self.added_at))
    }
}

impl Leading {
    /// Whether the term is established and has not stalled. Only then is this member reported as the leader.
    pub(super) fn is_serving(&self) -> bool {
        self.is_established && !self.is_stalled
    }

    pub(super) fn next_heartbeat(&self) -> Duration {
        self.next_heartbeat
    }

    /// Extends the exclusive period after a confirmed append, unless that append only makes up for a failed
    /// one.
    ///
    /// Each failed append may have raised the beat on a primary that was then replaced. A follower that saw
    /// such a beat started its election timer then, and does not restart the timer when the new primary
    /// reaches the same beat.
    fn extend_exclusive_period(&mut self, until: Duration) {
        if self.unsettled_beats > 0 {
            self.unsettled_beats -= 1;
        } else {
            self.exclusive_until = until;
        }
    }
}

impl<R> Replica<R> {
    /// If this member leads, resigns in favour of `successor`.
    pub fn transfer(&mut self, successor: u64) {
        self.plan_resignation(Successor::from_id(successor));
    }

    /// Makes this leader resign as soon as no append is pending.
    fn plan_resignation(&mut self, successor: Successor) {
        if let Some(leading) = &mut self.leading {
            leading.successor = Some(successor);
        }
    }

    /// The end of the log and the other members, if this member leads.
    pub fn followers(&self) -> Option<(u64, Vec<FollowerStatus>)> {
        let leading = self.leading.as_ref().filter(|leading| leading.is_serving())?;
        let status = |(id, follower): (&u64, &Follower)| {
            let silence = follower.silence(self.now);
            let is_active = follower.heard_at.is_some() && silence < self.election_timeout;
            FollowerStatus { id: *id, index: follower.index, silence, is_active }
        };
        Some((leading.last.index, leading.followers.iter().map(status).collect()))
    }

    /// Becomes the leader after a confirmed claim, unless the new `head` raises a doubt or its term is
    /// already outdated.
    pub(super) fn on_claimed(&mut self, evidence: Evidence, head: Head) {
        if !self.check_head(evidence, &head) || head.term <= self.term {
            return;
        }
        // A durable claim makes all earlier commits durable.
        self.confirm(&Batch::new(head.term, head.last, &[]), BatchTerm::New);
        if self.is_in_doubt() {
            return;
        }
        debug_assert!(self.leading.is_none(), "only a follower claims a term");
        self.term = head.term;
        self.registrations.begin_term(self.now);
        self.leading = Some(Leading {
            last: head.last,
            beat: head.beat,
            pending: None,
            is_established: false,
            is_stalled: false,
            confirmed_at: self.now,
            exclusive_until: Duration::ZERO,
            unsettled_beats: 0,
            is_open_ended: false,
            next_heartbeat: self.now,
            successor: None,
            offset: 0,
            followers: BTreeMap::new(),
        });
        self.update_followers();
    }

    /// Starts to track the members that this leader has no record of yet.
    pub(super) fn update_followers(&mut self) {
        let Some(leading) = &mut self.leading else { return };
        for id in self.members.iter().filter(|id| **id != self.config.member.id) {
            leading.followers.entry(*id).or_insert(Follower { added_at: self.now, ..Follower::default() });
        }
    }

    /// Records a follower's progress. An unknown sender is a member that is about to join, and is tracked
    /// too.
    pub(super) fn on_ack(&mut self, from: u64, term: u64, offset: u64, index: u64) {
        let Some(leading) = &mut self.leading else { return };
        let follower = leading.followers.entry(from).or_default();
        follower.index = index;
        follower.heard_at = Some(self.now);
        if term == self.term {
            follower.offset = follower.offset.max(offset);
        } else {
            // The sender does not follow this term yet. An immediate heartbeat tells it who leads.
            leading.next_heartbeat = self.now;
        }
    }

    /// Ends this member's term, if it has one. A pending batch is dropped and not proposed again: it may be
    /// in the log already, and would then be applied twice.
    pub(super) fn step_down(&mut self) {
        if let Some(leading) = self.leading.take() {
            self.following =
                Following::after_leading(self.term, leading.beat, self.now, self.election_timeout);
            self.reads.forget_request();
            self.reject_fenced();
        }
    }

    /// Handles the confirmation of the pending append, whose last attempt started at `began`.
    pub(super) fn on_appended(&mut self, began: Duration, beat: u64) {
        let Some(leading) = &mut self.leading else { return };
        let Some(PendingAppend { batch, reads_end }) = leading.pending.take() else { return };
        assert_eq!(batch.previous, leading.last, "a leader appends one batch at a time, at the end");
        leading.last = batch.last;
        leading.beat = beat;
        leading.is_established = true;
        leading.confirmed_at = self.now;
        leading.extend_exclusive_period(began + self.election_timeout / 2);
        leading.offset += batch.data.len() as u64;
        let is_stalled = leading.is_stalled;
        self.broadcast(&batch, Recipients::Responsive);
        self.confirm(&batch, BatchTerm::Current);
        // The append was conditional on this term, so it proves that no later term had begun when the reads
        // below `reads_end` arrived.
        self.release_reads(reads_end, batch.last.index);
        if is_stalled {
            self.step_down();
            // The append shows that no other member has taken over, so this member claims the next term at
            // once.
            self.following = Following::after_leading(self.term, beat, self.now, Duration::ZERO);
        }
    }

    /// Counts a failed append. The batch stays pending: only a successful repetition can show that it is
    /// durable.
    pub(super) fn on_append_failed(&mut self) {
        if let Some(leading) = &mut self.leading {
            leading.unsettled_beats = leading.unsettled_beats.saturating_add(1);
        }
    }

    /// Ends the exclusive period after a failure in the read lane, so that an append releases the waiting
    /// reads instead.
    pub(super) fn on_read_failed(&mut self) {
        if let Some(leading) = &mut self.leading {
            leading.exclusive_until = Duration::ZERO;
        }
    }

    /// Starts the leader's work that is due: a heartbeat, a proof for waiting reads, and the next write.
    pub(super) fn lead(&mut self, is_awaited: &dyn Fn(u64) -> bool) {
        let now = self.now;
        let is_in_doubt = self.is_in_doubt();
        let write_timeout = self.write_timeout();
        let Some(leading) = &mut self.leading else { return };
        // Only an established term can stall. The first append may wait long behind the claims of other
        // members, and no lease expires before that append is confirmed.
        if leading.is_established && now >= leading.confirmed_at + write_timeout {
            leading.is_stalled = true;
        }
        let last_index = leading.last.index;
        let is_exclusive = now < leading.exclusive_until && !is_in_doubt;
        debug_assert!(
            !is_exclusive || leading.is_established,
            "a read of the head proves leadership only after a confirmed append"
        );

        if leading.is_stalled {
            self.reject_fenced();
        } else if leading.is_established && now >= leading.next_heartbeat {
            self.send_heartbeat();
            self.consider_giving_way();
        }
        if is_exclusive && self.reads.is_waiting() && self.read_lane.is_free(now) {
            self.read_head(Some(Round { term: self.term, reads_end: self.reads.end(), index: last_index }));
        }
        if self.write_lane.is_free(now) {
            let reads_need_append = !is_exclusive && self.reads.is_waiting();
            self.write(reads_need_append, is_awaited);
        }
    }

    /// Sends the end of the log to all followers, after forgetting the silent ones that are not in the member
    /// list.
    fn send_heartbeat(&mut self) {
        let Some(leading) = &mut self.leading else { return };
        leading.next_heartbeat = self.now + self.config.heartbeat;
        leading.followers.retain(|id, follower| {
            self.members.contains(id) || follower.silence(self.now) < self.election_timeout
        });
        let heartbeat = Batch::new(self.term, leading.last, &[]);
        self.broadcast(&heartbeat, Recipients::All);
    }

    /// Plans a resignation if this leader is cut off from most members (see `registrations`) or from the records
    /// (see `attachment`).
    fn consider_giving_way(&mut self) {
        let Some(leading) = &self.leading else { return };
        if leading.successor.is_some() {
            return;
        }
        let reach = self.reach();
        self.update_yields(reach);
        if reach.is_outnumbered() {
            self.plan_resignation(Successor::Any);
        } else if let Some(successor) = self.successor_if_detached() {
            self.plan_resignation(successor);
        }
    }

    /// Starts the next write, if one is due. A failed append is repeated before anything else, because its
    /// outcome decides where the log ends.
    fn write(&mut self, reads_need_append: bool, is_awaited: &dyn Fn(u64) -> bool) {
        let Some(leading) = &self.leading else { return };
        if let Some(failed) = &leading.pending {
            let batch = failed.batch.clone();
            self.append(batch);
        } else if let Some(successor) = leading.successor {
            self.resign(successor);
        } else if !self.can_lead {
            self.resign(Successor::Any);
        } else if let Some(batch) = self.next_batch(reads_need_append, is_awaited) {
            self.append(batch);
        }
    }

    /// Builds the next batch from the waiting proposals; `None` if no append is due.
    ///
    /// An empty batch raises the beat, but adds no row. A *stranded* member, which reaches the database but
    /// not the leader, delivers a row only when another row follows it. So while any member is stranded, the
    /// first idle append adds a *closing row*, which holds one empty entry.
    fn next_batch(&mut self, reads_need_append: bool, is_awaited: &dyn Fn(u64) -> bool) -> Option<Batch> {
        let Leading { last, is_established, is_open_ended, confirmed_at, .. } = *self.leading.as_ref()?;
        let mut entries = Vec::new();
        if !is_established {
            entries.push(Entry::Data(Bytes::new()));
        }
        // Entries that this member cannot apply yet would only lengthen the log.
        if self.delivery.is_keeping_up() {
            self.take_proposals(&mut entries, is_awaited);
        }
        let is_beat_due = self.now >= confirmed_at + self.election_timeout / BEATS_PER_TIMEOUT;
        if entries.is_empty() && !reads_need_append && !is_beat_due {
            return None;
        }
        let needs_closing_row = entries.is_empty() && is_open_ended && !self.stranded().is_empty();
        let leading = self.leading.as_mut()?;
        if needs_closing_row {
            entries.push(Entry::Data(Bytes::new()));
            leading.is_open_ended = false;
        } else if !entries.is_empty() {
            leading.is_open_ended = true;
        }
        Some(Batch::new(self.term, last, &entries))
    }

    /// Starts an append, which is also the proof of leadership for all reads that have arrived so far.
    fn append(&mut self, batch: Batch) {
        debug_assert_eq!(batch.term, self.term, "a leader appends only in its own term");
        debug_assert!(
            self.leading.as_ref().is_some_and(|leading| leading.last == batch.previous),
            "an append continues the confirmed log"
        );
        if let Some(leading) = &mut self.leading {
            leading.pending = Some(PendingAppend { batch: batch.clone(), reads_end: self.reads.end() });
        }
        assert!(self.write_lane.call.is_none(), "only one write is in flight");
        self.write_lane.call = Some(WriteCall::Append { began: self.now });
        self.emit(Output::Call(Call::Append(batch)));
    }

    /// Steps down, and then vacates the head, so that the next leader need not wait for an election timeout.
    fn resign(&mut self, successor: Successor) {
        debug_assert!(self.write_lane.call.is_none(), "only one write is in flight");
        self.step_down();
        self.write_lane.call = Some(WriteCall::Resign(successor));
        self.emit(Output::Call(Call::Resign { term: self.term }));
    }

    /// Sends the confirmed `batch` to `recipients`. A follower whose window is full gets only the batch's end
    /// position, and reads the entries from the database.
    fn broadcast(&mut self, batch: &Batch, recipients: Recipients) {
        let Some(leading) = &self.leading else { return };
        let Leading { beat, offset, .. } = *leading;
        let timeout_ms = self.config.member.timeout_ms;
        let offset_before_batch = offset - batch.data.len() as u64;
        let mut messages = Vec::new();
        for (id, follower) in &leading.followers {
            if recipients == Recipients::All || follower.silence(self.now) < self.election_timeout {
                let has_room = offset_before_batch.saturating_sub(follower.offset)
                    < Limit::DatastoreWindowBytes.cap(WINDOW_BYTES);
                CodePath::DatastoreWindowFull.taken_if(!has_room);
                let batch = if has_room { batch.clone() } else { Batch::new(self.term, batch.last, &[]) };
                messages.push((*id, Message::Commit(Commit { batch, beat, timeout_ms, offset })));
            }
        }
        for (id, message) in messages {
            self.send(id, message);
        }
    }
}
