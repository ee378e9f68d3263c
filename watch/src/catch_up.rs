//! Serves lagging watchers from the history.
//!
//! The work is done in *rounds*. A round takes all waiting watchers, its [participants](Participant), and
//! reads for them up to the revision at which it began. A *pass* reads consecutive chunks of the history, and
//! delivers each chunk to every participant that needs it. A range whose events the store can find in its key
//! index gets passes of its own. All other participants share scans, which have up to three [starts](Start).
//!
//! The hub's lock is held for a few watchers at a time, and never during a read. Publishing and stream
//! requests continue in between, so each watcher's state is checked again before delivery. Events that are
//! published meanwhile are kept in a [`Gap`], so that a watcher can become synced although writes go on.

use crate::{
    CatchUp, HistoryError, Hub, ReadLimit,
    gap::Gap,
    matcher::Matcher,
    round::{Participant, Stage},
};
use oxetcd_api::{Event, KeyRange};
use std::collections::HashMap;

/// Limits of one read. The revision limit is etcd's per response; the byte limit keeps queued replies small.
const CHUNK_LIMIT: ReadLimit = ReadLimit { revisions: 1000, size_bytes: 1 << 20 };
/// Watchers handled under one hold of the lock.
const LOCK_STEP: usize = 64;
/// A pass may read one more chunk for this many watchers, which amortizes the cost of gathering them.
const WATCHERS_PER_READ: usize = 32;

/// How a pass reads the history.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Access {
    Index,
    Scan,
}

/// The watcher at whose revision a pass starts.
#[derive(Clone, Copy)]
enum Start {
    /// One near the current revision, so that an almost synced watcher never waits for one far behind.
    NearlySynced,
    /// The one furthest behind. Its pass picks up the others on its way, so that they share the reads.
    FurthestBehind,
    /// The one that has waited longest, so that none starves.
    LongestWait,
}

impl Hub {
    /// Serves watchers that are behind, in at most `max_rounds` rounds. A round reads a few bounded chunks of
    /// the history (up to 1,000 revisions or about 1 MiB each), and more if many watchers wait.
    ///
    /// Call it from one thread whenever the hub's waker was called, and again at once while it returns
    /// [`CatchUp::More`]. It may read from disk; the hub's lock is not held during the read.
    pub fn catch_up(&self, max_rounds: usize) -> CatchUp {
        self.catch_up_with_pauses(max_rounds, &|_| {})
    }

    /// As [`Hub::catch_up`]. After each read that leaves the hub [overdrawn](Hub::is_overdrawn) it calls
    /// `pause` with the bytes read, and with no lock held.
    pub fn catch_up_with_pauses(&self, max_rounds: usize, pause: &dyn Fn(usize)) -> CatchUp {
        for _ in 0..max_rounds {
            let mut participants = self.gather();
            if participants.is_empty() {
                break;
            }
            let to = self.open_gap(&participants);
            let outcome = self
                .look_up(&mut participants, to, pause)
                .and_then(|()| self.scan(&mut participants, to, pause));
            for step in participants.chunks_mut(LOCK_STEP) {
                self.locked(|state| {
                    for participant in step.iter_mut() {
                        state.release(participant);
                    }
                });
            }
            // Frees the gap without the lock.
            drop(self.locked(|state| state.gap.take()));
            match outcome {
                Ok(()) => {}
                // Record the compaction. The next round cancels the watchers that are behind it.
                Err(HistoryError::Compacted(revision)) if participants.iter().any(|m| m.next < revision) => {
                    self.locked(|state| state.compacted = state.compacted.max(revision));
                }
                Err(_) => return CatchUp::Failed,
            }
        }
        // Bypass `locked`, which would call the waker: moving watchers has set the wake-up flag, but the
        // catch-up thread is already running.
        let mut state = self.state().lock();
        state.take_wake();
        if state.ready_len() > 0 { CatchUp::More } else { CatchUp::Idle }
    }

    /// Takes the waiting watchers, longest wait first.
    fn gather(&self) -> Vec<Participant> {
        let compacted = self.history().compacted_revision();
        let waiting = self.locked(|state| {
            state.compacted = state.compacted.max(compacted);
            state.ready_len()
        });
        let mut participants = Vec::with_capacity(waiting);
        for _ in 0..waiting.div_ceil(LOCK_STEP) {
            self.locked(|state| state.take_ready(LOCK_STEP, &mut participants));
        }
        participants
    }

    /// Begins to record the new events of the participants. Returns the last revision that they must read
    /// from the history.
    fn open_gap(&self, participants: &[Participant]) -> i64 {
        let gap = Gap::new(participants.iter().map(|participant| &participant.range), self.read_limit());
        self.locked(|state| {
            state.gap.insert(gap).start = state.current + 1;
            state.current
        })
    }

    /// The limits of one read, within a stream's share of the memory.
    fn read_limit(&self) -> ReadLimit {
        let share_bytes = self.budget().share_bytes().unwrap_or(usize::MAX);
        ReadLimit { size_bytes: CHUNK_LIMIT.size_bytes.min(share_bytes), ..CHUNK_LIMIT }
    }

