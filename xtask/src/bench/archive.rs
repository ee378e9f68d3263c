//! `cargo xtask bench-archive`: what archiving to a folder costs in put throughput, and the speed and memory of a replay.

use super::scenario::Scenario;
use crate::{
    build, command,
    target::{Source, Target},
};
use anyhow::{Context, Result, ensure};
use clap::Args;
use oxetcd_api::etcdserverpb::{CompactionRequest, RangeRequest};
use oxetcd_grpc::etcdserverpb::kv_client::KvClient;
use oxetcd_testkit::usage;
use std::{
    path::{Path, PathBuf},
    process::{Command, Stdio},
    thread,
    time::{Duration, Instant},
};

#[derive(Args)]
pub(crate) struct Options {
    /// Folder with etcd and etcdutl; by default they are built for release.
    #[arg(long)]
    programs: Option<PathBuf>,
    /// Pairs of runs without and with an archive.
    #[arg(long, default_value_t = 3)]
    rounds: usize,
    /// Hundreds of thousands of puts per run. A compaction follows each, as in production, so that the state stops growing.
    #[arg(long, default_value_t = 8)]
    laps: usize,
    /// Members of the cluster.
    #[arg(long, default_value_t = 1)]
    members: usize,
    /// Do not rebuild the load generator for release.
    #[arg(long)]
    unoptimised: bool,
}

/// After a lap: the revision, and the time and the members' CPU time spent on puts so far.
#[derive(Clone, Copy, Default)]
struct Lap {
    revision: i64,
    wall_s: f64,
    cpu_us: u64,
}

pub(crate) fn run(options: &Options) -> Result<()> {
    if cfg!(debug_assertions) && !options.unoptimised {
        return build::run_optimised();
    }
    ensure!(options.rounds > 0 && options.laps > 0 && options.members > 0, "all counts must be at least 1");
    let programs = options.programs.clone().map_or_else(build::release, Ok)?;
    let mut ratios = Vec::new();
    for round in 1..=options.rounds {
        let dir = tempfile::tempdir()?;
        let archive = dir.path().join("archive");
        let (without, with) = (write(options, &programs, None)?, write(options, &programs, Some(&archive))?);
        let [plain, archived] = [&without, &with].map(|laps| laps[laps.len() - 1]);
        for (name, lap) in [("without", plain), ("with", archived)] {
            let (rate, cpu_us) = (lap.revision as f64 / lap.wall_s, lap.cpu_us as f64 / lap.revision as f64);
            println!("round {round}, {name} an archive: {rate:.0} puts/s, {cpu_us:.2} us of CPU per put");
        }
        ratios.push(plain.wall_s / archived.wall_s);
        if round == options.rounds {
            for lap in [with[with.len() / 2], archived] {
                replay(&programs, &archive, lap)?;
            }
        }
    }
    ratios.sort_by(f64::total_cmp);
    println!("archiving costs {:.1}% of put throughput (median)", 100.0 * (1.0 - ratios[ratios.len() / 2]));
    Ok(())
}

fn write(options: &Options, programs: &Path, archive: Option<&Path>) -> Result<Vec<Lap>> {
    let mut source = Source::program("oxetcd", programs.join("etcd"));
    source.extra.extend(archive.map(|archive| format!("--archive-url={}", archive.display())));
    let target = Target::cluster(&source, None, options.members)?;
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    let (mut laps, mut lap) = (Vec::new(), Lap::default());
    for _ in 0..options.laps {
        let sample = Scenario::Put1000.run(&target, 1, 1.0)?;
        ensure!(sample.errors == 0, "puts failed: {:?}", sample.first_error);
        lap.wall_s += sample.wall.as_secs_f64();
        lap.cpu_us += sample.cpu_us.unwrap_or_default();
        lap.revision = runtime.block_on(compact(&target))?;
        laps.push(lap);
    }
    let (address, began) = (target.address().context("no address")?, Instant::now());
    let is_archived = |text: String| text.contains("\noxetcd_archive_age_seconds 0\n");
    while !oxetcd_testkit::http::probe(address, "/metrics").is_ok_and(is_archived) {
        ensure!(
            began.elapsed() < Duration::from_secs(120),
            "the archive does not catch up{}",
            target.log_tail()
        );
        thread::sleep(Duration::from_millis(100));
    }
    Ok(laps)
}

/// Compacts at the current revision, and returns it.
pub(super) async fn compact(target: &Target) -> Result<i64> {
    let mut client = KvClient::new(target.connect().await?);
    let found = client.range(RangeRequest { key: "k".into(), ..RangeRequest::default() }).await?;
    let revision = found.into_inner().header.context("no header")?.revision;
    client.compact(CompactionRequest { revision, physical: true }).await?;
    Ok(revision)
}

fn replay(programs: &Path, archive: &Path, lap: Lap) -> Result<()> {
    let etcdutl = |action| {
        let mut command = Command::new(programs.join("etcdutl"));
        command.args(["archive", action]).arg(archive);
        command
    };
    let listed = command::output_of(&mut etcdutl("list"))?;
    ensure!(listed.contains(": 1 base snapshot,"), "not all of the log would be replayed:\n{listed}");
    let mut restore = etcdutl("restore");
    restore
        .arg(format!("--to-revision={}", lap.revision))
        .arg("--output")
        .arg(archive.with_file_name("restored.db"));
    let (began, mut peak_kib) = (Instant::now(), 0);
    let mut child = restore.stdout(Stdio::null()).spawn()?;
    while child.try_wait()?.is_none() {
        peak_kib = usage::peak_resident_kib(child.id()).unwrap_or_default().max(peak_kib);
        thread::sleep(Duration::from_millis(5));
    }
    ensure!(child.wait()?.success(), "the restore failed");
    let took_s = began.elapsed().as_secs_f64();
    println!(
        "replay of {} revisions: {:.0} per second, {:.1} times as fast as the writes, peak memory {} MiB",
        lap.revision,
        lap.revision as f64 / took_s,
        lap.wall_s / took_s,
        peak_kib / 1024
    );
    Ok(())
}
