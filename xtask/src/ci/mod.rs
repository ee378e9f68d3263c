//! `cargo xtask ci`, `verify` and `release check`: the steps that a change or a release must pass, and which
//! of them run concurrently.
//!
//! The test suite mostly waits, so compilers and linters run beside it at idle priority. Steps that start
//! servers have timeouts and must not be starved: they run at normal priority, after the test suite, two at a
//! time.

mod full_tier;
mod runner;

use crate::{
    build, checks, command, compat, differential, judge, long_tests, manual, mixed, official, outside,
    packages, tidy,
};
use anyhow::{Result, ensure};
use clap::{Args, ValueEnum, builder::PossibleValuesParser};
use full_tier::Part;
use runner::{Lane, Report};
use std::{env, path::PathBuf, process::Command};

#[derive(Args)]
pub(crate) struct Options {
    /// Whether to run the steps that need the official etcd. They fail if it cannot be installed.
    #[arg(long, value_enum, default_value_t = Compat::Always)]
    compat: Compat,
    /// Run only these steps, comma-separated, one after another.
    #[arg(long, value_name = "STEP", value_delimiter = ',', value_parser = PossibleValuesParser::new(names()))]
    only: Vec<String>,
    /// Run one step at a time, for example to rule out load as the cause of a failure.
    #[arg(long)]
    serial: bool,
}

#[derive(Clone, Copy, PartialEq, Eq, ValueEnum)]
enum Compat {
    Always,
    Never,
}

struct Step {
    name: &'static str,
    run: fn() -> Result<()>,
    /// Whether it has no timeouts, and so can run at idle priority.
    is_idle: bool,
    /// Whether `--compat never` leaves it out.
    is_compat: bool,
}

const fn idle(name: &'static str, run: fn() -> Result<()>) -> Step {
    Step { name, run, is_idle: true, is_compat: false }
}

const fn normal(name: &'static str, run: fn() -> Result<()>) -> Step {
    Step { is_idle: false, ..idle(name, run) }
}

const fn comparison(name: &'static str, run: fn() -> Result<()>) -> Step {
    Step { is_compat: true, ..normal(name, run) }
}

const VERIFY: [&str; 5] = ["fmt", "tidy", "clippy", "doc", "deny"];

/// Installs what the comparisons need. They wait for it, so no two of them install the same thing at once.
const FETCH: Step = Step { is_compat: true, ..idle("fetch", fetch) };

/// Lanes that start with the test suite. Compilers share one lane, since Cargo locks the target directory.
const BACKGROUND: [&[Step]; 2] = [
    &[idle("fmt", checks::fmt), idle("tidy", tidy::run), idle("clippy", checks::clippy)],
    &[
        FETCH,
        idle("console", checks::console),
        idle("scripts", checks::scripts),
        idle("deny", checks::deny),
        idle("chains", || long_tests::chains(2000, 1)),
    ],
];

/// Lanes that start after the test suite.
const FOREGROUND: [&[Step]; 2] = [
    &[
        comparison("mixed", mixed::run_briefly),
        comparison("data-dir", mixed::share_data_dir),
        normal("rocksdb", checks::rocksdb),
    ],
    &[
        comparison("differential", differential::run_briefly),
        comparison("compat", compat::run_all),
        comparison("surface", || compat::compare_surface(&official::current()?, &build::debug()?)),
    ],
];

/// The further steps of a release, which would slow each change down. They run one after another. Those from
/// `rocksdb-server` on replace the debug binaries, which the earlier ones start.
const RELEASE: [Step; 17] = [
    normal("slow-tests", || command::run(&mut Part::Release.command()?)),
    normal("contend", || checks::contend(false, 60)),
    normal("life", long_tests::Life::run_briefly),
    normal("judge", judge::run_briefly),
    normal("clients", compat::run_clients),
    normal("manual", || manual::run(&manual::Options::default())),
    normal("kube", || long_tests::kube(false)),
    normal("doc", checks::doc),
    normal("rocksdb-server", checks::rocksdb_server),
    normal("reduced-builds", checks::reduced_builds),
    normal("single-engines", checks::single_engines),
    normal("features", || checks::script("features")),
    normal("platforms", || checks::script("platforms")),
    normal("benches", checks::benches),
    normal("packages", packages::run),
    normal("outside", outside::run),
    normal("simulation", checks::simulation),
];

