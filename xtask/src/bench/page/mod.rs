//! `cargo xtask bench --page`: the tables of docs/performance.md.

mod maintenance;
pub(super) mod table;

use super::{
    Options,
    scenario::{self, AGED_LIST, AGED_SORT, GET, KUBE_UPDATE, PUT_1, PUT_1000, Scenario, TXN_8},
};
use crate::{
    command, paths,
    target::{Source, Target},
};
use anyhow::{Context, Result};
use oxetcd_testkit::usage;
use std::{env, fs, path::Path, process::Command, thread};
use table::{Figure, Table};

/// Takes a row's name, a figure and its value.
pub(super) type Record<'a> = &'a mut dyn FnMut(&str, Figure, f64);
type Measure = fn(&Source, &Options, Record<'_>) -> Result<()>;

/// Measures the servers, of which ours is the last, and replaces the text between the page's markers.
pub(super) fn write(path: &Path, sources: &[Source], options: &Options) -> Result<()> {
    let (ours, others) = sources.split_last().context("no server to measure")?;
    let with_postgres = [others, &[ours.on_postgres()]].concat();
    replace(path, "conditions", &conditions(options.rounds)?)?;
    let parts: [(&str, &str, &[Source], Measure); 5] = [
        // First, so that a missing installation is reported early.
        ("PostgreSQL", "Load", &with_postgres, postgres),
        ("One member", "Load", sources, one_member),
        ("Three members", "Load", sources, three_members),
        ("Beside a greedy client", "Greedy load", sources, beside_greedy),
        ("Maintenance", "Work", sources, maintenance::measure),
    ];
    let mut worse = String::new();
    for (part, first_head, sources, measure) in parts {
        let table = Table::measure(first_head, sources, options.rounds, |source, record| {
            measure(source, options, record)
        })?;
        print!("{table}");
        replace(path, part, &table.to_string())?;
        worse.extend(table.where_last_is_worse().map(|row| format!("* {part}: {row}\n")));
    }
    replace(path, "worse", &worse)
}

/// Replaces the lines between `<!-- marker -->` and `<!-- end -->`.
pub(super) fn replace(path: &Path, marker: &str, text: &str) -> Result<()> {
    const END: &str = "<!-- end -->";
    let begin = format!("<!-- {marker} -->\n");
    let page = fs::read_to_string(path).with_context(|| format!("cannot read {}", path.display()))?;
    let unmarked = || format!("{} needs the lines {} and {END}", path.display(), begin.trim());
    let (before, rest) = page.split_once(&begin).with_context(unmarked)?;
    let (_, after) = rest.split_once(END).with_context(unmarked)?;
    fs::write(path, format!("{before}{begin}\n{text}\n{END}{after}"))
        .with_context(|| format!("cannot write {}", path.display()))
}

fn one_member(source: &Source, options: &Options, record: Record<'_>) -> Result<()> {
    let dir = options.dir.as_deref();
    let figures = [Figure::Rate, Figure::P99, Figure::Cpu];
    for scenarios in [&[PUT_1, PUT_1000, TXN_8, GET][..], &[AGED_LIST, AGED_SORT, KUBE_UPDATE]] {
        measure(&Target::cluster(source, dir, 1)?, scenarios, &figures, options, record)?;
    }
    let over_tls = KUBE_UPDATE.in_row("Aged: Kubernetes update over TLS");
    measure(&Target::with_tls(source, dir)?, &[over_tls], &figures, options, record)
}

fn three_members(source: &Source, options: &Options, record: Record<'_>) -> Result<()> {
    let target = Target::cluster(source, options.dir.as_deref(), 3)?;
    measure(&target, &[PUT_1, PUT_1000, GET], &[Figure::Rate, Figure::Cpu], options, record)
}

/// The CPU time is left out, because it would lack the database's.
fn postgres(source: &Source, options: &Options, record: Record<'_>) -> Result<()> {
    let target = Target::cluster(source, options.dir.as_deref(), 1)?;
    let scenarios = [PUT_1, PUT_1000, GET, AGED_LIST, KUBE_UPDATE];
    measure(&target, &scenarios, &[Figure::Rate, Figure::P99], options, record)
}

fn beside_greedy(source: &Source, options: &Options, record: Record<'_>) -> Result<()> {
    let target = Target::cluster(source, options.dir.as_deref(), 1)?;
    let figures = [Figure::P99, Figure::GreedyRate, Figure::Failed];
    measure(&target, &scenario::beside_greedy(), &figures, options, record)
}

/// Runs each scenario on `target`, and records those of its figures that are `wanted`.
pub(super) fn measure(
    target: &Target,
    scenarios: &[Scenario],
    wanted: &[Figure],
    options: &Options,
    record: Record<'_>,
) -> Result<()> {
    for scenario in scenarios {
        let sample = scenario.run(target, options.threads, options.scale);
        let sample = sample.with_context(|| format!("{}{}", scenario.row, target.log_tail()))?;
        let mut figures = vec![
            (Figure::Rate, sample.rate),
            (Figure::P99, sample.waits.quantile_ms(0.99)),
            (Figure::Cpu, sample.cpu_per_request_us),
            (Figure::Memory, sample.peak_memory_mib),
        ];
        figures.extend(sample.greedy_rate.map(|rate| (Figure::GreedyRate, rate)));
        if let Some(error) = &sample.waits.first_error {
            eprintln!("{}: the first failure was {error}", scenario.row);
            figures.push((Figure::Failed, sample.waits.errors as f64));
        }
        for (figure, value) in figures.into_iter().filter(|(figure, _)| wanted.contains(figure)) {
            record(scenario.row, figure, value);
        }
    }
    Ok(())
}

/// Says where and how the figures are taken.
pub(super) fn conditions(rounds: usize) -> Result<String> {
    let commit = command::output_of(
        Command::new("git").args(["describe", "--always", "--dirty"]).current_dir(paths::root()),
    )?;
    let model = usage::cpu_model()?;
    let arguments: Vec<String> = env::args().skip(1).collect();
    Ok(format!(
        "Measured at commit `{commit}`, on {cores} cores ({model}; load average {load:.2} beforehand), \
         {rounds}:\n\n```sh\ncargo xtask {arguments}\n```\n",
        commit = commit.trim(),
        cores = thread::available_parallelism()?,
        model = model.as_deref().unwrap_or(env::consts::ARCH),
        load = usage::load_average()?,
        rounds = if rounds > 1 { "as medians of all rounds" } else { "in one round" },
        arguments = shlex::try_join(arguments.iter().map(String::as_str))?,
    ))
}
