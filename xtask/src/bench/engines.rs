//! `cargo xtask bench-engines`: the table of docs/engines.md. One member per engine stores pods as Kubernetes does.

use super::{
    archive::compact,
    drive::{Client, Load, drive},
};
use crate::{
    build, command, paths,
    target::{MAX_ANSWER_BYTES, Source, Target},
};
use anyhow::{Context, Result, ensure};
use base64::{Engine as _, prelude::BASE64_STANDARD};
use clap::Args;
use oxetcd_api::etcdserverpb::{PutRequest, RangeRequest};
use oxetcd_grpc::etcdserverpb::kv_client::KvClient;
use std::{
    fs,
    path::{Path, PathBuf},
    process::Command,
    time::Instant,
};
use tonic::{Status, transport::Channel};

const PREFIX: &str = "/registry/pods/";
/// Each pod is written this often.
const VERSIONS: usize = 3;
/// Bytes of a pod that differ from all others: about its names, uids, addresses, times, container ids and image digests.
const UNIQUE_BYTES: usize = 400;
/// Keys in a page of a list, as kube-apiserver asks for them.
const PAGE: i64 = 500;

#[derive(Args)]
pub(crate) struct Options {
    /// The server; by default it is built for release, with RocksDB.
    #[arg(long, value_name = "PROGRAM")]
    ours: Option<PathBuf>,
    /// Engines to measure, comma-separated.
    #[arg(long, value_delimiter = ',', default_value = "bolt,lmdb,sled,rocksdb")]
    engines: Vec<String>,
    /// The number of pods.
    #[arg(long, default_value_t = 50_000)]
    pods: usize,
    /// Runs per engine; the table has the medians.
    #[arg(long, default_value_t = 3)]
    rounds: usize,
    /// Do not rebuild the load generator for release.
    #[arg(long)]
    unoptimised: bool,
}

pub(crate) fn run(options: &Options) -> Result<()> {
    if cfg!(debug_assertions) && !options.unoptimised {
        return build::run_optimised();
    }
    ensure!(options.rounds > 0 && options.pods > 0, "all counts must be at least 1");
    let program = options.ours.clone().map_or_else(build::release_with_rocksdb, Ok)?;
    let (pod, mut runs) = (recorded_pod()?, vec![Vec::new(); options.engines.len()]);
    for _ in 0..options.rounds {
        for (engine, runs) in options.engines.iter().zip(&mut runs) {
            runs.push(measure(&program, engine, &pod, options.pods).with_context(|| format!("on {engine}"))?);
        }
    }
    println!(
        "| Engine | Puts/s | List, ms | Restart, ms | Memory, MiB | Disk, MiB |\n|---|--:|--:|--:|--:|--:|"
    );
    for (engine, runs) in options.engines.iter().zip(&mut runs) {
        let medians = (0..5).map(|column| {
            runs.sort_by(|one, other| one[column].total_cmp(&other[column]));
            format!("{:.0}", runs[runs.len() / 2][column])
        });
        println!("| {engine} | {} |", medians.collect::<Vec<_>>().join(" | "));
    }
    Ok(())
}

/// A pod as kube-apiserver has stored it.
fn recorded_pod() -> Result<Vec<u8>> {
    let objects = fs::read_to_string(paths::root().join("common/kube/tests/kube/stored.jsonl"))?;
    let mut objects = objects.lines().flat_map(serde_json::from_str::<serde_json::Value>);
    let pod = objects.find(|object| object["key"].as_str().is_some_and(|key| key.starts_with(PREFIX)));
    Ok(BASE64_STANDARD.decode(pod.context("no recorded pod")?["stored"].as_str().unwrap_or_default())?)
}

struct Writer<'a> {
    kv: KvClient<Channel>,
    pod: &'a [u8],
    pods: usize,
}

impl Client for Writer<'_> {
    async fn call(&mut self, ticket: usize) -> Result<(), Status> {
        let (mut value, mut random) = (self.pod.to_vec(), fastrand::Rng::with_seed(ticket as u64));
        for part in value.chunks_mut(self.pod.len() * 20 / UNIQUE_BYTES) {
            part.iter_mut().take(20).for_each(|byte| *byte = random.alphanumeric() as u8);
        }
        // The order of the keys is unrelated to that of the writes.
        let name = fastrand::Rng::with_seed((ticket % self.pods) as u64).u64(..);
        let key = format!("{PREFIX}ns-{:02}/pod-{name:016x}", name % 100);
        self.kv.put(PutRequest::new(key, value)).await.map(drop)
    }
}

/// One row of the table.
fn measure(program: &Path, engine: &str, pod: &[u8], pods: usize) -> Result<[f64; 5]> {
    let (mut source, dir) = (Source::program(engine, program), tempfile::tempdir()?);
    source.extra.push(format!("--backend={engine}"));
    let mut target = Target::open(&source, Some(dir.path()))?;
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    let mut wall_s = 0.0;
    for _ in 0..VERSIONS {
        let load = Load { clients: 200, connections: 20, total: pods };
        let sample =
            drive(&target, 1, load, async |channel, _| Ok(Writer { kv: KvClient::new(channel), pod, pods }))?;
        ensure!(sample.errors == 0, "puts failed: {:?}", sample.first_error);
        wall_s += sample.wall.as_secs_f64();
        runtime.block_on(compact(&target))?;
    }
    let list_s = runtime.block_on(list(&target, pods))?;
    let memory_kib = target.peak_rss_kib()?.unwrap_or_default();
    let du = command::output_of(Command::new("du").args(["-sk", "--exclude=wal"]).arg(dir.path()))?;
    let disk_kib: f64 = du.split_whitespace().next().unwrap_or_default().parse()?;
    let restart_s = target.restart()?.as_secs_f64();
    Ok([
        (VERSIONS * pods) as f64 / wall_s,
        list_s * 1e3,
        restart_s * 1e3,
        memory_kib as f64 / 1024.0,
        disk_kib / 1024.0,
    ])
}

/// Lists all pods, and returns the seconds that it took.
async fn list(target: &Target, pods: usize) -> Result<f64> {
    let mut kv = KvClient::new(target.connect().await?).max_decoding_message_size(MAX_ANSWER_BYTES);
    let (mut page, mut found, began) =
        (RangeRequest { limit: PAGE, ..RangeRequest::prefix(PREFIX) }, 0, Instant::now());
    loop {
        let kvs = kv.range(page.clone()).await?.into_inner().kvs;
        let Some(last) = kvs.last() else { break };
        page.key = [&last.key[..], b"\0"].concat().into();
        found += kvs.len();
    }
    ensure!(found == pods, "listed {found} of {pods} pods");
    Ok(began.elapsed().as_secs_f64())
}
