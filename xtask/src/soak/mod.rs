//! `cargo xtask soak`: one member at full load for minutes, with TLS and authentication.
//!
//! No request may fail, memory must be stable after a warm-up, and at the end the member's metrics must match
//! the requests and events exactly.

mod load;

use crate::{
    build, long_tests,
    target::{Source, Target},
};
use anyhow::{Context, Result, ensure};
use clap::{Args, Subcommand};
use load::{Counts, Load};
use oxetcd_testkit::{Scrape, usage};
use std::{
    path::PathBuf,
    time::{Duration, Instant},
};

const SAMPLE_INTERVAL: Duration = Duration::from_secs(5);
/// The permitted growth of memory: allocator caches and mapped files make it vary a little.
const GROWTH: f64 = 1.10;
const RESIDENT_SLACK_KIB: f64 = 16.0 * 1024.0;
const ANONYMOUS_SLACK_KIB: f64 = 2.0 * 1024.0;

#[derive(Args)]
#[command(args_conflicts_with_subcommands = true)]
pub(crate) struct Options {
    #[command(subcommand)]
    long_form: Option<LongForm>,
    /// Duration.
    #[arg(long, default_value_t = 10.0)]
    minutes: f64,
    /// Warm-up time after which memory must be stable; at most half of the duration.
    #[arg(long, default_value_t = 2.0)]
    settle_minutes: f64,
    /// Number of clients, each with one request in flight.
    #[arg(long, default_value_t = 64)]
    clients: u64,
    /// The binary to start; by default ours, built for release.
    #[arg(long)]
    server: Option<PathBuf>,
}

/// Long forms of the tests that CI runs briefly.
#[derive(Subcommand)]
enum LongForm {
    /// Add, remove, wipe, clone, move and kill members under load, also beside official ones.
    Life(long_tests::Life),
    /// Run routine operations on a cluster whose data exceed its memory limit, and check its memory use.
    Container(long_tests::Container),
}

pub(crate) fn run(options: &Options) -> Result<()> {
    match &options.long_form {
        Some(LongForm::Life(test)) => return test.run(),
        Some(LongForm::Container(test)) => return test.run(),
        None => {}
    }
    let mut source = Source::program("oxetcd", build::server_or(&options.server, build::release)?);
    source.extra.push("--bcrypt-cost=4".to_owned());
    let target = Target::with_tls(&source, None)?;
    let outcome = tokio::runtime::Runtime::new()?.block_on(soak(options, &target));
    outcome.with_context(|| format!("the soak test failed{}", target.log_tail()))?;
    println!("no errors, stable memory and exact counters");
    Ok(())
}

async fn soak(options: &Options, target: &Target) -> Result<()> {
    let length = Duration::try_from_secs_f64(options.minutes * 60.0)?;
    let warm_up = Duration::try_from_secs_f64(options.settle_minutes * 60.0)?.min(length / 2);
    let load = Load::prepare(target).await?;
    let before = Scrape::of(target.first().probed())?;
    let mut resident_kib = Vec::new();
    let mut anonymous_kib = Vec::new();
    let sample_memory = async {
        let pid = target.first().process().pid();
        let began = Instant::now();
        while began.elapsed() < length {
            tokio::time::sleep(SAMPLE_INTERVAL).await;
            let resident = usage::resident_kib(pid).context("the server has exited")?;
            let anonymous = usage::anonymous_kib(pid)?;
            println!("{:.0?}: {resident} KiB, {anonymous} anonymous, {:?}", began.elapsed(), load.counts());
            if began.elapsed() >= warm_up {
                resident_kib.push(resident);
                anonymous_kib.push(anonymous);
            }
        }
        load.stop.cancel();
        Ok(())
    };
    tokio::try_join!(load.run(options.clients), sample_memory)?;
    check_metrics(&before, &Scrape::of(target.first().probed())?, load.counts())?;
    check_stable("memory", &resident_kib, RESIDENT_SLACK_KIB)?;
    check_stable("anonymous memory", &anonymous_kib, ANONYMOUS_SLACK_KIB)
}

/// Compares the peak of the first quarter of the samples with that of the last quarter.
fn check_stable(what: &str, samples_kib: &[u64], slack_kib: f64) -> Result<()> {
    const TOO_SHORT: &str = "the run is too short to judge memory use";
    let quarter = samples_kib.len() / 4;
    let first = *samples_kib.iter().take(quarter).max().context(TOO_SHORT)?;
    let last = *samples_kib.iter().rev().take(quarter).max().context(TOO_SHORT)?;
    println!("{what} after the warm-up: at most {first} KiB in the first quarter, {last} KiB in the last");
    ensure!(last as f64 <= first as f64 * GROWTH + slack_kib, "{what} grew from {first} to {last} KiB");
    Ok(())
}

/// Checks that the metrics have counted exactly the requests that were sent.
fn check_metrics(before: &Scrape, after: &Scrape, sent: Counts) -> Result<()> {
    let grown = |series: &str| after.value(series) - before.value(series);
    let handled = |service: &str, method: &str| {
        grown(&format!(
            "grpc_server_handled_total{{grpc_code=\"OK\",grpc_method=\"{method}\",\
             grpc_service=\"etcdserverpb.{service}\",grpc_type=\"unary\"}}"
        ))
    };
    let is_failure = |series: &str| {
        series.starts_with("grpc_server_handled_total")
            && series.contains("grpc_type=\"unary\"")
            && !series.contains("grpc_code=\"OK\"")
    };
    let applied = |op: &str| {
        grown(&format!(
            "etcd_server_apply_duration_seconds_count{{op=\"{op}\",success=\"true\",version=\"v3\"}}"
        ))
    };
    let Counts { puts, ranges, txns, compactions, leases, events, .. } = sent;
    let expected = [
        ("calls of Put", handled("KV", "Put"), puts),
        ("calls of Range", handled("KV", "Range"), ranges),
        ("calls of Txn", handled("KV", "Txn"), txns),
        ("calls of Compact", handled("KV", "Compact"), compactions),
        ("calls of LeaseGrant", handled("Lease", "LeaseGrant"), leases),
        ("calls of LeaseRevoke", handled("Lease", "LeaseRevoke"), leases),
        ("calls that failed", after.sum(is_failure) - before.sum(is_failure), 0),
        // A transaction here is one put, and one range.
        ("puts", grown("etcd_mvcc_put_total"), puts + txns),
        ("transactions", grown("etcd_mvcc_txn_total"), txns),
        ("puts applied", applied("Put"), puts),
        ("transactions applied", applied("Txn"), txns),
        ("leases granted", grown("etcd_debugging_lease_granted_total"), leases),
        ("leases revoked", grown("etcd_debugging_lease_revoked_total"), leases),
        ("events received", grown("etcd_debugging_mvcc_events_total"), events),
        ("revisions", grown("etcd_debugging_mvcc_current_revision"), puts + txns + leases),
        ("proposals that failed", grown("etcd_server_proposals_failed_total"), 0),
    ];
    let wrong: Vec<_> = expected.iter().filter(|(_, counted, sent)| *counted != *sent as f64).collect();
    ensure!(wrong.is_empty(), "these metrics have counted another number than the clients: {wrong:?}");
    Ok(())
}