    /// Serves the participants whose ranges the store can look up in its index.
    fn look_up(
        &self,
        participants: &mut [Participant],
        to: i64,
        pause: &dyn Fn(usize),
    ) -> Result<(), HistoryError> {
        let mut numbers: HashMap<KeyRange, usize> = HashMap::new();
        let mut groups: Vec<Vec<&mut Participant>> = Vec::new();
        for participant in participants.iter_mut().filter(|participant| !participant.needs_scan) {
            let number = *numbers.entry(participant.range.clone()).or_insert(groups.len());
            groups.resize_with(groups.len().max(number + 1), Vec::new);
            groups[number].push(participant);
        }
        for mut group in groups {
            // Earlier groups may have filled the sinks.
            for step in group.chunks_mut(LOCK_STEP) {
                self.locked(|state| {
                    for participant in step.iter_mut() {
                        state.block_if_full(participant);
                    }
                });
            }
            self.serve(&mut group, to, Access::Index, pause)?;
        }
        Ok(())
    }

    /// Serves the other participants from scans.
    fn scan(
        &self,
        participants: &mut [Participant],
        to: i64,
        pause: &dyn Fn(usize),
    ) -> Result<(), HistoryError> {
        let mut rest: Vec<&mut Participant> =
            participants.iter_mut().filter(|participant| participant.needs_scan).collect();
        self.serve(&mut rest, to, Access::Scan, pause)
    }

    /// Runs up to one pass from each [`Start`]. If the index cannot serve the participants, marks them for a
    /// scan.
    fn serve(
        &self,
        participants: &mut [&mut Participant],
        to: i64,
        access: Access,
        pause: &dyn Fn(usize),
    ) -> Result<(), HistoryError> {
        let near = to - CHUNK_LIMIT.revisions as i64;
        for start in [Start::NearlySynced, Start::FurthestBehind, Start::LongestWait] {
            let mut waiting = participants.iter().filter(|m| m.stage == Stage::Waiting).map(|m| m.next);
            let from = match start {
                Start::NearlySynced => waiting.filter(|next| *next > near).min(),
                Start::FurthestBehind => waiting.min(),
                Start::LongestWait => waiting.next(),
            };
            let Some(from) = from else { continue };
            let mut covered: Vec<&mut Participant> = participants
                .iter_mut()
                .filter(|participant| {
                    participant.stage != Stage::Gone && (from..=to).contains(&participant.next)
                })
                .map(|participant| &mut **participant)
                .collect();
            if !self.pass(&mut covered, from, to, access, pause)? {
                for participant in participants.iter_mut() {
                    participant.needs_scan = true;
                }
                break;
            }
        }
        Ok(())
    }

    /// Reads consecutive chunks from revision `from` on, and delivers them. No participant may be behind
    /// `from`, or it would skip events. Returns `false` if the index cannot serve the range.
    fn pass(
        &self,
        participants: &mut [&mut Participant],
        mut from: i64,
        to: i64,
        access: Access,
        pause: &dyn Fn(usize),
    ) -> Result<bool, HistoryError> {
        debug_assert!(
            participants.iter().all(|participant| participant.next >= from),
            "a pass skips no event of its participants"
        );
        let mut matcher = Matcher::new(participants);
        let range = matcher.range().clone();
        let mut present = participants.len();
        let mut outcome = Ok(true);
        for _ in 0..participants.len().div_ceil(WATCHERS_PER_READ) {
            let limit = self.read_limit();
            let mut read_bytes = 0;
            let take = &mut |event: Event| {
                read_bytes += event.kv.len();
                matcher.take(event, from..=to);
            };
            let read = match access {
                Access::Index => self.history().indexed_events(&range, from, to, limit, take),
                Access::Scan => Some(self.history().events(&range, from, to, limit, take)),
            };
            let Some(Ok(next)) = read else {
                outcome = read.transpose().map(|_| false);
                break;
            };
            // The clamp keeps a history that breaks its contract from stalling the pass or overshooting the
            // round.
            from = next.clamp(from + 1, to + 1);
            let matches = matcher.finish(self.budget());
            for receivers in matches.receivers.chunks(LOCK_STEP) {
                let step = matches.select(receivers, participants);
                self.locked(|state| {
                    for (at, events) in &step {
                        state.deliver(participants[*at], events, from);
                        present -= usize::from(participants[*at].stage == Stage::Gone);
                    }
                });
            }
            drop(matches);
            if self.is_overdrawn() {
                pause(read_bytes);
            }
            if from > to || present == 0 {
                break;
            }
        }
        for participant in participants.iter_mut() {
            participant.advance(from);
        }
        if let Err(error) = &outcome
            && matches!(error, HistoryError::Lost(_))
        {
            // A participant that starts later may be past the loss. It gets a read of its own in a later
            // pass.
            for participant in participants.iter_mut().filter(|participant| participant.next <= from) {
                self.locked(|state| state.end(participant, error.to_string()));
            }
            return Ok(true);
        }
        outcome
    }
}
