//! Answers the progress requests of a client's stream.
//!
//! The response is a revision up to which the client has all events of all its watchers. Members report progress for the upstream
//! watches, and each watcher records that report after it has sent the preceding events. Once all have, the lowest revision is sent.

use parking_lot::Mutex;
use std::collections::HashMap;

/// The watchers of one stream, and the revision that each has reported since the client's request.
#[derive(Default)]
pub(super) struct Progress(Mutex<State>);

#[derive(Default)]
struct State {
    /// A progress request is pending.
    pending: bool,
    reported: HashMap<i64, Option<i64>>,
    /// The watchers that have not reported.
    missing: usize,
}

impl Progress {
    pub(super) fn add(&self, watcher: i64) {
        let mut state = self.0.lock();
        state.missing += usize::from(state.reported.insert(watcher, None) != Some(None));
    }

    pub(super) fn remove(&self, watcher: i64) {
        let mut state = self.0.lock();
        state.missing -= usize::from(state.reported.remove(&watcher) == Some(None));
    }

    /// Starts a progress request. Requests that arrive while one is pending share its response.
    pub(super) fn request(&self) {
        let mut state = self.0.lock();
        if !state.pending {
            state.pending = true;
            state.missing = state.reported.len();
            state.reported.values_mut().for_each(|revision| *revision = None);
        }
    }

    /// Whether a progress request is pending.
    pub(super) fn is_pending(&self) -> bool {
        self.0.lock().pending
    }

    /// Records that all of this watcher's events up to `revision` were sent. Returns the revision for the response, if it is due.
    pub(super) fn report(&self, watcher: i64, revision: i64) -> Option<i64> {
        let mut state = self.0.lock();
        state.missing -= usize::from(state.reported.get_mut(&watcher)?.replace(revision).is_none());
        if !state.pending || state.missing > 0 {
            return None;
        }
        let lowest = state.reported.values().flatten().copied().min()?;
        state.pending = false;
        Some(lowest)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn progress_is_minimum_over_watchers() {
        let progress = Progress::default();
        (1..4).for_each(|watcher| progress.add(watcher));
        assert_eq!(progress.report(1, 5), None, "no request is pending");
        progress.request();
        assert_eq!(progress.report(1, 9), None);
        progress.request();
        assert_eq!(progress.report(2, 7), None, "the third has not reported");
        progress.remove(3);
        assert_eq!(progress.report(1, 10), Some(7));
        assert_eq!(progress.report(2, 11), None, "already answered");
        assert_eq!(progress.report(3, 11), None, "it was removed");
    }
}
