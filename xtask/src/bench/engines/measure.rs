//! One run on one server: puts, gets, lists, and a restart.

use super::{
    pods::Pods,
    report::{Figure, Run},
};
use crate::{
    bench::{
        archive::compact,
        drive::{Client, Load, drive},
        sample::Sample,
    },
    command,
    target::{MAX_ANSWER_BYTES, Source, Target},
};
use anyhow::{Context, Result, bail};
use oxetcd_api::etcdserverpb::{PutRequest, RangeRequest};
use oxetcd_grpc::etcdserverpb::kv_client::KvClient;
use oxetcd_testkit::usage;
use std::{path::Path, process::Command, sync::OnceLock, time::Duration};
use tonic::{Status, transport::Channel};

const CALL_TIMEOUT: Duration = Duration::from_secs(60);
const MIB: f64 = (1 << 20) as f64;

#[derive(Clone, Copy)]
pub(super) struct Plan {
    /// How often each pod is written. A compaction follows each pass but the first.
    pub(super) versions: usize,
    pub(super) gets: usize,
    pub(super) lists: usize,
}

/// Records each figure in `run` as soon as it is known.
pub(super) fn measure(source: &Source, pods: &Pods, plan: Plan, run: &mut Run) -> Result<()> {
    let dir = tempfile::tempdir()?;
    let mut target = Target::open(source, Some(dir.path()))?;
    let pid = target.pids().next().context("no process to measure")?;
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    let mut record_speed = |[rate, p99]: [Figure; 2], sample: &Sample| {
        eprintln!("{:<12} {:<8} {sample}", source.name, rate.label());
        run.record(rate, sample.rate());
        run.record(p99, sample.quantile_us(0.99) / 1e3);
    };

    // Only the last pass is timed: it writes to a store that has been compacted. Each load resets the peak.
    let mut puts = send(&target, pods, Call::Put, pods.count)?;
    let mut peak_kib = usage::peak_resident_kib(pid)?;
    for _ in 1..plan.versions {
        puts = send(&target, pods, Call::Put, pods.count)?;
        runtime.block_on(compact(&target))?;
        peak_kib = peak_kib.max(usage::peak_resident_kib(pid)?);
    }
    record_speed([Figure::Puts, Figure::PutP99], &puts);
    for (call, total, figures) in [
        (Call::Get, plan.gets, [Figure::Gets, Figure::GetP99]),
        (Call::List, plan.lists, [Figure::Lists, Figure::ListP99]),
    ] {
        record_speed(figures, &send(&target, pods, call, total)?);
        peak_kib = peak_kib.max(usage::peak_resident_kib(pid)?);
    }

    run.record(Figure::Written, usage::written_bytes(pid)? as f64 / MIB);
    run.record(Figure::Disk, disk_mib(dir.path())?);
    run.record(Figure::Memory, peak_kib as f64 / 1024.0);
    let restart = target.restart()?;
    // The restart counts only if the data are there.
    send(&target, pods, Call::List, 1)?;
    run.record(Figure::Restart, restart.as_secs_f64());
    Ok(())
}

fn disk_mib(dir: &Path) -> Result<f64> {
    let du = command::output_of(Command::new("du").args(["-sm", "--exclude=wal"]).arg(dir))?;
    Ok(du.split_whitespace().next().unwrap_or_default().parse()?)
}

#[derive(Clone, Copy, Debug)]
enum Call {
    Put,
    Get,
    List,
}

/// Sends `total` calls. The first failure ends them.
fn send(target: &Target, pods: &Pods, call: Call, total: usize) -> Result<Sample> {
    let (clients, connections) = if matches!(call, Call::List) { (4, 4) } else { (200, 20) };
    let failure = OnceLock::new();
    let sample = drive(target, 1, Load { clients, connections, total }, async |channel, _| {
        let kv = KvClient::new(channel).max_decoding_message_size(MAX_ANSWER_BYTES);
        Ok(Caller { kv, pods, call, failure: &failure })
    });
    if let Some((ticket, status)) = failure.get() {
        bail!("{call:?} {ticket} of {total} failed: {}", status.message());
    }
    sample
}

struct Caller<'a> {
    kv: KvClient<Channel>,
    pods: &'a Pods,
    call: Call,
    /// The first failed call of any client.
    failure: &'a OnceLock<(usize, Status)>,
}

impl Caller<'_> {
    async fn send(&mut self, ticket: usize) -> Result<(), Status> {
        let (pods, mut random) = (self.pods, fastrand::Rng::new());
        let any_pod = random.usize(..pods.count);
        let (range, expected) = match self.call {
            Call::Put => {
                return self
                    .kv
                    .put(PutRequest::new(pods.key(ticket), pods.value(&mut random)))
                    .await
                    .map(drop);
            }
            Call::Get => (RangeRequest { key: pods.key(any_pod).into(), ..RangeRequest::default() }, 1),
            Call::List => {
                let (prefix, count) = pods.namespace(any_pod);
                (RangeRequest::prefix(prefix), count)
            }
        };
        match self.kv.range(range).await?.into_inner().kvs.len() {
            found if found == expected => Ok(()),
            found => Err(Status::data_loss(format!("found {found} of {expected} pods"))),
        }
    }
}

impl Client for Caller<'_> {
    async fn call(&mut self, ticket: usize) -> Result<(), Status> {
        if self.failure.get().is_some() {
            return Err(Status::aborted("an earlier call has failed"));
        }
        let outcome = tokio::time::timeout(CALL_TIMEOUT, self.send(ticket)).await;
        let outcome = outcome.unwrap_or_else(|_| Err(Status::deadline_exceeded("no response in a minute")));
        outcome.inspect_err(|status| _ = self.failure.set((ticket, status.clone())))
    }
}
