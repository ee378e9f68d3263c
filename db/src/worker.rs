//! The background thread: it renews sessions, expires leases, and serves watchers that are behind.

use crate::shared::Shared;
use oxetcd_watch::CatchUp;
use std::{
    panic::{AssertUnwindSafe, catch_unwind},
    sync::mpsc::Receiver,
    time::{Duration, Instant},
};

/// A quarter of the shortest TTL.
const RENEWAL_PERIOD: Duration = Duration::from_millis(250);
/// Reads of the history between two looks at the leases.
const CATCH_UP_ROUNDS: usize = 16;

/// Runs until the database is closed or fails.
pub(crate) fn run(shared: &Shared, wake_ups: &Receiver<()>) {
    if catch_unwind(AssertUnwindSafe(|| work(shared, wake_ups))).is_err() {
        shared.committed.stop(oxetcd_mvcc::Error::Corrupt("the background thread panicked".into()).into());
    }
}

fn work(shared: &Shared, wake_ups: &Receiver<()>) {
    let mut renewed = Instant::now();
    loop {
        if renewed.elapsed() >= RENEWAL_PERIOD {
            renewed = Instant::now();
            // A failure ends the loop below.
            _ = shared.renew_sessions();
        }
        let Ok(mut idle) = shared.expire() else { break };
        if !shared.sessions.lock().is_empty() {
            idle = idle.min(RENEWAL_PERIOD.saturating_sub(renewed.elapsed()));
        }
        if shared.hub.catch_up(CATCH_UP_ROUNDS) == CatchUp::Idle {
            _ = wake_ups.recv_timeout(idle);
        }
    }
}
