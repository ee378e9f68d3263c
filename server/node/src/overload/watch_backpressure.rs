//! Delays new writes while this member's own reads keep a watch stream behind.
//!
//! A watcher with `prev_kv` needs the record that each write has replaced. The writer does not read that
//! record, so in a store that exceeds the page cache, writers can be faster than a stream's *lookups* of
//! previous values. The stream would then fall behind without limit, however promptly its client reads.
//!
//! Such a stream takes a [`Hold`] for the duration of a lookup. New writes in its watchers' ranges wait
//! before they are proposed, which also leaves the disk and the CPU to the lookup. They proceed while the
//! stream sends, so the stream gains on them as long as its client reads faster than they write.
//!
//! * A write waits once: until any hold ends, and for at most [`MAX_DELAY`]. More streams therefore make
//!   the wait shorter, not longer.
//! * A hold never spans a wait for a client, and [`StreamLag`] denies holds to a stream that is behind
//!   because of its client or because it replays history.
//! * Writes ignore all holds while long reads queue for threads, so they never wait for a queue of lists.
//! * Reads, leases, raft and the apply loop never wait. Neither do writes of other keys, nor those that enter
//!   at another member.

use oxetcd_api::{KeyRange, etcdserverpb::InternalRaftRequest};
use oxetcd_sharing::Change;
use parking_lot::RwLock;
use std::{
    collections::HashMap,
    sync::atomic::{AtomicI64, AtomicUsize, Ordering},
    time::Duration,
};
use tokio::sync::Notify;

/// The longest that a write waits. A lookup of 4 MiB takes about this long on a cloud disk.
const MAX_DELAY: Duration = Duration::from_millis(200);
/// A lag of fewer revisions is ordinary jitter.
const TOLERATED_REVISIONS: i64 = 256;
/// A stream that is further behind replays old history. Writers would have to wait too long for it.
const MAX_REVISIONS: i64 = 20_000;

/// The holds of all watch streams of a member.
#[derive(Default)]
pub(crate) struct WatchBackpressure {
    /// The ranges of each hold, by its number.
    holds: RwLock<HashMap<usize, Vec<KeyRange>>>,
    next_number: AtomicUsize,
    released: Notify,
}

/// Delays new writes in some ranges until it is dropped.
pub(crate) struct Hold<'a> {
    backpressure: &'a WatchBackpressure,
    number: usize,
}

impl WatchBackpressure {
    pub(crate) fn hold(&self, ranges: Vec<KeyRange>) -> Hold<'_> {
        let number = self.next_number.fetch_add(1, Ordering::Relaxed);
        self.holds.write().insert(number, ranges);
        Hold { backpressure: self, number }
    }

    /// Whether `entry` may change a key in the ranges of a hold.
    pub(super) fn is_held(&self, entry: &InternalRaftRequest) -> bool {
        let holds = self.holds.read();
        let is_held = |change: &Change<'_>| holds.values().flatten().any(|range| change.overlaps(range));
        !holds.is_empty() && Change::all_of(entry).iter().any(is_held)
    }

    /// Waits until a hold ends, or for [`MAX_DELAY`]. Returns at once if no hold concerns `entry`.
    pub(super) async fn wait(&self, entry: &InternalRaftRequest) {
        // Created before the check, so that a release in between is not missed.
        let released = self.released.notified();
        if self.is_held(entry) {
            let _ = tokio::time::timeout(MAX_DELAY, released).await;
        }
    }
}

impl Drop for Hold<'_> {
    fn drop(&mut self) {
        self.backpressure.holds.write().remove(&self.number);
        self.backpressure.released.notify_waiters();
    }
}

/// Attributes the lag of one stream, in revisions, to the member's lookups or to its client.
///
/// The revisions that are written during lookups count against the member. The rest of the lag is what the
/// stream would have if lookups took no time: its client has read too slowly, or has asked for old events.
#[derive(Default)]
pub(crate) struct StreamLag {
    /// Only one lookup of a stream runs at a time, so the updates do not race.
    due_to_lookups: AtomicI64,
}

