//! The watchers that one round of catching up serves.
//!
//! The round works on copies, without the hub's lock. A watcher's own state changes only when it is given
//! events, and when the round releases it.

use crate::{
    ReplyBody, WatchReply,
    chunk::{EventSet, Filter},
    gap::Missed,
    state::State,
    watcher::{Status, Ticket},
};
use oxetcd_api::KeyRange;

/// The progress of a participant in its round.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Stage {
    /// No read has reached the watcher.
    Waiting,
    /// The watcher has advanced.
    Served,
    /// The watcher was canceled or blocked.
    Gone,
}

/// A round's copy of one watcher.
pub(crate) struct Participant {
    key: usize,
    /// Identifies this wait: the watcher may be canceled meanwhile, and its slot reused.
    ticket: Ticket,
    /// The first revision that was not read for the watcher.
    pub(crate) next: i64,
    pub(crate) filter: Filter,
    pub(crate) range: KeyRange,
    pub(crate) needs_scan: bool,
    pub(crate) stage: Stage,
}

impl Participant {
    /// Records that the watcher has all its events before revision `next`.
    pub(crate) fn advance(&mut self, next: i64) {
        if self.stage != Stage::Gone && self.next < next {
            (self.next, self.stage) = (next, Stage::Served);
        }
    }
}

impl State {
    /// Takes up to `max` watchers from the ready queue, and adds those that need a read to `participants`.
    pub(crate) fn take_ready(&mut self, max: usize, participants: &mut Vec<Participant>) {
        for _ in 0..max {
            let Some((ticket, key)) = self.first_ready() else { return };
            if self.start_reading(key) {
                let watcher = &self.watchers[key];
                participants.push(Participant {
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

    /// Whether the participant's watcher still waits for this round. The ticket tells it from a new watcher
    /// in the same slot, which must not get the old one's events.
    fn is_reading(&self, participant: &Participant) -> bool {
        let status = self.watchers.get(participant.key).map(|watcher| watcher.status);
        participant.stage != Stage::Gone && status == Some(Status::Reading(participant.ticket))
    }

    /// Takes a participant out of the round if its sink is full.
    pub(crate) fn block_if_full(&mut self, participant: &mut Participant) {
        if self.is_reading(participant) && self.watchers[participant.key].sink.room_within(&self.budget) == 0
        {
            self.block(participant.key);
            participant.stage = Stage::Gone;
        }
    }

    /// Gives a participant its events of a read that ended before revision `next`.
    pub(crate) fn deliver(&mut self, participant: &mut Participant, events: &EventSet, next: i64) {
        if !self.is_reading(participant) {
            participant.stage = Stage::Gone;
            return;
        }
        let watcher = &mut self.watchers[participant.key];
        if watcher.offer(events, next, &self.budget).is_ok() {
            self.events_sent += events.len() as u64;
            return participant.advance(next);
        }
        // The sink refused the events. Resume at the first of them, so that the earlier history is not read
        // again.
        watcher.next = events.get(0).0.revision.main;
        watcher.needs_scan = participant.needs_scan;
        self.block(participant.key);
        participant.stage = Stage::Gone;
    }

    /// Gives a participant the events that were published during the round, if it has all earlier ones.
    fn close_gap(&mut self, participant: &mut Participant) {
        let Some(gap) = self.gap.as_mut().filter(|gap| gap.start == participant.next) else { return };
        let next = self.current + 1;
        match gap.missed(&participant.range, participant.filter, &self.budget) {
            None => {}
            Some(Missed::Nothing) => participant.advance(next),
            Some(Missed::Events(events)) => self.deliver(participant, &events, next),
            Some(Missed::From(revision)) => participant.advance(revision),
        }
    }

    /// Cancels a participant's watcher, and tells its client the reason.
    pub(crate) fn end(&mut self, participant: &mut Participant, reason: String) {
        if self.is_reading(participant) {
            let watcher = &self.watchers[participant.key];
            watcher.sink.send_control(WatchReply::new(watcher.id, 0, ReplyBody::Ended(reason.into())));
            self.remove(participant.key);
        }
        participant.stage = Stage::Gone;
    }

    /// Ends the round for a participant. A watcher that was not served keeps its position in the queue.
    pub(crate) fn release(&mut self, participant: &mut Participant) {
        self.close_gap(participant);
        if !self.is_reading(participant) {
            return;
        }
        let watcher = &mut self.watchers[participant.key];
        debug_assert!(participant.next >= watcher.next, "a round never moves a watcher back");
        (watcher.next, watcher.needs_scan) = (participant.next, participant.needs_scan);
        if participant.stage == Stage::Served {
            self.sync_or_requeue_fairly(participant.key)
        } else {
            self.stop_reading(participant.key)
        }
    }
}
