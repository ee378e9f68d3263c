//! Estimates how long the server may stay silent after a large statement was sent.
//!
//! A connection times out after a period of silence. But the kernel and proxies accept megabytes at once, so
//! on a slow link a statement may still be in transit long after it was written. It would then time out at
//! every attempt. So it gets extra time, based on an estimate of the link's rate. The estimate starts high,
//! so that a frozen server is still abandoned soon, and falls with each attempt that times out.

use crate::{
    connection::SILENCE_TIMEOUT,
    error::{Error, Result},
};
use std::{
    sync::atomic::{AtomicU64, Ordering},
    time::Duration,
};
use tokio::time::Instant;

/// The bounds of the estimate, in bytes per second.
const MAX_RATE: u64 = 1 << 20;
const MIN_RATE: u64 = 4 << 10;
/// The duration of a smaller statement says nothing about the link's rate.
const MIN_SAMPLE_BYTES: u64 = 32 << 10;

/// The estimated rate towards the database, in bytes per second.
pub(crate) struct Uplink(AtomicU64);

impl Default for Uplink {
    fn default() -> Uplink {
        Uplink(AtomicU64::new(MAX_RATE))
    }
}

impl Uplink {
    /// Runs `call`, which sends `bytes`, and gives it the time for which the server may be silent.
    pub(crate) async fn send<T, F: Future<Output = Result<T>>>(
        &self,
        bytes: usize,
        call: impl FnOnce(Duration) -> F,
    ) -> Result<T> {
        let bytes = bytes as u64;
        let began = Instant::now();
        let result =
            call(SILENCE_TIMEOUT + Duration::from_secs(bytes / self.0.load(Ordering::Relaxed))).await;
        if bytes >= MIN_SAMPLE_BYTES && matches!(result, Ok(_) | Err(Error::Timeout(_))) {
            // Use half of the measured rate, because other statements share the link.
            let rate = bytes as f64 / began.elapsed().as_secs_f64() / 2.0;
            self.0.store((rate as u64).clamp(MIN_RATE, MAX_RATE), Ordering::Relaxed);
        }
        result
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::time::{sleep, timeout};

    #[tokio::test(start_paused = true)]
    async fn a_large_statement_gets_the_time_that_its_link_needs() {
        let uplink = Uplink::default();
        let arrives = async |seconds| {
            let travel = async |limit| {
                timeout(limit, sleep(Duration::from_secs(seconds))).await.map_err(|_| Error::Timeout(limit))
            };
            uplink.send(1_500_000, travel).await.is_ok()
        };
        assert_eq!([arrives(60).await, arrives(60).await, arrives(60).await], [false, false, true]);
        assert!(arrives(60).await, "the rate is remembered");
        assert!(arrives(0).await);
        assert!(!arrives(12).await, "on a quick link, a silent server is soon given up");
    }
}