impl StreamLag {
    /// Records that a lookup begins while the stream is `lag` revisions behind the store. Returns whether
    /// earlier lookups have caused that lag, so that this lookup may delay writes.
    pub(crate) fn begin_lookup(&self, lag: i64) -> bool {
        // When the stream catches up, the lag that is attributed to its client shrinks first.
        let due_to_lookups = self.due_to_lookups.load(Ordering::Relaxed).min(lag);
        self.due_to_lookups.store(due_to_lookups, Ordering::Relaxed);
        let due_to_client = lag - due_to_lookups;
        due_to_lookups >= TOLERATED_REVISIONS && due_to_client < TOLERATED_REVISIONS && lag <= MAX_REVISIONS
    }

    /// Records that the store has advanced by `revisions` during the lookup.
    pub(crate) fn end_lookup(&self, revisions: i64) {
        self.due_to_lookups.fetch_add(revisions, Ordering::Relaxed);
    }

    /// Attributes the whole lag to the client. Call it for each new watcher, which may ask for old events:
    /// the lookups for earlier watchers have not caused that lag.
    pub(crate) fn reset(&self) {
        self.due_to_lookups.store(0, Ordering::Relaxed);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures::FutureExt;
    use oxetcd_api::etcdserverpb::PutRequest;
    use std::pin::pin;

    /// Simulates a stream that starts `lag` revisions behind, and handles 256 events in each cycle. Writers
    /// add `per_lookup` revisions during a lookup that does not hold them, and `per_send` while the stream
    /// sends. Returns the lag at the start of each cycle, and whether its lookup held the writers.
    fn simulate(mut lag: i64, per_lookup: i64, per_send: i64) -> Vec<(i64, bool)> {
        let stream = StreamLag::default();
        let mut cycles = Vec::new();
        for _ in 0..1000 {
            let is_held = stream.begin_lookup(lag);
            cycles.push((lag, is_held));
            let written = if is_held { 0 } else { per_lookup };
            stream.end_lookup(written);
            lag += written + per_send - lag.min(256);
        }
        cycles
    }

    fn first_hold(cycles: &[(i64, bool)]) -> Option<usize> {
        cycles.iter().position(|(_, is_held)| *is_held)
    }

    #[test]
    fn lag_of_a_prompt_client_stays_bounded_behind_slow_lookups() {
        assert!(simulate(1, 700, 100).iter().all(|(lag, _)| *lag < 1200));
    }

    #[test]
    fn stream_that_keeps_up_holds_no_writes() {
        assert_eq!(first_hold(&simulate(1, 100, 100)), None);
    }

    #[test]
    fn slow_client_holds_no_writes() {
        assert_eq!(first_hold(&simulate(1, 700, 300)), None);
    }

    #[test]
    fn client_that_has_paused_holds_writes_only_after_it_has_made_up_for_the_pause() {
        let cycles = simulate(2000, 700, 100);
        assert_eq!(first_hold(&cycles), Some(12));
        assert!(cycles[100..].iter().all(|(lag, _)| *lag < 1200));
    }

    #[test]
    fn replay_of_old_history_holds_no_writes() {
        assert_eq!(first_hold(&simulate(10_000, 700, 100)), None);
    }

    #[test]
    fn repeated_replays_on_one_stream_hold_no_writes() {
        let stream = StreamLag::default();
        for _ in 0..100 {
            stream.reset();
            assert!(!stream.begin_lookup(1000));
            stream.end_lookup(100);
        }
    }

    #[tokio::test]
    async fn write_waits_for_only_one_of_many_holds_and_only_in_their_ranges() {
        let backpressure = WatchBackpressure::default();
        let [watched, other] = ["app/1", "other"]
            .map(|key| InternalRaftRequest { put: Some(PutRequest::new(key, "")), ..Default::default() });
        assert!(backpressure.wait(&watched).now_or_never().is_some());
        let hold = |_| backpressure.hold(vec![KeyRange::prefix("app/".into())]);
        let mut holds: Vec<_> = (0..1000).map(hold).collect();
        assert!(backpressure.wait(&other).now_or_never().is_some());
        let mut write = pin!(backpressure.wait(&watched));
        assert!(write.as_mut().now_or_never().is_none());
        holds.pop();
        assert!(write.now_or_never().is_some());
    }
}
