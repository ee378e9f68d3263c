//! `cargo xtask bench --page`: the measured part of docs/performance.md, and its plots.

pub(super) mod growth;
mod plot;
mod realistic;
mod table;

use super::{Options, scenario::Scenario};
use crate::{
    command, paths,
    pauses::{self, survey},
    target::{Source, Target},
};
use anyhow::{Context, Result, bail};
use std::{
    env, fs,
    path::Path,
    process::Command,
    thread,
    time::{Duration, Instant},
};
use table::{Figure, Table};

const KEYS: f64 = 1_000_000.0;
/// The measuring time for open-ended work.
const PART_S: f64 = 8.0;

const ONE_MEMBER: &[(Scenario, &str)] = &[
    (Scenario::Put1, "Put, 1 client"),
    (Scenario::Put1000, "Put, 1,000 clients"),
    (Scenario::Txn8, "8-put transaction, 100 clients"),
    (Scenario::RangeLin, "Get, 1,000 clients"),
];
const THREE_MEMBERS: &[(Scenario, &str)] = &[
    (Scenario::Put1, "3 members: put, 1 client"),
    (Scenario::Put1000, "3 members: put, 1,000 clients"),
    (Scenario::RangeLin, "3 members: get, 1,000 clients"),
];
const PLOTS: [(Figure, &str, &str); 3] = [
    (Figure::Rate, "rate", "Requests a second (more is better)"),
    (Figure::Memory, "memory", "Peak memory in MiB (less is better)"),
    (Figure::Longest, "pauses", "Longest put in ms (less is better)"),
];

/// A measured part of the page.
#[derive(Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
pub(super) enum Part {
    /// An aged store, Kubernetes' requests, TLS, and a polite client beside greedy ones.
    Realistic,
    /// Uniform requests on one and three members, maintenance and a restart.
    Overview,
}

/// Measures all servers and replaces the text between the page's markers. An error leaves that part unchanged.
pub(super) fn write(path: &Path, sources: &[Source], options: &Options) -> Result<()> {
    for (part, marker) in [(Part::Realistic, "realistic"), (Part::Overview, "measured")] {
        if options.part.is_some_and(|only| only != part)
            || (options.maintenance_only && part != Part::Overview)
        {
            continue;
        }
        let (begin, end) = (format!("<!-- {marker}: begin -->\n"), format!("<!-- {marker}: end -->"));
        let page = fs::read_to_string(path).with_context(|| format!("cannot read {}", path.display()))?;
        let unmarked = || format!("{} needs the lines {} and {end}", path.display(), begin.trim());
        let (before, rest) = page.split_once(&begin).with_context(unmarked)?;
        let (_, after) = rest.split_once(&end).with_context(unmarked)?;
        let text = text(part, path, sources, options)?;
        fs::write(path, format!("{before}{begin}{text}\n{end}{after}"))
            .with_context(|| format!("cannot write {}", path.display()))?;
    }
    Ok(())
}

/// Measures one part, and writes its plots beside `path`.
fn text(part: Part, path: &Path, sources: &[Source], options: &Options) -> Result<String> {
    let mut text = conditions(options)?;
    let mut table = Table::new(sources.iter().map(|source| source.name.clone()).collect());
    for _ in 0..options.rounds.max(1) {
        for (column, source) in sources.iter().enumerate() {
            let mut record = |load: &str, figure, value| table.add(load, figure, column, value);
            if part == Part::Realistic {
                realistic::run(source, options, &mut record)?;
                continue;
            }
            for (members, scenarios) in [(1, ONE_MEMBER), (3, THREE_MEMBERS)] {
                if !options.maintenance_only {
                    let target = Target::cluster(source, options.dir.as_deref(), members)?;
                    measure(source, &target, scenarios, options, &mut record)?;
                }
            }
            maintenance(source, options, &mut record)?;
        }
    }
    if part == Part::Realistic {
        text += &realistic::description();
    } else {
        text += &description(options);
        for (figure, name, title) in PLOTS {
            let file = format!("performance-{name}.svg");
            fs::write(path.with_file_name(&file), plot::bars(title, &table, figure))
                .with_context(|| format!("cannot write {file}"))?;
            text += &format!("![{title}]({file})\n\n");
        }
    }
    let figures = format!("{}{table}", table.worst_rows());
    print!("{figures}");
    Ok(text + &figures)
}

