//! The tokio runtime of one client, whose paused clock follows the simulation's.
//!
//! Each client has a runtime of its own, because tokio can stop or drop only all tasks of a runtime together.
//!
//! tokio does not tell when its next timer is due. A paused runtime can only move its clock forward until a
//! timer fires, and the clock cannot go back. So one client at a time may *run ahead* to its next timer, which
//! is then exact. It stops at the next event of the world, or at the next *check* of another client. A check
//! moves that client's clock to the current time, and fires the timers that are due. The gaps between checks
//! grow with the time for which a client has been idle, so waiting for an hour takes less than a hundred
//! checks. A timer may therefore fire late, as real timers do, but never early.

use super::kv::SimKv;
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

/// A client that has been idle for this long is not checked again. tokio's "never" is 30 years.
const MAX_IDLE_TIME: Duration = Duration::from_secs(365 * 24 * 3600);
/// How often each task may run at one instant. Then time must pass, or a loop of yields would never end.
const MAX_ROUNDS: usize = 16;

thread_local! {
    /// The future that runs ahead, and the time at which it began to wait for its runtime's clock to move.
    static RUNNING_AHEAD: Cell<Option<(Instant, Waker)>> = const { Cell::new(None) };
}

/// Wakes the future that runs ahead, if the clock has moved. Any other wake-up would keep it from moving.
fn report_clock() {
    match RUNNING_AHEAD.take() {
        Some((since, waker)) if Instant::now() > since => waker.wake(),
        waiting => RUNNING_AHEAD.set(waiting),
    }
}

/// What the tokio tasks of a client have done in a turn.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Turn {
    Idle,
    Ran,
    /// Tasks may still be ready to run.
    Interrupted,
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
    /// When the client last ran code that may have set a timer.
    pub(super) active_at: Duration,
    /// Whether a tokio task has run, or a tokio timer has fired.
    pub(super) uses_tokio: bool,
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
        let time = kv.world().now;
        let _context = handle.enter();
        let origin = Instant::now();
        // The clock moves in the first poll.
        time::advance(time).now_or_never();
        Host {
            kv,
            runtime: Some(runtime),
            handle: handle.clone(),
            metrics: handle.metrics(),
            origin,
            time,
            active_at: time,
            uses_tokio: false,
            is_queued: false,
            polled_tasks: 0,
        }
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

    /// Returns whether the client may be waiting for a tokio timer.
    pub(super) fn may_have_timers(&self, now: Duration) -> bool {
        let has_tasks = self.polled_tasks > 0 || self.metrics.num_alive_tasks() > 0;
        self.is_up() && !self.is_queued && has_tasks && now < self.last_check()
    }

    pub(super) fn last_check(&self) -> Duration {
        self.active_at + MAX_IDLE_TIME
    }

    /// Returns the time of the next check. The idle times are round numbers, such as 100, 125, 150, 175, 200,
    /// 250 and so on, so that the usual timers are exact. No timer is late by more than a quarter.
    pub(super) fn next_check(&self) -> Duration {
        let idle_ms = self.time.saturating_sub(self.active_at).as_millis() as u64;
        let unit = 10_u64.pow(idle_ms.max(1).ilog10());
        let gap_ms = match idle_ms / unit {
            ..2 => (unit / 4).max(1),
            2..5 => (unit / 2).max(1),
            _ => unit,
        };
        self.active_at + Duration::from_millis((idle_ms / gap_ms + 1) * gap_ms)
    }

    /// Moves the clock to the current time, and runs the tokio tasks that are ready. If there are none, it
    /// runs ahead, together with the world's clock, until a task has run, `is_woken` holds, or `limit` is
    /// reached.
    pub(super) fn run(&mut self, limit: Duration, is_woken: impl Fn() -> bool) -> Turn {
        let Some(runtime) = &self.runtime else { return Turn::Idle };
        let now = self.kv.world().now;
        // tokio would round up to a whole millisecond.
        let limit = Duration::from_millis(limit.as_millis() as u64);
        runtime.block_on(async {
            if self.time < now {
                time::advance(now - self.time).await;
                self.time = now;
            }
            let mut timer = pin!(time::sleep_until(self.origin + limit));
            loop {
                let turn = run_tasks(&self.kv).await;
                if turn != Turn::Idle || is_woken() || self.time >= limit {
                    return turn;
                }
                // This future is polled before the tasks that a timer has woken.
                self.time = poll_fn(|context| {
                    let time = self.origin.elapsed();
                    if time > self.time {
                        return Poll::Ready(time);
                    }
                    RUNNING_AHEAD.set(Some((self.origin + time, context.waker().clone())));
                    timer.poll_unpin(context).map(|()| time)
                })
                .await;
                self.kv.world().now = self.time;
            }
        })
    }
}

/// Runs the current runtime's tasks until all are waiting, or their client pauses or crashes.
///
/// Each yield runs one task, in the order of the queue. So no other task was ready if a new, empty task has
/// finished after one yield.
async fn run_tasks(kv: &SimKv) -> Turn {
    for round in 0..MAX_ROUNDS {
        let marker = tokio::spawn(async {});
        yield_now().await;
        if marker.is_finished() {
            return if round == 0 { Turn::Idle } else { Turn::Ran };
        }
        while !marker.is_finished() {
            if !kv.world().is_running(kv.client) {
                return Turn::Interrupted;
            }
            yield_now().await;
        }
    }
    Turn::Interrupted
}
