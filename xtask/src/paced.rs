//! Open-loop load at a fixed rate.
//!
//! Closed-loop clients hide a stall: each has only one request waiting, and the requests that would have
//! arrived are never counted (coordinated omission). Here requests are sent on schedule, and latency is
//! measured from the scheduled time.

use std::{
    sync::Arc,
    time::{Duration, Instant},
};
use tokio::{sync::Mutex, task::JoinSet};
use tonic::Status;

/// The latency of each request, and the first error.
#[derive(Default)]
pub(crate) struct Waits {
    /// When a request was due, and how long it waited from then on.
    pub(crate) all: Vec<(Instant, Duration)>,
    pub(crate) errors: usize,
    pub(crate) first_error: Option<String>,
}

impl Waits {
    pub(crate) fn record(&mut self, due: Instant, wait: Duration, answer: &Result<(), Status>) {
        self.all.push((due, wait));
        if let Err(status) = answer {
            self.errors += 1;
            self.first_error.get_or_insert_with(|| format!("{:?} {}", status.code(), status.message()));
        }
    }

    pub(crate) fn merge(mut self, other: Waits) -> Waits {
        self.all.extend(other.all);
        Waits {
            errors: self.errors + other.errors,
            first_error: self.first_error.or(other.first_error),
            ..self
        }
    }

    /// The waits in microseconds, shortest first.
    pub(crate) fn sorted_us(&self) -> Vec<u32> {
        let us = |(_, wait): &(Instant, Duration)| u32::try_from(wait.as_micros()).unwrap_or(u32::MAX);
        let mut all: Vec<u32> = self.all.iter().map(us).collect();
        all.sort_unstable();
        all
    }

    /// The wait that this share of the requests did not exceed. A `share` of 1 gives the longest wait.
    pub(crate) fn quantile_ms(&self, share: f64) -> f64 {
        let sorted_us = self.sorted_us();
        let rank = (sorted_us.len() as f64 * share).ceil() as usize;
        sorted_us.get(rank.saturating_sub(1)).map_or(f64::NAN, |us| f64::from(*us) / 1e3)
    }
}

/// Sends `total` requests, `per_s` a second.
pub(crate) async fn pace<F>(total: usize, per_s: u32, send: impl Fn(usize) -> F) -> Waits
where
    F: Future<Output = Result<(), Status>> + Send + 'static,
{
    pace_while(|number| number < total, per_s, send).await
}

/// Sends `per_s` requests a second while `more` holds for the number of the next one.
pub(crate) async fn pace_while<F>(
    more: impl Fn(usize) -> bool,
    per_s: u32,
    send: impl Fn(usize) -> F,
) -> Waits
where
    F: Future<Output = Result<(), Status>> + Send + 'static,
{
    let waits = Arc::new(Mutex::new(Waits::default()));
    let start = Instant::now();
    let mut tasks = JoinSet::new();
    for number in (0..).take_while(|number| more(*number)) {
        let due = start + Duration::from_secs(1) * number as u32 / per_s;
        tokio::time::sleep_until(due.into()).await;
        // Freeing all finished tasks at the end would delay the last requests.
        while tasks.try_join_next().is_some() {}
        let answer = send(number);
        let waits = waits.clone();
        tasks.spawn(async move {
            let answer = answer.await;
            let wait = due.elapsed();
            waits.lock().await.record(due, wait, &answer);
        });
    }
    while tasks.join_next().await.is_some() {}
    std::mem::take(&mut *waits.lock().await)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn quantiles_are_those_of_the_sorted_waits() {
        let all = (1..=100).rev().map(|ms| (Instant::now(), Duration::from_millis(ms))).collect();
        let waits = Waits { all, ..Waits::default() };
        assert_eq!([0.5, 0.99, 1.0].map(|share| waits.quantile_ms(share)), [50.0, 99.0, 100.0]);
    }
}
