//! How long the current worker has run tasks without polling the sockets.

use std::{
    cell::Cell,
    time::{Duration, Instant},
};

/// After this time, a worker polls the sockets, and its tasks queue for their turn.
const SLICE: Duration = Duration::from_micros(250);
/// A longer pause between two polls begins a new slice: the worker was probably idle.
const IDLE_PAUSE: Duration = Duration::from_micros(30);

thread_local! {
    static SPENT: Cell<Duration> = const { Cell::new(Duration::ZERO) };
    static LAST_END: Cell<Option<Instant>> = const { Cell::new(None) };
    static LAST_CPU_TIME: Cell<Duration> = const { Cell::new(Duration::ZERO) };
}

/// The rest of the slice, as of the last poll.
pub(super) fn left() -> Duration {
    SLICE.saturating_sub(SPENT.get())
}

/// Whether the slice has lasted far too long.
pub(super) fn is_overrun() -> bool {
    SPENT.get() >= 2 * SLICE
}

/// Accounts for the pause before a poll that begins `now`.
pub(super) fn resume(now: Instant) {
    if LAST_END.replace(Some(now)).is_some_and(|ended| now - ended > IDLE_PAUSE) {
        SPENT.set(Duration::ZERO);
    }
}

/// Ends a poll, and returns its cost. Time for which the thread was preempted or blocked is not the task's fault.
pub(super) fn spend(began: Instant, now: Instant) -> Duration {
    let took = now - began;
    LAST_END.set(Some(now));
    SPENT.set(SPENT.get() + took);
    if took > SLICE { took.min(cpu_lap()) } else { took }
}

/// Begins a new slice.
pub(super) fn restart() {
    SPENT.set(Duration::ZERO);
    cpu_lap();
}

/// The thread's CPU time since the last call. Unlike the wall clock, it needs a system call.
fn cpu_lap() -> Duration {
    let time = rustix::time::clock_gettime(rustix::time::ClockId::ThreadCPUTime);
    let time = Duration::try_from(time).unwrap_or_default();
    time.saturating_sub(LAST_CPU_TIME.replace(time))
}
