//! The rows of the table of waits, measured for one server program.

use super::{
    far,
    members::Members,
    outage::{self, Outage},
    slow_disk,
};
use anyhow::{Context, Result};
use oxetcd_testkit::Signal;
use std::{path::Path, time::Duration};
use tokio::{runtime::Runtime, time::timeout};

/// Ends a measurement that hangs.
const LIMIT: Duration = Duration::from_secs(120);

/// The first cells of each row, as `situation|measurement|unit`, and its figure.
type Rows = Vec<(String, String)>;

pub(super) fn column(program: &Path, rounds: usize) -> Result<Rows> {
    eprintln!("measuring {}", program.display());
    Runtime::new()?.block_on(async {
        // First, because it fails if strace is missing.
        let slow_disk = with_slow_disk(program, rounds).await?;
        let killed = after_signal(program, rounds, "killed", Signal::KILL).await?;
        let frozen = after_signal(program, rounds, "frozen", Signal::STOP).await?;
        Ok([killed, frozen, slow_disk, far_apart(program, rounds).await?].concat())
    })
}

async fn after_signal(program: &Path, rounds: usize, fate: &str, signal: Signal) -> Result<Rows> {
    let measure = async || outage::measure(&Members::start(program, None).await?, signal).await;
    let outages = repeat(rounds, measure).await?;
    let seconds =
        |wait: fn(&Outage) -> Duration| median_in(Duration::from_secs(1), outages.iter().map(wait).collect());
    let failed_calls: usize = outages.iter().map(|outage| outage.failed_calls).sum();
    Ok(vec![
        (format!("Leader {fate}|the first new put|seconds"), seconds(|outage| outage.first_put)),
        (format!("Leader {fate}|busy writers|seconds"), seconds(|outage| outage.writers)),
        (format!("Leader {fate}|renewals|seconds"), seconds(|outage| outage.renewals)),
        (format!("Leader {fate}|failures in {rounds} rounds|calls"), failed_calls.to_string()),
    ])
}

async fn with_slow_disk(program: &Path, rounds: usize) -> Result<Rows> {
    let members = Members::start(program, None).await?;
    let _tracer = slow_disk::delay_syncs(&members)?;
    let waits = repeat(rounds, async || slow_disk::first_of_two_writes(&members.at_leader).await).await?;
    Ok(vec![("Slow disk|the first of two writes|syncs".to_owned(), median_in(slow_disk::SYNC, waits))])
}

async fn far_apart(program: &Path, rounds: usize) -> Result<Rows> {
    let members = Members::start(program, Some(far::LINK)).await?;
    let at_leader = repeat(rounds, async || far::gets(&members.at_leader).await).await?;
    let at_follower = repeat(rounds, async || far::gets(&members.at_follower).await).await?;
    let renewals = repeat(rounds, async || far::renewals(&members.at_follower).await).await?;
    let rtt_ms = far::LINK.rtt_ms as u64;
    let row = |name: &str, waits| {
        (format!("{rtt_ms} ms apart|{name}|round trips"), median_in(Duration::from_millis(rtt_ms), waits))
    };
    Ok(vec![
        row("a get among many at the leader", at_leader.concat()),
        row("a get among many at a follower", at_follower.concat()),
        row(&format!("{} renewals on one stream at a follower", far::LEASES), renewals),
    ])
}

async fn repeat<T>(rounds: usize, measure: impl AsyncFn() -> Result<T>) -> Result<Vec<T>> {
    let mut results = Vec::new();
    for _ in 0..rounds {
        results.push(timeout(LIMIT, measure()).await.context("the cluster does not answer")??);
    }
    Ok(results)
}

/// Formats the median of at least one wait as a multiple of `unit`.
fn median_in(unit: Duration, mut waits: Vec<Duration>) -> String {
    waits.sort_unstable();
    format!("{:.2}", waits[waits.len() / 2].div_duration_f64(unit))
}
