//! Whether a peer is active, and since when.

use crate::{error::PeerError, host::PeerObserver};
use parking_lot::Mutex;
use std::{collections::BTreeMap, fmt, sync::Arc, time::Instant};

/// Combines the results of all channels to a peer. The peer is active while one of its streams is being read.
/// Otherwise the latest success or failure decides.
pub(crate) struct Status {
    id: u64,
    observer: Arc<dyn PeerObserver>,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    active_since: Option<Instant>,
    /// Streams from the peer that are being read. They time out when idle, so they prove that it is alive.
    streams: usize,
    /// Whether a stream has ended since [`Status::take_loss`] last returned `true`.
    has_lost_stream: bool,
    /// The last error of each channel, so that a persistent error is logged once.
    last_errors: BTreeMap<String, String>,
}

/// Counts a stream as being read, until dropped.
pub(crate) struct Reading<'a>(&'a Status);

impl Drop for Reading<'_> {
    fn drop(&mut self) {
        let mut state = self.0.state.lock();
        state.streams -= 1;
        state.has_lost_stream = true;
    }
}

impl Status {
    pub(crate) fn new(id: u64, observer: Arc<dyn PeerObserver>) -> Status {
        Status { id, observer, state: Mutex::new(State::default()) }
    }

    pub(crate) fn active_since(&self) -> Option<Instant> {
        self.state.lock().active_since
    }

    /// Records the start of reading a stream.
    pub(crate) fn reads(&self) -> Reading<'_> {
        self.state.lock().streams += 1;
        self.succeeded();
        Reading(self)
    }

    /// Whether any stream of the peer is read.
    pub(crate) fn is_read(&self) -> bool {
        self.state.lock().streams > 0
    }

    /// Whether the peer had streams and all have ended. Returns `true` once for each such loss.
    pub(crate) fn take_loss(&self) -> bool {
        let mut state = self.state.lock();
        state.streams == 0 && std::mem::take(&mut state.has_lost_stream)
    }

    /// Records a success.
    pub(crate) fn succeeded(&self) {
        let mut state = self.state.lock();
        if state.active_since.is_none() {
            state.active_since = Some(Instant::now());
            state.last_errors.clear();
            drop(state);
            tracing::info!(peer = %Id(self.id), "peer became active");
            self.observer.active(true);
        }
    }

    /// Records a failure on `channel`. `urls` describes the peer's URLs, if the failure is logged.
    pub(crate) fn failed(&self, channel: &str, error: &PeerError, urls: impl Fn() -> String) {
        if matches!(error, PeerError::BackingOff) {
            // The task that dialed has already reported the cause.
            return;
        }
        let text = format!("{channel}: {error}");
        let mut state = self.state.lock();
        // A peer that cannot read the log is inactive even while connected.
        let gone = state.streams == 0 || matches!(error, PeerError::CannotReadV2);
        let was_active = gone && state.active_since.take().is_some();
        let is_new = state.last_errors.insert(channel.to_owned(), text.clone()).as_ref() != Some(&text);
        drop(state);
        if was_active {
            tracing::warn!(peer = %Id(self.id), urls = urls(), error = %text, "peer became inactive");
            self.observer.active(false);
        } else if is_new && error.is_lasting() {
            tracing::warn!(peer = %Id(self.id), urls = urls(), error = %text, "failed to communicate with peer");
        } else if is_new {
            tracing::debug!(peer = %Id(self.id), urls = urls(), error = %text, "a peer cannot be reached");
        }
    }

    /// Records the peer's removal.
    pub(crate) fn end(&self) {
        if self.state.lock().active_since.take().is_some() {
            self.observer.active(false);
        }
    }
}

/// Ids are shown in hex.
pub(crate) struct Id(pub(crate) u64);

impl fmt::Display for Id {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:x}", self.0)
    }
}
