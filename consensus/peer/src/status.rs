//! Whether a peer answers, and since when.

use crate::{error::PeerError, host::PeerObserver};
use parking_lot::Mutex;
use std::{collections::BTreeMap, fmt, sync::Arc, time::Instant};

/// Follows what all ways to a peer say about it. While one of its streams is read, it is there, whatever becomes of
/// single requests. Else the last way that worked or failed counts.
pub(crate) struct Status {
    id: u64,
    observer: Arc<dyn PeerObserver>,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    active_since: Option<Instant>,
    /// Streams of the peer that are read. They end when nothing comes for a while, so they prove that it lives.
    streams: usize,
    /// What each way said last, so that one trouble that lasts is logged once.
    troubles: BTreeMap<String, String>,
}

/// A stream of the peer that is read; it is over when this is dropped.
pub(crate) struct Reading<'a>(&'a Status);

impl Drop for Reading<'_> {
    fn drop(&mut self) {
        self.0.state.lock().streams -= 1;
    }
}

impl Status {
    pub(crate) fn new(id: u64, observer: Arc<dyn PeerObserver>) -> Status {
        Status { id, observer, state: Mutex::new(State::default()) }
    }

    pub(crate) fn active_since(&self) -> Option<Instant> {
        self.state.lock().active_since
    }

    /// A stream of the peer begins to be read.
    pub(crate) fn reads(&self) -> Reading<'_> {
        self.state.lock().streams += 1;
        self.works();
        Reading(self)
    }

    /// Whether any stream of the peer is read.
    pub(crate) fn is_read(&self) -> bool {
        self.state.lock().streams > 0
    }

    /// Something went through.
    pub(crate) fn works(&self) {
        let mut state = self.state.lock();
        if state.active_since.is_none() {
            state.active_since = Some(Instant::now());
            state.troubles.clear();
            drop(state);
            tracing::info!(peer = %Id(self.id), "peer became active");
            self.observer.active(true);
        }
    }

    /// `way` failed.
    pub(crate) fn failed(&self, way: &str, error: &PeerError) {
        if matches!(error, PeerError::Silent) {
            // The task that dialed has already reported the cause.
            return;
        }
        let text = format!("{way}: {error}");
        let mut state = self.state.lock();
        // One that cannot read the log takes no part, however well it is connected.
        let gone = state.streams == 0 || matches!(error, PeerError::CannotReadV2);
        let was_active = gone && state.active_since.take().is_some();
        let news = state.troubles.insert(way.to_owned(), text.clone()).as_ref() != Some(&text);
        drop(state);
        if was_active {
            tracing::warn!(peer = %Id(self.id), error = %text, "peer became inactive");
            self.observer.active(false);
        } else if news && error.is_lasting() {
            tracing::warn!(peer = %Id(self.id), error = %text, "a peer cannot be talked with");
        } else if news {
            tracing::debug!(peer = %Id(self.id), error = %text, "a peer cannot be reached");
        }
    }

    /// The peer is no longer one.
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
