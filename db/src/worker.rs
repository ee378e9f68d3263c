//! The background thread: it renews sessions, expires leases, and serves watchers that are behind.

use crate::shared::Shared;
use oxetcd_watch::CatchUp;
use std::{
    sync::mpsc::Receiver,
    time::{Duration, Instant},
};

/// A quarter of the shortest TTL.
const RENEWAL_PERIOD: Duration = Duration::from_millis(250);
/// Reads of the history between two looks at the leases.
const CATCH_UP_ROUNDS: usize = 16;

/// Runs until the database is closed or fails.
pub(crate) fn run(shared: &Shared, wake_ups: &Receiver<()>) {
    let mut renewed = Instant::now();
    loop {
        if renewed.elapsed() >= RENEWAL_PERIOD {
            renewed = Instant::now();
            renew_sessions(shared);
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

fn renew_sessions(shared: &Shared) {
    shared.sessions.lock().retain_mut(|(lease, session)| {
        !session.is_closed()
            && shared.renew(*lease).is_ok_and(|renewal| {
                // A full channel means only that nobody has read the last renewal.
                session.try_send(renewal).err().is_none_or(|error| error.is_full())
            })
    });
}
