//! Answers the progress requests of a client's stream.
//!
//! The response is a revision up to which the client has all events of all its watchers. Members report
//! progress for the upstream watches, and each watcher records that report after it has sent the preceding
//! events. Once all have, the lowest revision is sent.
//!
//! Meanwhile a watcher may have sent a later event. Go clients resume after the response's revision, and
//! would get that event twice, so the members are asked again instead.
//!
//! A member drops a progress request while any watcher of the upstream stream lags, which may be another
//! client's. So a pending request is repeated on a timer: see [`Repeats`].

use super::group::Asker;
use parking_lot::Mutex;
use std::{collections::HashMap, time::Duration};
use tokio::time::Instant;

/// The delay before a pending request is first repeated.
const FIRST_REPEAT_DELAY: Duration = Duration::from_millis(50);
/// The delay doubles up to this. Some requests stay pending for long, such as those of a watcher of a future
/// revision.
const MAX_REPEAT_DELAY: Duration = Duration::from_secs(5);

/// When a pending progress request is sent to the members again.
pub(super) struct Repeats {
    pub(super) next_at: Instant,
    delay: Duration,
}

impl Repeats {
    /// For a request that was sent just now.
    pub(super) fn first() -> Self {
        Repeats::after(FIRST_REPEAT_DELAY)
    }

    /// For a request that was repeated just now.
    pub(super) fn backed_off(&self) -> Self {
        Repeats::after((self.delay * 2).min(MAX_REPEAT_DELAY))
    }

    fn after(delay: Duration) -> Self {
        Repeats { next_at: Instant::now() + delay, delay }
    }
}

/// The watchers of one stream, and the progress of each.
#[derive(Default)]
pub(super) struct Progress(Mutex<State>);

#[derive(Default)]
struct State {
    /// A progress request is pending.
    pending: bool,
    watchers: HashMap<i64, Revisions>,
    /// The watchers that have not reported in this round.
    missing: usize,
    /// The lowest revision of the pending request's previous round.
    previous: i64,
}

/// What is known about one watcher.
#[derive(Default)]
struct Revisions {
    /// The watcher's progress report in this round.
    reported: Option<i64>,
    /// The latest revision that the watcher has sent to the client.
    sent: i64,
    /// Set once the watcher has a group.
    asker: Option<Asker>,
}

/// The state of a round of reports.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Round {
    /// Nothing is due.
    Open,
    /// The request is answered.
    Answered,
    /// The caller must request progress from the members again.
    Repeat,
}

impl State {
    fn begin_round(&mut self) {
        self.missing = self.watchers.len();
        for watcher in self.watchers.values_mut() {
            watcher.reported = None;
        }
    }
}

impl Progress {
    pub(super) fn add(&self, watcher: i64) {
        let mut state = self.0.lock();
        let replaced = state.watchers.insert(watcher, Revisions::default());
        state.missing += usize::from(replaced.is_none_or(|replaced| replaced.reported.is_some()));
    }

    pub(super) fn set_asker(&self, watcher: i64, asker: Asker) {
        self.0.lock().watchers.entry(watcher).and_modify(|watcher| watcher.asker = Some(asker));
    }

    /// Calls [`Asker::ask`] for each watcher.
    pub(super) fn ask_groups(&self) -> Vec<u64> {
        self.0.lock().watchers.values().filter_map(|watcher| watcher.asker.as_ref()?.ask()).collect()
    }

    pub(super) fn remove(&self, watcher: i64) {
        let mut state = self.0.lock();
        let removed = state.watchers.remove(&watcher);
        state.missing -= usize::from(removed.is_some_and(|removed| removed.reported.is_none()));
    }

    /// Starts a progress request. Requests that arrive while one is pending share its response.
    pub(super) fn request(&self) {
        let mut state = self.0.lock();
        if !state.pending {
            (state.pending, state.previous) = (true, 0);
            state.begin_round();
        }
    }

    /// Whether a progress request is pending.
    pub(super) fn is_pending(&self) -> bool {
        self.0.lock().pending
    }

    /// Records that this watcher is about to send events or a notification up to `revision`.
    pub(super) fn sent(&self, watcher: i64, revision: i64) {
        if let Some(watcher) = self.0.lock().watchers.get_mut(&watcher) {
            watcher.sent = watcher.sent.max(revision);
        }
    }

    /// Records that all of this watcher's events up to `revision` were sent. If the response is due, calls
    /// `respond` with its revision, under the lock.
    pub(super) fn report(&self, watcher: i64, revision: i64, respond: impl FnOnce(i64)) -> Round {
        let mut state = self.0.lock();
        let Some(watcher) = state.watchers.get_mut(&watcher) else { return Round::Open };
        let is_first = watcher.reported.replace(revision).is_none();
        state.missing -= usize::from(is_first);
        if !state.pending || state.missing > 0 {
            return Round::Open;
        }
        let lowest = state.watchers.values().filter_map(|watcher| watcher.reported).fold(revision, i64::min);
        if state.watchers.values().all(|watcher| watcher.sent <= lowest) {
            state.pending = false;
            respond(lowest);
            return Round::Answered;
        }
        state.begin_round();
        // If the revision has not advanced, do not ask the member again at once: that would be a busy loop.
        if std::mem::replace(&mut state.previous, lowest) < lowest { Round::Repeat } else { Round::Open }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn report(progress: &Progress, watcher: i64, revision: i64) -> Option<i64> {
        let mut response = None;
        progress.report(watcher, revision, |revision| response = Some(revision));
        response
    }

    #[test]
    fn progress_is_minimum_over_watchers() {
        let progress = Progress::default();
        for watcher in 1..4 {
            progress.add(watcher);
        }
        assert_eq!(report(&progress, 1, 5), None, "no request is pending");
        progress.request();
        assert_eq!(report(&progress, 1, 9), None);
        progress.request();
        assert_eq!(report(&progress, 2, 7), None, "the third has not reported");
        progress.remove(3);
        assert_eq!(report(&progress, 1, 10), Some(7));
        assert_eq!(report(&progress, 2, 11), None, "already answered");
        assert_eq!(report(&progress, 3, 11), None, "it was removed");
    }

    #[test]
    fn progress_is_never_below_a_sent_event() {
        let progress = Progress::default();
        for watcher in 1..3 {
            progress.add(watcher);
        }
        progress.request();
        progress.sent(1, 8);
        for expected in [Round::Repeat, Round::Open] {
            assert_eq!(report(&progress, 1, 8), None);
            assert_eq!(progress.report(2, 7, |_| panic!("below the event")), expected);
        }
        assert_eq!((report(&progress, 1, 8), report(&progress, 2, 8)), (None, Some(8)));
    }
}
