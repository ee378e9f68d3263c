//! The proptest strategy for schedules, and how a failing schedule shrinks.
//!
//! Shrinking edits the list of disturbances that the failing run has met. An edit is kept if the test still
//! fails. Every edit makes the list shorter, or a disturbance earlier, briefer or milder, so the process ends.

use super::schedule::{DURATIONS_MS, Fault, Log, OUTAGES_MS, Schedule};
use proptest::{
    arbitrary::{Arbitrary, any},
    strategy::{NewTree, Strategy, ValueTree},
    test_runner::TestRunner,
};
use std::{iter, ops::Range};

/// The strategy that `any::<Schedule>()` returns.
#[derive(Clone, Copy, Debug)]
pub struct Schedules {
    /// The length of the test without faults, or 0 if it is unknown.
    pub(super) length: u16,
}

impl Arbitrary for Schedule {
    type Parameters = ();
    type Strategy = Schedules;

    fn arbitrary_with((): ()) -> Schedules {
        Schedules { length: 0 }
    }
}

impl Strategy for Schedules {
    type Tree = Box<dyn ValueTree<Value = Schedule>>;
    type Value = Schedule;

    fn new_tree(&self, runner: &mut TestRunner) -> NewTree<Self> {
        let current = Schedule::for_length(any::<u64>().new_tree(runner)?.current(), self.length);
        Ok(Box::new(Shrinker {
            current,
            best: Log::new(),
            edits: Vec::new(),
            next: 0,
            untried: 0,
            is_done: false,
        }))
    }
}

/// A change to a list of disturbances. Numbers are positions in that list.
enum Edit {
    RemoveDelays,
    Remove(Range<usize>),
    /// Removes a fault, and moves the client's later disturbances one point earlier. They then hit the same
    /// calls as before if the fault had caused one retry.
    RemoveWithRetry(usize),
    /// Removes a disturbance, and gives its client's other disturbances to another client and vice versa.
    /// Clients often run the same code, and the disturbance may only have made them swap roles.
    RemoveAndSwap {
        at: usize,
        other: usize,
    },
    /// Replaces an outage with the loss of one request.
    LoseRequest(usize),
    MoveEarlier {
        at: usize,
        points: u64,
    },
    Shorten {
        at: usize,
        duration_ms: u64,
    },
}

impl Edit {
    /// Lists the edits of `log`, with those that remove the most first.
    fn all(log: &Log) -> Vec<Edit> {
        let mut edits = Vec::new();
        if log.iter().any(|(_, disturbance)| disturbance.fault.is_none()) {
            edits.push(Edit::RemoveDelays);
        }
        let mut length = log.len();
        while length > 0 {
            let starts = (0..log.len()).step_by(length);
            edits.extend(starts.map(|start| Edit::Remove(start..log.len().min(start + length))));
            length /= 2;
        }
        for (at, (point, disturbance)) in log.iter().enumerate() {
            edits.extend(disturbance.fault.map(|_| Edit::RemoveWithRetry(at)));
            edits.extend((disturbance.fault == Some(Fault::Outage)).then_some(Edit::LoseRequest(at)));
            let neighbors = [point.client - 1, point.client + 1];
            edits.extend(neighbors.map(|other| Edit::RemoveAndSwap { at, other }));
            let halves = iter::successors(Some(point.number), |points| Some(points / 2));
            let distances = halves.take_while(|points| *points > 3).chain(1..=point.number.min(3));
            edits.extend(distances.map(|points| Edit::MoveEarlier { at, points }));
            let durations = DURATIONS_MS
                .into_iter()
                .chain(OUTAGES_MS.into_iter().filter(|long| !DURATIONS_MS.contains(long)));
            let shorter = durations.filter(|duration_ms| *duration_ms < disturbance.duration_ms);
            edits.extend(shorter.map(|duration_ms| Edit::Shorten { at, duration_ms }));
        }
        edits
    }

    fn apply(&self, mut log: Log) -> Log {
        match *self {
            Edit::RemoveDelays => log.retain(|(_, disturbance)| disturbance.fault.is_some()),
            Edit::Remove(ref range) => drop(log.drain(range.clone())),
            Edit::RemoveWithRetry(at) => {
                let (removed, _) = log.remove(at);
                for (point, _) in log[at..].iter_mut().filter(|(point, _)| point.client == removed.client) {
                    point.number = point.number.saturating_sub(1);
                }
            }
            Edit::RemoveAndSwap { at, other } => {
                let (removed, _) = log.remove(at);
                for (point, _) in &mut log {
                    if point.client == removed.client {
                        point.client = other;
                    } else if point.client == other {
                        point.client = removed.client;
                    }
                }
            }
            Edit::LoseRequest(at) => {
                log[at].1.fault = Some(Fault::LostRequest);
                log[at].1.duration_ms = DURATIONS_MS[0];
            }
            Edit::MoveEarlier { at, points } => log[at].0.number -= points,
            Edit::Shorten { at, duration_ms } => log[at].1.duration_ms = duration_ms,
        }
        log
    }
}

/// Goes round the edits of the smallest failing schedule, until a whole round has brought no progress.
struct Shrinker {
    /// The schedule that proptest is to run.
    current: Schedule,
    /// The disturbances of the smallest schedule that has failed.
    best: Log,
    edits: Vec<Edit>,
    /// The position of the next edit to try.
    next: usize,
    /// How many of the edits have not been tried on `best`.
    untried: usize,
    is_done: bool,
}

impl Shrinker {
    /// Makes the next candidate current, or else the best schedule.
    fn propose(&mut self) {
        self.is_done = self.untried == 0;
        let mut log = self.best.clone();
        if !self.is_done {
            self.next %= self.edits.len();
            log = self.edits[self.next].apply(log);
            self.next += 1;
            self.untried -= 1;
        }
        self.current = self.current.shrunk_to(log);
    }
}

impl ValueTree for Shrinker {
    type Value = Schedule;

    fn current(&self) -> Schedule {
        self.current.clone()
    }

    /// proptest calls this when the current schedule has failed.
    fn simplify(&mut self) -> bool {
        let Some(log) = self.current.recorded().filter(|_| !self.is_done) else { return false };
        // After a large gain, coarse edits are promising again. Otherwise the edits that have just been
        // rejected would most likely be rejected again, so they come last.
        self.next = if log.len() * 2 <= self.best.len() { 0 } else { self.next.saturating_sub(1) };
        self.edits = Edit::all(&log);
        self.untried = self.edits.len();
        self.best = log;
        self.propose();
        true
    }

    /// proptest calls this when the current schedule has passed.
    fn complicate(&mut self) -> bool {
        if self.is_done || self.edits.is_empty() {
            return false;
        }
        self.propose();
        true
    }
}
