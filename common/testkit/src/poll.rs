//! Polling with a deadline.
//!
//! Each function checks at once, and then after every `interval`. It gives up when a check fails after
//! `limit` has passed. A check is never cancelled, so a check that can hang needs a timeout of its own.

use std::{
    thread,
    time::{Duration, Instant},
};

/// Repeats `attempt` until it succeeds.
///
/// # Errors
/// The last attempt's error, on timeout.
pub fn retry<T, E>(
    limit: Duration,
    interval: Duration,
    mut attempt: impl FnMut() -> Result<T, E>,
) -> Result<T, E> {
    let deadline = Instant::now() + limit;
    loop {
        match attempt() {
            Err(_) if Instant::now() < deadline => thread::sleep(interval),
            outcome => return outcome,
        }
    }
}

/// [`retry`] without blocking the runtime between attempts.
pub async fn retry_async<T, E>(
    limit: Duration,
    interval: Duration,
    mut attempt: impl AsyncFnMut() -> Result<T, E>,
) -> Result<T, E> {
    let deadline = Instant::now() + limit;
    loop {
        match attempt().await {
            Err(_) if Instant::now() < deadline => tokio::time::sleep(interval).await,
            outcome => return outcome,
        }
    }
}

/// Waits until `holds` returns true. Returns false on timeout.
#[must_use]
pub fn until(limit: Duration, interval: Duration, mut holds: impl FnMut() -> bool) -> bool {
    retry(limit, interval, || holds().then_some(()).ok_or(())).is_ok()
}

/// [`until`] without blocking the runtime between checks.
#[must_use]
pub async fn until_async(limit: Duration, interval: Duration, mut holds: impl AsyncFnMut() -> bool) -> bool {
    retry_async(limit, interval, async || holds().await.then_some(()).ok_or(())).await.is_ok()
}

/// Waits until `holds` returns true, where the time is not under test. Panics after two minutes.
pub async fn wait_until(what: &str, holds: impl AsyncFnMut() -> bool) {
    let in_time = until_async(Duration::from_secs(120), Duration::from_millis(10), holds).await;
    assert!(in_time, "timed out waiting until {what}");
}
