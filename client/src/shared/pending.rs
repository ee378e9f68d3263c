//! Unconfirmed watches without a start revision.
//!
//! [`Client::watch`](crate::Client::watch) returns before a member has registered the watch, so a write made
//! right after it could be missed. Calls that read or write keys therefore wait until all earlier watches are
//! confirmed. The watches are numbered, so that a call is woken once, however many watches it waits for.

use std::{
    collections::{BTreeSet, VecDeque},
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};
use tokio::sync::oneshot;

/// The longest wait: a member that never confirms a watch must not block calls to others.
const MAX_WAIT: Duration = Duration::from_secs(5);

/// The watches of one client that no member has confirmed.
#[derive(Debug, Default)]
pub(crate) struct PendingWatches(Mutex<State>);

#[derive(Debug, Default)]
struct State {
    last_number: u64,
    unconfirmed: BTreeSet<u64>,
    /// The waiting calls in order, each with the number of the last watch before it. Dropping a sender wakes
    /// its call.
    calls: VecDeque<(u64, oneshot::Sender<()>)>,
}

/// Holds later calls back until it is dropped.
#[derive(Debug)]
pub(crate) struct PendingWatch {
    watches: Arc<PendingWatches>,
    number: u64,
}

impl PendingWatches {
    fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn add(self: &Arc<Self>) -> PendingWatch {
        let mut state = self.state();
        state.last_number += 1;
        let number = state.last_number;
        state.unconfirmed.insert(number);
        PendingWatch { watches: self.clone(), number }
    }

    /// Whether a watch is unconfirmed.
    pub(crate) fn any(&self) -> bool {
        !self.state().unconfirmed.is_empty()
    }

    /// Waits until each watch requested before this call is confirmed, rejected or dropped.
    pub(crate) async fn wait_until_confirmed(&self) {
        let (sender, confirmed) = oneshot::channel();
        {
            let mut state = self.state();
            if state.unconfirmed.is_empty() {
                return;
            }
            let last = state.last_number;
            // Calls that have stopped waiting would pile up behind a watch that is never confirmed.
            while state.calls.pop_front_if(|(_, call)| call.is_closed()).is_some() {}
            state.calls.push_back((last, sender));
        }
        if tokio::time::timeout(MAX_WAIT, confirmed).await.is_err() {
            tracing::debug!("timed out waiting for a watch confirmation; sending the call");
        }
    }
}

impl Drop for PendingWatch {
    fn drop(&mut self) {
        let mut state = self.watches.state();
        state.unconfirmed.remove(&self.number);
        let oldest = state.unconfirmed.first().copied().unwrap_or(u64::MAX);
        while state.calls.pop_front_if(|(last, _)| *last < oldest).is_some() {}
    }
}
