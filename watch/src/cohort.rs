//! The watchers that one round of catching up serves.
//!
//! The round works on copies, without the hub's lock. A watcher's own state changes only when it is given events, and
//! when the round releases it.

use crate::{
    chunk::{EventSet, Filter},
    gap::Missed,
    state::State,
    watcher::{Status, Ticket},
};
use oxetcd_api::KeyRange;

/// The progress of a cohort's watcher in the current round.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Stage {
    /// No read has reached it.
    Waiting,
    /// The watcher has advanced.
    Served,
    /// The watcher was canceled or blocked.
    Gone,
}

/// One watcher of a round.
pub(crate) struct Member {
    key: usize,
    /// Identifies this wait: the watcher may be canceled meanwhile, and its slot reused.
    ticket: Ticket,
    /// The first revision that was not read for it.
    pub(crate) next: i64,
    pub(crate) filter: Filter,
    pub(crate) range: KeyRange,
    pub(crate) needs_scan: bool,
    pub(crate) stage: Stage,
}

impl Member {
    /// Records that it has all its events before revision `next`.
    pub(crate) fn advance(&mut self, next: i64) {
        if self.stage != Stage::Gone && self.next < next {
            (self.next, self.stage) = (next, Stage::Served);
        }
    }
}

impl State {
    /// Takes up to `max` watchers from the ready queue, and adds those that need a read to `members`.
    pub(crate) fn enlist(&mut self, max: usize, members: &mut Vec<Member>) {
        for _ in 0..max {
            let Some((ticket, key)) = self.first_ready() else { return };
            if self.start_reading(key) {
                let watcher = &self.watchers[key];
                members.push(Member {
                    key,
                    ticket,
                    next: watcher.next,
                    filter: watcher.options.filter,
                    range: watcher.options.range.clone(),
                    needs_scan: watcher.needs_scan,
                    stage: Stage::Waiting,
                });
            }
        }
    }

    fn is_reading(&self, member: &Member) -> bool {
        let status = self.watchers.get(member.key).map(|watcher| watcher.status);
        member.stage != Stage::Gone && status == Some(Status::Reading(member.ticket))
    }

    /// Takes a member out of the round if its sink is full.
    pub(crate) fn block_if_full(&mut self, member: &mut Member) {
        if self.is_reading(member) && self.watchers[member.key].sink.room_within(&self.budget) == 0 {
            self.block(member.key);
            member.stage = Stage::Gone;
        }
    }

    /// Gives a member its events of a read that ended before revision `next`. `header_rev` is for the reply's header.
    pub(crate) fn deliver(&mut self, member: &mut Member, events: &EventSet, next: i64, header_rev: i64) {
        if !self.is_reading(member) {
            member.stage = Stage::Gone;
            return;
        }
        let watcher = &mut self.watchers[member.key];
        if watcher.offer(events, header_rev, next, &self.budget).is_ok() {
            self.events_sent += events.len() as u64;
            return member.advance(next);
        }
        // The sink refused the events. Resume at the first of them, so that the earlier history is not read again.
        watcher.next = events.get(0).0.revision.main;
        watcher.needs_scan = member.needs_scan;
        self.block(member.key);
        member.stage = Stage::Gone;
    }

    /// If the round has read everything for a member, gives it the events that were published since.
    fn close_gap(&mut self, member: &mut Member) {
        let Some(gap) = self.gap.as_mut().filter(|gap| gap.start == member.next) else { return };
        let next = self.current + 1;
        match gap.missed(&member.range, member.filter, &self.budget) {
            None => {}
            Some(Missed::Nothing) => member.advance(next),
            Some(Missed::Events(events)) => self.deliver(member, &events, next, self.current),
            Some(Missed::From(revision)) => member.advance(revision),
        }
    }

    /// Cancels a member's watcher, and tells its client the reason.
    pub(crate) fn end(&mut self, member: &mut Member, reason: String) {
        if self.is_reading(member) {
            let watcher = &self.watchers[member.key];
            let body = crate::ReplyBody::Ended(reason.into());
            watcher.sink.send_control(crate::WatchReply::new(watcher.id, self.current, body));
            self.remove(member.key);
        }
        member.stage = Stage::Gone;
    }

    /// Ends the round for a member. One that was not served keeps its position in the queue.
    pub(crate) fn release(&mut self, member: &mut Member) {
        self.close_gap(member);
        if !self.is_reading(member) {
            return;
        }
        let watcher = &mut self.watchers[member.key];
        (watcher.next, watcher.needs_scan) = (member.next, member.needs_scan);
        if member.stage == Stage::Served {
            self.settle_in_turn(member.key)
        } else {
            self.stop_reading(member.key)
        }
    }
}