fn steps() -> impl Iterator<Item = &'static Step> {
    BACKGROUND.into_iter().chain(FOREGROUND).flatten().chain(&RELEASE)
}

fn names() -> Vec<&'static str> {
    steps().map(|step| step.name).collect()
}

fn fetch() -> Result<()> {
    official::current()?;
    official::with_v2().map(drop)
}

/// Runs the quick checks that only read.
pub(crate) fn verify() -> Result<()> {
    run_in_process(&VERIFY)
}

/// Runs the tests and steps that each change must pass, also after a failure, and prints their durations.
pub(crate) fn run(options: &Options) -> Result<()> {
    if !options.only.is_empty() {
        return run_in_process(&options.only.iter().map(String::as_str).collect::<Vec<_>>());
    }
    if options.compat == Compat::Never {
        oxetcd_testkit::skip("the comparisons with etcd, because of --compat never");
    }
    let program = StepProgram::new()?;
    let lane = |steps: &[Step]| {
        program.lane(steps.iter().filter(|step| !step.is_compat || options.compat == Compat::Always))
    };
    let test = Part::Change.command()?;
    let mut background: Vec<_> = BACKGROUND.map(lane).into();
    let mut foreground: Vec<_> = FOREGROUND.map(lane).into();
    if options.serial {
        foreground = vec![[background, foreground].into_iter().flatten().flatten().collect()];
        background = Vec::new();
    }
    summarize(&runner::run(Some(test), background, FETCH.name, foreground))
}

/// Runs the steps that only a release must pass, also after a failure, and prints their durations.
pub(crate) fn check_release() -> Result<()> {
    let lane = StepProgram::new()?.lane(RELEASE.iter());
    summarize(&runner::run(None, vec![lane], FETCH.name, Vec::new()))
}

/// Runs each step as a process of its own, which gives it its own output, priority and CPU time.
struct StepProgram {
    xtask: PathBuf,
    test_executables: String,
}

impl StepProgram {
    fn new() -> Result<Self> {
        Ok(StepProgram { xtask: env::current_exe()?, test_executables: build::test_executables()? })
    }

    fn lane<'a>(&self, steps: impl Iterator<Item = &'a Step>) -> Lane {
        let job = |step: &Step| {
            let mut child = Command::new(&self.xtask);
            child.args(["ci", "--only", step.name]).env(build::PREBUILT, &self.test_executables);
            (step.name, if step.is_idle { command::at_idle_priority(child) } else { child })
        };
        steps.map(job).collect()
    }
}

fn summarize(reports: &[Report]) -> Result<()> {
    println!("{}\n{}", runner::failures(reports), runner::table(reports));
    let failed: Vec<_> =
        reports.iter().filter(|report| report.outcome.is_err()).map(|report| report.name).collect();
    ensure!(
        failed.is_empty(),
        "failed steps: {}; repeat one with `cargo xtask ci --only STEP`",
        failed.join(", ")
    );
    Ok(())
}

fn run_in_process(names: &[&str]) -> Result<()> {
    let wanted = steps().filter(|step| names.contains(&step.name));
    let failed: Vec<_> =
        wanted.filter_map(|step| Some(format!("{}: {:#}", step.name, (step.run)().err()?))).collect();
    ensure!(failed.is_empty(), "{}", failed.join("\n"));
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeSet;

    #[test]
    fn a_name_selects_exactly_one_step() {
        let unique = BTreeSet::from_iter(names());
        assert_eq!(unique.len(), names().len());
        assert!(VERIFY.iter().all(|name| unique.contains(name)));
    }
}
