//! The updates that a watch yields, and the queue of those that are unread.
//!
//! The producer never blocks, so a stalled reader does not block the shared stream. A full queue pauses the
//! watch on the server until the reader catches up. No event is lost, because the watch resumes from history.

use crate::Error;
use oxetcd_api::etcdserverpb::WatchResponse;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use tokio::sync::mpsc;

/// The queue size at which a watch is paused.
const FULL_BYTES: usize = 8 << 20;
/// The same for a watch with backpressure.
const BACKPRESSURE_BYTES: usize = 256 << 10;
/// The estimated overhead of an update or an event.
const ENVELOPE_BYTES: usize = 64;

/// An update and its size. Boxed, since a channel allocates 32 slots even for a watch that stays idle.
type Queued = Box<(usize, WatchUpdate)>;

/// Creates a queue.
pub(crate) fn queue(has_backpressure: bool) -> (Sender, Receiver) {
    let (sender, receiver) = mpsc::unbounded_channel();
    let full_bytes = if has_backpressure { BACKPRESSURE_BYTES } else { FULL_BYTES };
    let level = Arc::new(Mutex::new(Level { full_bytes, ..Level::default() }));
    (
        Sender { updates: sender, level: level.clone(), has_backpressure },
        Receiver { updates: receiver, level },
    )
}

#[derive(Debug, Default)]
struct Level {
    bytes: usize,
    full_bytes: usize,
    /// The watch is paused, and its resumption has not been requested yet.
    paused: bool,
}

/// The sending half.
#[derive(Debug)]
pub(crate) struct Sender {
    updates: mpsc::UnboundedSender<Queued>,
    level: Arc<Mutex<Level>>,
    /// Whether the stream waits for the reader of a full queue before it pauses the watch.
    pub(crate) has_backpressure: bool,
}

impl Sender {
    /// Adds an update, and returns whether the watch must now be paused.
    pub(crate) fn put(&self, update: WatchUpdate) -> bool {
        let bytes = size(&update);
        let full = {
            let mut level = lock(&self.level);
            level.bytes += bytes;
            let full = level.bytes >= level.full_bytes && !level.paused;
            level.paused |= full;
            full
        };
        // An error means that the receiver was dropped; its cancellation will follow.
        let _ = self.updates.send(Box::new((bytes, update)));
        full
    }
}

/// The receiving half.
#[derive(Debug)]
pub(crate) struct Receiver {
    updates: mpsc::UnboundedReceiver<Queued>,
    level: Arc<Mutex<Level>>,
}

impl Receiver {
    /// The next update, and whether the watch must now be resumed. Cancel-safe.
    pub(crate) fn poll_next(
        &mut self,
        context: &mut std::task::Context<'_>,
    ) -> std::task::Poll<Option<(WatchUpdate, bool)>> {
        self.updates.poll_recv(context).map(|taken| taken.map(|taken| self.took(*taken)))
    }

    /// The next update, if one is queued.
    pub(crate) fn try_next(&mut self) -> Option<(WatchUpdate, bool)> {
        self.updates.try_recv().ok().map(|taken| self.took(*taken))
    }

    fn took(&self, (bytes, update): (usize, WatchUpdate)) -> (WatchUpdate, bool) {
        let mut level = lock(&self.level);
        level.bytes -= bytes;
        let resumes = level.paused && level.bytes <= level.full_bytes / 2;
        level.paused &= !resumes;
        (update, resumes)
    }
}

fn lock(level: &Mutex<Level>) -> MutexGuard<'_, Level> {
    level.lock().unwrap_or_else(PoisonError::into_inner)
}

fn size(update: &WatchUpdate) -> usize {
    let events = update.response.events.iter().map(|event| {
        let kvs = event.kv.iter().chain(&event.prev_kv);
        ENVELOPE_BYTES + kvs.map(|kv| kv.key.len() + kv.value.len()).sum::<usize>()
    });
    ENVELOPE_BYTES + events.sum::<usize>()
}

/// What a watch received.
#[derive(Clone, Debug, PartialEq)]
pub struct WatchUpdate {
    /// The server's response, with fragments reassembled.
    pub response: WatchResponse,
    /// Why the watch has ended, if it has; nothing comes after this update then.
    pub error: Option<Error>,
}

impl WatchUpdate {
    /// Whether this is a progress notification: all events up to its header's revision have been delivered.
    ///
    /// Old servers, such as etcd 3.5.1, may answer a progress *request* before some of those events, which
    /// then follow.
    pub fn is_progress(&self) -> bool {
        let response = &self.response;
        let revision = response.header.map_or(0, |header| header.revision);
        response.events.is_empty()
            && !response.canceled
            && !response.created
            && response.compact_revision == 0
            && revision != 0
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use oxetcd_api::{
        etcdserverpb::WatchResponse,
        mvccpb::{Event, KeyValue},
    };

    #[test]
    fn a_full_queue_pauses_once_and_resumes_once() {
        let (sender, mut receiver) = queue(false);
        let value = vec![0; FULL_BYTES / 4].into();
        let event = Event { kv: Some(KeyValue { value, ..Default::default() }), ..Default::default() };
        let response = WatchResponse { events: vec![event], ..Default::default() };
        let update = WatchUpdate { response, error: None };
        let paused: Vec<_> = (0..6).map(|_| sender.put(update.clone())).collect();
        assert_eq!(paused, [false, false, false, true, false, false]);
        let resumed: Vec<_> =
            std::iter::from_fn(|| receiver.try_next()).map(|(_, resumes)| resumes).collect();
        assert_eq!(resumed, [false, false, false, false, true, false]);
        assert!(!sender.put(update), "there is room again");
    }
}
