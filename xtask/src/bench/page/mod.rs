//! `cargo xtask bench --page`: the tables of docs/performance.md.

pub(super) mod growth;
mod loads;
pub(super) mod table;

use super::Options;
use crate::{
    command, official, paths,
    pauses::{self, survey},
    target::{Source, Target},
};
use anyhow::{Context, Result, bail};
use loads::Loads;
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
/// Three members are compared with this release too, which is faster than the current one for a single client.
const PREVIOUS: &str = "3.6.14";

type Record<'a> = &'a mut dyn FnMut(&str, Figure, f64);
type Measure = fn(&Source, &Options, Record<'_>) -> Result<()>;

/// Measures the servers, of which ours is the last, and replaces the text between the page's markers.
pub(super) fn write(path: &Path, sources: &[Source], options: &Options) -> Result<()> {
    let previous = Source::program(&format!("etcd {PREVIOUS}"), official::release(PREVIOUS)?.join("etcd"));
    let (sources, mut worse): (Vec<&Source>, _) = (sources.iter().collect(), String::new());
    let with_previous = [&[&previous], &sources[..]].concat();
    let (ours, others) = sources.split_last().context("no server to measure")?;
    let ours_on_postgres = ours.on_postgres();
    let with_postgres = [others, &[&ours_on_postgres]].concat();
    replace(path, "conditions", &conditions(options.rounds)?)?;
    let parts: [(&str, &str, &[&Source], Measure); 5] = [
        // First, so that a missing installation is reported early.
        ("PostgreSQL", "Load", &with_postgres, postgres),
        ("One member", "Load", &sources, one_member),
        ("Three members", "Load", &with_previous, three_members),
        ("Beside a greedy client", "Greedy load", &sources, beside),
        ("Maintenance", "Work", &sources, maintenance),
    ];
    for (part, first_head, sources, measure) in parts {
        let mut table = Table::new(first_head, sources.iter().map(|source| source.name.clone()).collect());
        for _ in 0..options.rounds.max(1) {
            for (column, source) in sources.iter().enumerate() {
                measure(source, options, &mut |load, figure, value| table.add(load, figure, column, value))?;
            }
        }
        print!("{table}");
        replace(path, part, &table.to_string())?;
        worse.extend(table.where_last_is_worse().map(|row| format!("* {part}: {row}\n")));
    }
    replace(path, "worse", &worse)
}

/// Replaces the lines between `<!-- marker -->` and `<!-- end -->`.
pub(super) fn replace(path: &Path, marker: &str, text: &str) -> Result<()> {
    let (begin, end) = (format!("<!-- {marker} -->\n"), "<!-- end -->");
    let page = fs::read_to_string(path).with_context(|| format!("cannot read {}", path.display()))?;
    let unmarked = || format!("{} needs the lines {} and {end}", path.display(), begin.trim());
    let (before, rest) = page.split_once(&begin).with_context(unmarked)?;
    let (_, after) = rest.split_once(end).with_context(unmarked)?;
    fs::write(path, format!("{before}{begin}\n{text}\n{end}{after}"))
        .with_context(|| format!("cannot write {}", path.display()))
}

fn one_member(source: &Source, options: &Options, record: Record<'_>) -> Result<()> {
    let (dir, figures) = (options.dir.as_deref(), &[Figure::Rate, Figure::P99, Figure::Cpu]);
    measure(source, &Target::open(source, dir)?, loads::NEW_STORE, figures, options, record)?;
    measure(source, &Target::open(source, dir)?, loads::AGED, figures, options, record)?;
    measure(source, &Target::with_tls(source, dir)?, loads::WITH_TLS, figures, options, record)
}

fn three_members(source: &Source, options: &Options, record: Record<'_>) -> Result<()> {
    let target = Target::cluster(source, options.dir.as_deref(), 3)?;
    measure(source, &target, loads::THREE_MEMBERS, &[Figure::Rate, Figure::Cpu], options, record)
}

/// Without CPU time, which would lack the database's.
fn postgres(source: &Source, options: &Options, record: Record<'_>) -> Result<()> {
    let target = Target::open(source, options.dir.as_deref())?;
    measure(source, &target, loads::POSTGRES, &[Figure::Rate, Figure::P99], options, record)
}

fn beside(source: &Source, options: &Options, record: Record<'_>) -> Result<()> {
    let target = Target::open(source, options.dir.as_deref())?;
    measure(
        source,
        &target,
        loads::BESIDE,
        &[Figure::P99, Figure::GreedyRate, Figure::Failed],
        options,
        record,
    )
}

/// A failed request is an error, unless failures are among the `figures`.
fn measure(
    source: &Source,
    target: &Target,
    loads: Loads,
    figures: &[Figure],
    options: &Options,
    record: Record<'_>,
) -> Result<()> {
    for (scenario, load) in loads {
        let sample = scenario
            .run(target, options.threads.max(1), options.scale())
            .with_context(|| format!("{load} on {}{}", source.name, target.log_tail()))?;
        eprintln!("{:<12} {load:<42} {sample}", source.name);
        if let Some(error) = sample.first_error.as_ref().filter(|_| !figures.contains(&Figure::Failed)) {
            bail!("{load} on {}: {error}", source.name);
        }
        for (figure, value) in [
            (Figure::Rate, Some(sample.rate())),
            (Figure::P99, Some(sample.quantile_us(0.99) / 1e3)),
            (Figure::Cpu, Some(sample.cpu_per_request_us())),
            (Figure::GreedyRate, sample.greedy_rate),
            (Figure::Failed, (sample.errors > 0).then_some(sample.errors as f64)),
        ] {
            value
                .into_iter()
                .filter(|_| figures.contains(&figure))
                .for_each(|value| record(load, figure, value));
        }
    }
    Ok(())
}

fn maintenance(source: &Source, options: &Options, record: Record<'_>) -> Result<()> {
    let mut target = Target::open(source, options.dir.as_deref())?;
    let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(2).enable_all().build()?;
    let length = Duration::try_from_secs_f64(PART_S * options.scale())?;
    let latencies = runtime
        .block_on(survey::run(source, &target, (KEYS * options.scale()).ceil() as usize, length))
        .with_context(|| format!("maintenance on {}{}", source.name, target.log_tail()))?;
    for latency in latencies {
        let load = latency.during;
        record(load, Figure::P99, latency.p99_ms);
        record(load, Figure::Longest, latency.longest_ms);
        if let Some(took_s) = latency.took_s {
            record(load, Figure::Seconds, took_s);
        }
    }
    let peak_mib = |target: &Target| -> Result<f64> {
        Ok(target.peak_rss_kib()?.context("no process to measure")? as f64 / 1024.0)
    };
    record("the whole run under puts", Figure::Memory, peak_mib(&target)?);
    let load = "restart after kill -9";
    record(load, Figure::Seconds, target.restart()?.as_secs_f64());
    record(load, Figure::Memory, peak_mib(&target)?);
    target.reset_peak();
    let (load, began) = ("all keys in one response", Instant::now());
    runtime.block_on(async { pauses::whole_range(target.connect().await?).await })?;
    record(load, Figure::Seconds, began.elapsed().as_secs_f64());
    record(load, Figure::Memory, peak_mib(&target)?);
    Ok(())
}

/// Where and how the figures are taken.
pub(super) fn conditions(rounds: usize) -> Result<String> {
    let commit = command::output_of(
        Command::new("git").args(["describe", "--always", "--dirty"]).current_dir(paths::root()),
    )?;
    let model = oxetcd_testkit::usage::cpu_model()?;
    let arguments: Vec<String> = env::args().skip(1).collect();
    Ok(format!(
        "Measured at commit `{commit}`, on {cores} cores ({model}; load average {load} beforehand), {rounds}:\n\n\
         ```sh\ncargo xtask {arguments}\n```\n",
        commit = commit.trim(),
        cores = thread::available_parallelism()?,
        model = model.as_deref().unwrap_or(env::consts::ARCH),
        load = pauses::machine_load(),
        rounds = if rounds > 1 { "as medians of all rounds" } else { "in one round" },
        arguments = shlex::try_join(arguments.iter().map(String::as_str))?,
    ))
}
