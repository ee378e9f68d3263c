//! Tells a call whose client has stopped from one that waits for its turn on a slow link. Time is counted in
//! [intervals](super::Memory::CHECK_INTERVAL).

use futures::task::AtomicWaker;
use std::{
    sync::atomic::{AtomicBool, AtomicU32, AtomicUsize, Ordering::Relaxed},
    task::{Context, Poll},
};

/// A call is stalled after more than this many intervals without progress.
const STALL_INTERVALS: u32 = 10;
/// Input that arrives so soon after a call's last progress may have been sent before its client stopped.
const IN_FLIGHT_INTERVALS: u32 = 2;
/// Input that is older than this does not show that the client is still active.
const SILENT_INTERVALS: u32 = 60;

/// Tells the task of a call or a connection to end.
#[derive(Default)]
pub(super) struct Signal {
    is_raised: AtomicBool,
    task: AtomicWaker,
}

impl Signal {
    pub(super) fn poll(&self, context: &Context<'_>) -> Poll<()> {
        self.task.register(context.waker());
        if self.is_raised.load(Relaxed) { Poll::Ready(()) } else { Poll::Pending }
    }

    /// Returns whether this was the first time.
    pub(super) fn raise(&self) -> bool {
        let is_first = !self.is_raised.swap(true, Relaxed);
        self.task.wake();
        is_first
    }
}

/// The intervals of a connection's latest activity.
#[derive(Default)]
pub(super) struct Traffic {
    /// A charged request or response moved.
    pub(super) moved_at: AtomicU32,
    /// A charged response frame was written to the socket.
    pub(super) wrote_at: AtomicU32,
    /// The newest of the written frames was queued.
    pub(super) queued_at: AtomicU32,
    /// Any HTTP/2 frame arrived.
    pub(super) heard_at: AtomicU32,
    pub(super) close: Signal,
}

/// The progress of one call.
#[derive(Default)]
pub(super) struct Progress {
    /// The number of reservations that wait for the client to send or read.
    pub(super) awaiting_client: AtomicUsize,
    pub(super) stalled_intervals: AtomicU32,
    pub(super) is_responding: AtomicBool,
    pub(super) reset: Signal,
    pub(super) resumes_only_after_close: AtomicBool,
    intervals_since_reset: AtomicU32,
}

/// How the memory of a stalled call can be freed.
#[derive(Clone, Copy)]
pub(super) enum Remedy {
    ResetCall,
    CloseConnection,
}

impl Progress {
    /// Counts the interval that ends at `now`. Returns whether the call is stalled.
    pub(super) fn count_interval(&self, traffic: &Traffic, now: u32) -> bool {
        if self.awaiting_client.load(Relaxed) == 0 {
            self.stalled_intervals.store(0, Relaxed);
            return false;
        }
        let stalled = self.stalled_intervals.fetch_add(1, Relaxed).saturating_add(1);
        let age = |at: &AtomicU32| now.saturating_sub(at.load(Relaxed));
        let is_own_fault = if self.is_responding.load(Relaxed) {
            // Responses take turns on the link. So if a much newer frame was written, the client is not
            // reading this one.
            let is_overtaken = age(&traffic.queued_at) + STALL_INTERVALS < stalled;
            is_overtaken || age(&traffic.wrote_at) > STALL_INTERVALS
        } else {
            // A client may send its requests in any order.
            age(&traffic.moved_at) > STALL_INTERVALS
        };
        stalled > STALL_INTERVALS && is_own_fault
    }

    /// Chooses between resetting the call and closing its connection. Call it once per interval while the
    /// call is stalled. `has_other_calls` says whether the connection has calls that are not stalled.
    pub(super) fn remedy(&self, traffic: &Traffic, now: u32, has_other_calls: bool) -> Remedy {
        let age = |at: &AtomicU32| now.saturating_sub(at.load(Relaxed));
        let stalled = self.stalled_intervals.load(Relaxed);
        let is_heard = age(&traffic.heard_at) + IN_FLIGHT_INTERVALS < stalled.min(SILENT_INTERVALS);
        // A silent client may be suspended, and recovers best from a lost connection.
        let is_in_use = is_heard || (has_other_calls && !self.resumes_only_after_close.load(Relaxed));
        // Close the connection if a reset has not helped in time: a reset frees no frames behind a full
        // socket, nor those of a fully queued response. Wait longer on a busy link, where the reset must wait
        // for its turn.
        let patience =
            if age(&traffic.wrote_at) > STALL_INTERVALS { IN_FLIGHT_INTERVALS } else { STALL_INTERVALS };
        let has_reset_failed = self.reset.is_raised.load(Relaxed)
            && self.intervals_since_reset.fetch_add(1, Relaxed) >= patience;
        if is_in_use && !has_reset_failed { Remedy::ResetCall } else { Remedy::CloseConnection }
    }
}
