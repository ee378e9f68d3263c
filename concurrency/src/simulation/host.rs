//! The tokio runtime of one client, whose paused clock follows the simulation's.
//!
//! Each client has a runtime of its own, because tokio can stop or drop only all tasks of a runtime together.
//!
//! tokio does not tell when its next timer is due. A paused runtime can only move its clock forward until a
//! timer fires, and the clock cannot go back. So before time passes, the runtimes *look ahead* one after
//! another. Each moves its clock to its next timer, but no further than those before it, and runs no task.
//! The world then moves to the earliest of these times, so every timer fires on time.
//!
//! A runtime that has looked ahead may be past the timer that a later runtime finds. If that timer's task then
//! wakes the first client, that client runs only when the world has caught up with its clock, as if the
//! message had been slow. [`Precision`] limits this delay. It is rare, because the runtime that most likely
//! has the next timer looks ahead first.

use super::{
    kv::SimKv,
    world::{LATENCY, TaskId},
};
use futures::{FutureExt, future::poll_fn};
use std::{
    cell::Cell,
    pin::pin,
    task::{Poll, Waker},
    time::Duration,
};
use tokio::{
    runtime::{Builder, Handle, Runtime, RuntimeMetrics},
    task::yield_now,
    time::{self, Instant},
};

/// How often each task may run at one instant. Then time must pass, or a loop of yields would never end.
const MAX_ROUNDS: usize = 16;
/// A runtime may always look this far ahead, because the messages of a healthy cluster may be this late.
const MIN_LOOKAHEAD_MS: u64 = 200;
/// The number of slots in each level of tokio's timer wheel.
const WHEEL_SLOTS: u64 = 64;

/// How far a runtime may look ahead. The distance grows with the time for which nothing has happened, so the
/// cost of a wait is only logarithmic in its duration.
#[derive(Clone, Copy)]
pub(super) enum Precision {
    /// Twice the quiet time. A search uses this, and repeats a failed run if a client was woken late in it.
    Coarse,
    /// A thousandth of the quiet time.
    Fine,
}

impl Precision {
    /// Returns the latest time to which a runtime may look ahead, when nothing has happened for `quiet`.
    pub(super) fn horizon(self, now: Duration, quiet: Duration) -> Duration {
        let distance = match self {
            Precision::Coarse => quiet * 2,
            Precision::Fine => quiet / 1000,
        };
        let distance_ms = (distance.as_millis() as u64).max(MIN_LOOKAHEAD_MS);
        // tokio's clock also stops where a slot of its wheel begins, so a horizon there saves stops.
        let slot_ms = WHEEL_SLOTS.pow(distance_ms.ilog(WHEEL_SLOTS));
        Duration::from_millis((now.as_millis() as u64 + distance_ms) / slot_ms * slot_ms)
    }
}

/// Rounds down to a whole millisecond. tokio's timers fire only at such times.
pub(super) fn whole_ms(time: Duration) -> Duration {
    Duration::new(time.as_secs(), time.subsec_millis() * 1_000_000)
}

thread_local! {
    /// The waker of the future that looks ahead, and the time at which it began.
    static LOOKING_AHEAD: Cell<Option<(Instant, Waker)>> = const { Cell::new(None) };
}

/// Wakes the future that looks ahead, if the clock has moved. Any other wake-up would keep it from moving.
fn report_clock() {
    match LOOKING_AHEAD.take() {
        Some((since, waker)) if Instant::now() > since => waker.wake(),
        waiting => LOOKING_AHEAD.set(waiting),
    }
}

/// What the tokio tasks of a client have done in a turn.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Turn {
    Idle,
    Ran,
    /// Tasks may still be ready, and need another turn after this delay.
    Interrupted(Duration),
}

pub(super) struct Host {
    kv: SimKv,
    /// `None` after a crash.
    runtime: Option<Runtime>,
    pub(super) handle: Handle,
    metrics: RuntimeMetrics,
    /// The start of the run, on the runtime's clock.
    pub(super) origin: Instant,
    /// The virtual time that the runtime's clock shows.
    pub(super) time: Duration,
    /// The time up to which the runtime has fired its timers.
    fired_until: Duration,
    /// When the tokio tasks last had a turn, in whole milliseconds.
    turn_at: Duration,
    /// When a timer last fired.
    timer_at: Duration,
    /// When the next timer fires if the client's timers are periodic.
    pub(super) expected_timer_at: Duration,
    /// The executor's tasks that a timer has woken while the runtime looked ahead.
    pub(super) due_tasks: Vec<TaskId>,
    /// Whether the world's queue has a turn for the tokio tasks.
    pub(super) is_queued: bool,
    /// The number of the client's tasks that the executor polls itself.
    pub(super) polled_tasks: usize,
}