fn measure(
    source: &Source,
    target: &Target,
    scenarios: &[(Scenario, &str)],
    options: &Options,
    record: &mut impl FnMut(&str, Figure, f64),
) -> Result<()> {
    for (scenario, load) in scenarios {
        let sample = scenario
            .run(target, options.threads.max(1), options.scale())
            .with_context(|| format!("{load} on {}{}", source.name, target.log_tail()))?;
        eprintln!("{:<12} {load:<42} {sample}", source.name);
        if let Some(error) = &sample.first_error {
            bail!("{load} on {}: {error}", source.name);
        }
        record(load, Figure::Rate, sample.rate());
        record(load, Figure::P99, sample.quantile_us(0.99) / 1e3);
        record(load, Figure::Cpu, sample.cpu_per_request_us());
        if matches!(scenario, Scenario::Put1000 | Scenario::AgedList) {
            record(load, Figure::Memory, sample.rss_mib());
        }
    }
    Ok(())
}

fn maintenance(source: &Source, options: &Options, record: &mut impl FnMut(&str, Figure, f64)) -> Result<()> {
    let mut target = Target::open(source, options.dir.as_deref())?;
    let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(2).enable_all().build()?;
    let length = Duration::try_from_secs_f64(PART_S * options.scale())?;
    let latencies = runtime
        .block_on(survey::run(source, &target, keys(options), length))
        .with_context(|| format!("maintenance on {}{}", source.name, target.log_tail()))?;
    for latency in latencies {
        let load = format!("Puts during {}", latency.during);
        record(&load, Figure::P99, latency.p99_ms);
        record(&load, Figure::Longest, latency.longest_ms);
        if let Some(took_s) = latency.took_s {
            record(&load, Figure::Seconds, took_s);
        }
    }
    let peak_mib = |target: &Target| -> Result<f64> {
        Ok(target.peak_rss_kib()?.context("no process to measure")? as f64 / 1024.0)
    };
    record("Maintenance and scans", Figure::Memory, peak_mib(&target)?);
    let load = "Restart after kill -9";
    record(load, Figure::UntilHealthy, target.restart()?.as_secs_f64());
    record(load, Figure::Memory, peak_mib(&target)?);
    target.reset_peak();
    let (load, before_mib, began) = ("All keys in one response", peak_mib(&target)?, Instant::now());
    runtime.block_on(async { pauses::whole_range(target.connect().await?).await })?;
    record(load, Figure::Seconds, began.elapsed().as_secs_f64());
    record(load, Figure::AddedMemory, peak_mib(&target)? - before_mib);
    Ok(())
}

fn keys(options: &Options) -> usize {
    (KEYS * options.scale()).ceil() as usize
}

/// When, where and how the figures are taken.
fn conditions(options: &Options) -> Result<String> {
    let date = command::output_of(Command::new("date").args(["-u", "+%F"]))?;
    let commit = command::output_of(
        Command::new("git").args(["describe", "--always", "--dirty"]).current_dir(paths::root()),
    )?;
    let model = oxetcd_testkit::usage::cpu_model()?;
    let arguments: Vec<String> = env::args().skip(1).collect();
    Ok(format!(
        "Measured on {date} at commit `{commit}`, on {cores} cores ({model}; load average {load} beforehand), {rounds}:\n\n\
         ```sh\ncargo xtask {arguments}\n```\n\n",
        date = date.trim(),
        commit = commit.trim(),
        cores = thread::available_parallelism()?,
        model = model.as_deref().unwrap_or(env::consts::ARCH),
        load = pauses::machine_load(),
        rounds = if options.rounds > 1 { "as medians of all rounds" } else { "in one round" },
        arguments = shlex::try_join(arguments.iter().map(String::as_str))?,
    ))
}

fn description(options: &Options) -> String {
    format!(
        "The store is new, values are 256 bytes, and gets are linearizable. With three members, clients call the leader, and\n\
         CPU and memory are summed over the members.\n\n\
         The maintenance and restart rows use {keys} keys, a quarter of them deleted, under {puts} puts a second. Each\n\
         put is timed from its scheduled start. The reader of a snapshot or scan, and the new member, run at idle priority.\n\n",
        keys = table::number(keys(options) as f64),
        puts = table::number(survey::PUTS_PER_S.into()),
    )
}
