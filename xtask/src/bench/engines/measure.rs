//! One run on one server: puts, gets, lists, and a restart.

use super::pods::Pods;
use crate::{
    bench::{
        data,
        drive::{Client, Load, Sample, drive},
    },
    command,
    target::{Source, Target, runtime},
};
use anyhow::{Context, Result};
use oxetcd_api::etcdserverpb::{PutRequest, RangeRequest};
use oxetcd_testkit::usage;
use std::{process::Command, time::Duration};

const CALL_TIMEOUT: Duration = Duration::from_secs(60);
const MIB: f64 = (1 << 20) as f64;

/// The rows of the tables, in the order in which [`measure`] takes their values.
pub(super) const ROWS: [&str; 10] = [
    "Puts/s",
    "Put, p99 (ms)",
    "Gets/s",
    "Get, p99 (ms)",
    "Lists/s",
    "List, p99 (ms)",
    "Written, with the WAL (MiB)",
    "Disk, without the WAL (MiB)",
    "Peak resident memory (MiB)",
    "Restart after a kill (s)",
];

#[derive(Clone, Copy)]
pub(super) struct Plan {
    /// How often each pod is written. A compaction follows each pass but the first.
    pub(super) versions: usize,
    pub(super) gets: usize,
    pub(super) lists: usize,
}

/// Appends the value of each of the [`ROWS`] to `values` as soon as it is known, so a failure keeps the
/// earlier ones.
pub(super) fn measure(source: &Source, pods: &Pods, plan: Plan, values: &mut Vec<f64>) -> Result<()> {
    let mut target = Target::cluster(source, None, 1)?;
    let speed = |sample: &Sample| [sample.rate, sample.waits.quantile_ms(0.99)];

    // Only the last pass is timed: it writes to a store that has been compacted. Each load resets the peak.
    let mut puts = send_all(&target, pods, Call::Put, pods.count)?;
    let mut peak_mib = puts.peak_memory_mib;
    for _ in 1..plan.versions {
        puts = send_all(&target, pods, Call::Put, pods.count)?;
        runtime()?.block_on(async { data::compact(target.connect().await?).await })?;
        peak_mib = peak_mib.max(target.peak_memory_mib()?);
    }
    values.extend(speed(&puts));
    for (call, requests) in [(Call::Get, plan.gets), (Call::List, plan.lists)] {
        let sample = send_all(&target, pods, call, requests)?;
        values.extend(speed(&sample));
        peak_mib = peak_mib.max(sample.peak_memory_mib);
    }

    values.push(usage::written_bytes(target.first().process().pid())? as f64 / MIB);
    let du =
        command::output_of(Command::new("du").args(["-sm", "--exclude=wal"]).arg(&target.first().data_dir))?;
    values.push(du.split_whitespace().next().unwrap_or_default().parse()?);
    values.push(peak_mib);
    let restart = target.restart()?;
    // The restart counts only if the data are there.
    send_all(&target, pods, Call::List, 1)?;
    values.push(restart.as_secs_f64());
    Ok(())
}

#[derive(Clone, Copy)]
enum Call {
    Put,
    Get,
    List,
}

fn send_all(target: &Target, pods: &Pods, call: Call, requests: usize) -> Result<Sample> {
    let load = match call {
        Call::Put | Call::Get => Load { clients: 200, connections: 20, requests },
        Call::List => Load { clients: 4, connections: 4, requests },
    };
    drive(target, 1, load, async |client, number| {
        let outcome = tokio::time::timeout(CALL_TIMEOUT, send(client, pods, call, number)).await;
        outcome.context("no response in a minute")?
    })
}

async fn send(client: &mut Client, pods: &Pods, call: Call, number: usize) -> Result<()> {
    let mut random = fastrand::Rng::new();
    let any_pod = random.usize(..pods.count);
    match call {
        Call::Put => {
            client.kv.put(PutRequest::new(pods.key(number), pods.value(&mut random))).await?;
            Ok(())
        }
        Call::Get => data::read(client, RangeRequest::key(pods.key(any_pod)), 1).await,
        Call::List => {
            let (prefix, count) = pods.namespace(any_pod);
            data::read(client, RangeRequest::prefix(prefix), count).await
        }
    }
}