impl Host {
    pub(super) fn new(kv: SimKv) -> Self {
        // With these intervals, `block_on` regains control after each task, and tasks that were woken from
        // outside run first. `run_tasks` relies on both.
        let runtime = Builder::new_current_thread()
            .enable_time()
            .start_paused(true)
            .event_interval(1)
            .global_queue_interval(1)
            .on_thread_unpark(report_clock)
            .build()
            .expect("a runtime without I/O needs nothing from the system");
        let handle = runtime.handle().clone();
        let origin = {
            let _context = handle.enter();
            Instant::now()
        };
        let now = kv.world().now;
        let mut host = Host {
            kv,
            runtime: Some(runtime),
            metrics: handle.metrics(),
            handle,
            origin,
            time: Duration::ZERO,
            fired_until: Duration::ZERO,
            turn_at: Duration::ZERO,
            timer_at: now,
            expected_timer_at: Duration::ZERO,
            due_tasks: Vec::new(),
            is_queued: false,
            polled_tasks: 0,
        };
        host.set_clock(now);
        host
    }

    pub(super) fn is_up(&self) -> bool {
        self.runtime.is_some()
    }

    /// Drops all tokio tasks.
    pub(super) fn shut_down(&mut self) {
        self.runtime = None;
    }

    /// Returns whether a tokio task has been spawned or woken since the last turn.
    pub(super) fn has_woken_tasks(&self) -> bool {
        self.is_up() && self.metrics.global_queue_depth() > 0
    }

    /// Returns whether the client may be waiting for a tokio timer, and has no turn in the world's queue.
    pub(super) fn may_have_timers(&self) -> bool {
        self.is_up() && !self.is_queued && (self.polled_tasks > 0 || self.metrics.num_alive_tasks() > 0)
    }

    /// Returns whether a timer may have become due since the last turn.
    pub(super) fn needs_turn(&self, now: Duration) -> bool {
        self.time <= now && self.turn_at < whole_ms(now)
    }

    /// Notes that a timer has fired.
    pub(super) fn note_timer(&mut self, now: Duration) {
        self.expected_timer_at = now + (now - self.timer_at);
        self.timer_at = now;
    }

    /// Moves the clock forward to `now`. The timers that become due fire in the next turn.
    pub(super) fn set_clock(&mut self, now: Duration) {
        if self.time < now {
            let _context = self.handle.enter();
            // The clock moves in the first poll.
            time::advance(now - self.time).now_or_never();
            self.time = now;
        }
    }

    /// Moves the clock to the next timer and fires it, but runs no task. The clock stops at `limit` at the
    /// latest, and may stop early without a timer. No task may be ready.
    pub(super) fn look_ahead(&mut self, limit: Duration) {
        let Some(runtime) = &self.runtime else { return };
        let start = self.origin + self.time;
        let stop = runtime.block_on(async {
            let mut timer = pin!(time::sleep_until(self.origin + limit));
            // This future is polled before the tasks that a timer has woken.
            poll_fn(|context| {
                let now = Instant::now();
                if now > start {
                    return Poll::Ready(now);
                }
                LOOKING_AHEAD.set(Some((start, context.waker().clone())));
                timer.poll_unpin(context).map(|()| now)
            })
            .await
        });
        self.time = stop - self.origin;
        self.fired_until = self.time;
    }

    /// Fires the timers that are due at `now`, and runs the tokio tasks that are ready.
    pub(super) fn run(&mut self, now: Duration) -> Turn {
        let Some(runtime) = &self.runtime else { return Turn::Idle };
        let turn = runtime.block_on(async {
            if self.fired_until < now {
                time::advance(now - self.time).await;
            }
            run_tasks(&self.kv).await
        });
        self.time = now;
        self.fired_until = now;
        self.turn_at = whole_ms(now);
        turn
    }
}

/// Runs the current runtime's tasks until all are waiting, their client pauses or crashes, or the schedule
/// defers the remaining tasks. Tasks that are woken from outside meanwhile overtake the deferred tasks.
///
/// Each yield runs one task, in the order of the queue. So no other task was ready if a new, empty task has
/// finished after one yield.
async fn run_tasks(kv: &SimKv) -> Turn {
    for round in 0..MAX_ROUNDS {
        if !kv.world().is_running(kv.client) {
            break;
        }
        let marker = tokio::spawn(async {});
        yield_now().await;
        if marker.is_finished() {
            return if round == 0 { Turn::Idle } else { Turn::Ran };
        }
        while !marker.is_finished() {
            if !kv.world().is_running(kv.client) {
                return Turn::Interrupted(LATENCY);
            }
            let deferral = kv.world().defer_tasks(kv.client);
            if let Some(delay) = deferral {
                return Turn::Interrupted(delay);
            }
            yield_now().await;
        }
    }
    Turn::Interrupted(LATENCY)
}
