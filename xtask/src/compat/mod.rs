//! `cargo xtask compat`: the official programs and ours, one command at a time.
//!
//! The scripts in `xtask/compat/` are run four times, each time on fresh servers: by the official etcdctl against the
//! official server, which is what is expected, and by (official, ours), (ours, ours) and (ours, official). Differences
//! are printed, after normalising ids, times, versions and sizes. A difference that is intended has its reason in the
//! script; any other makes the run fail. It also compares the v2 API (`v2`) and server start-up (`starts`).

mod clients;
mod column;
mod coverage;
pub(crate) mod files;
mod identity;
mod ids;
mod normalise;
mod official;
mod report;
mod run;
mod script;
mod starts;
mod surface;
mod v2;
mod waiver;
mod wire;

pub(crate) use clients::fetch_clients;
pub(crate) use official::official;
pub(crate) use surface::compare_surface;

use crate::{build, paths};
use anyhow::{Context, Result, bail};
use clap::Args;
use column::{Column, Version};
use script::Script;
use std::{
    fs,
    path::{Path, PathBuf},
    sync::{
        Mutex, PoisonError,
        atomic::{AtomicUsize, Ordering},
    },
    thread,
};

#[derive(Args)]
pub(crate) struct Options {
    /// Folder of the official `etcd` and `etcdctl`; by default the current release, and 3.5.1 for the v2 API and start-up.
    #[arg(long)]
    official: Option<PathBuf>,
    /// Folder of our `etcd` and `etcdctl`; by default they are built.
    #[arg(long)]
    ours: Option<PathBuf>,
    /// Run only the scripts whose file name contains this; `v2` selects the v2 API, `starts` or `starts=TEXT` server start-up,
    /// `surface` the flags, routes, metrics and raw exchanges of the current release.
    #[arg(long, default_value = "")]
    only: String,
    /// Which pairs to compare with the official one, as letters of etcdctl and server (o: official, u: ours).
    #[arg(long, value_delimiter = ',', default_values = ["ou", "uu", "uo"])]
    pairs: Vec<String>,
    /// Number of scripts to run concurrently.
    #[arg(long, default_value_t = 2)]
    jobs: usize,
    /// Show what every command printed with the official pair.
    #[arg(long)]
    show: bool,
    /// Run nothing: show which commands and flags the scripts and tests cover.
    #[arg(long)]
    coverage: bool,
    /// Run third-party clients (Go, Python) against our server instead; `--only` picks some.
    #[arg(long)]
    clients: bool,
}

/// Runs all scripts, building and fetching the programs as needed.
pub(crate) fn run_all() -> Result<()> {
    let pairs = ["ou", "uu", "uo"].map(str::to_owned).into();
    run(&Options {
        official: None,
        ours: None,
        only: String::new(),
        pairs,
        jobs: 2,
        show: false,
        coverage: false,
        clients: false,
    })
}

pub(crate) fn run(options: &Options) -> Result<()> {
    if options.clients {
        let ours = options.ours.clone().map_or_else(build::debug, Ok)?;
        return clients::run(&ours.join("etcd"), &options.only);
    }
    if options.only == "surface" {
        let ours = options.ours.clone().map_or_else(build::debug, Ok)?;
        return compare_surface(&options.official.clone().map_or_else(current, Ok)?, &ours);
    }
    if options.only.starts_with("v2") {
        return run_v2(options);
    }
    if let Some(only) = options.only.strip_prefix("starts") {
        return run_starts(options, only.trim_start_matches('='));
    }
    let scripts = scripts(&options.only)?;
    if options.coverage {
        let coverage = coverage::look(&scripts)?;
        println!("{coverage}");
        if coverage.has_gaps() {
            bail!("some commands or flags are not covered");
        }
        return Ok(());
    }
    let mut summary = report::Summary::default();
    let (of_v2, of_v3): (Vec<_>, Vec<_>) = scripts.into_iter().partition(|script| script.api == "2");
    if !of_v3.is_empty() {
        compare_scripts(&of_v3, &options.official.clone().map_or_else(current, Ok)?, options, &mut summary)?;
    }
    if !of_v2.is_empty() {
        compare_scripts(&of_v2, &official_with_v2(options)?, options, &mut summary)?;
    }
    println!("\n{summary}");
    if summary.failed() {
        bail!("there are unexplained differences");
    }
    if options.only.is_empty() {
        run_v2(options)?;
        run_starts(options, "")?;
    }
    Ok(())
}

fn current() -> Result<PathBuf> {
    crate::official::release(crate::official::CURRENT)
}

/// etcd dropped the v2 API in 3.6.
fn official_with_v2(options: &Options) -> Result<PathBuf> {
    match &options.official {
        Some(dir) if Version::of_server(dir)? < Version::parse("3.6")? => Ok(dir.clone()),
        _ => official(),
    }
}

fn compare_scripts(
    scripts: &[Script],
    official: &Path,
    options: &Options,
    summary: &mut report::Summary,
) -> Result<()> {
    let columns = columns(options, official)?;
    let mut records = run_grid(scripts, &columns, options.jobs.max(1)).into_iter();
    for script in scripts {
        let of_script = records.by_ref().take(columns.len()).collect();
        report::compare(script, &columns, of_script, options.show, summary);
    }
    Ok(())
}

/// Runs all third-party clients against our server.
pub(crate) fn run_clients() -> Result<()> {
    clients::run(&build::debug()?.join("etcd"), "")
}

/// Compares how servers start or refuse to.
fn run_starts(options: &Options, only: &str) -> Result<()> {
    let official = options.official.clone().map_or_else(official, Ok)?;
    let ours = options.ours.clone().map_or_else(build::debug, Ok)?;
    starts::compare(&official, &ours, only)
}

/// Compares the v2 API with the official release that has one, whichever release the commands were compared with.
fn run_v2(options: &Options) -> Result<()> {
    let ours = options.ours.clone().map_or_else(build::debug, Ok)?;
    let only = if options.only.is_empty() { "v2" } else { &options.only };
    v2::run(&official()?, &ours, only)
}

/// Runs every script with every pair, several at once, and groups the results by script.
fn run_grid(scripts: &[Script], columns: &[Column], jobs: usize) -> Vec<Result<run::Records>> {
    let next = AtomicUsize::new(0);
    let done = Mutex::new(Vec::new());
    let files = files::Files::default();
    let work = || {
        loop {
            let at = next.fetch_add(1, Ordering::Relaxed);
            let Some(script) = scripts.get(at / columns.len()) else { return };
            let column = &columns[at % columns.len()];
            let records = run::run(script, column, &files);
            eprintln!("{} {}, {}", if records.is_ok() { "ran" } else { "FAILED" }, script.name, column.name);
            let records = records.with_context(|| format!("{} with {}", script.name, column.name));
            done.lock().unwrap_or_else(PoisonError::into_inner).push((at, records));
        }
    };
    thread::scope(|scope| (0..jobs).for_each(|_| drop(scope.spawn(work))));
    let mut done = done.into_inner().unwrap_or_else(PoisonError::into_inner);
    done.sort_by_key(|(at, _)| *at);
    done.into_iter().map(|(_, records)| records).collect()
}

/// The scripts whose file name contains `only`, by name.
fn scripts(only: &str) -> Result<Vec<Script>> {
    let dir = paths::root().join("xtask/compat");
    let listed = fs::read_dir(&dir).with_context(|| format!("cannot read {}", dir.display()))?;
    let mut files: Vec<PathBuf> = listed.map(|entry| Ok(entry?.path())).collect::<std::io::Result<_>>()?;
    files.retain(|file| file.extension().is_some_and(|ext| ext == "txt"));
    files.retain(|file| file.file_name().is_some_and(|name| name.to_string_lossy().contains(only)));
    files.sort();
    if files.is_empty() {
        bail!("no script's name contains {only:?}");
    }
    files.iter().map(|file| read(file)).collect()
}

fn read(file: &Path) -> Result<Script> {
    let text = fs::read_to_string(file).with_context(|| format!("cannot read {}", file.display()))?;
    let name = file.file_stem().map_or_else(String::new, |stem| stem.to_string_lossy().into_owned());
    Script::parse(&name, &text).with_context(|| format!("{}", file.display()))
}

/// The expected pair first, then those to compare with it.
fn columns(options: &Options, official: &Path) -> Result<Vec<Column>> {
    let ours = match &options.ours {
        Some(dir) => dir.clone(),
        None if options.pairs.iter().all(|pair| pair == "oo") => official.to_owned(),
        None => build::debug()?,
    };
    let pairs = std::iter::once("oo").chain(options.pairs.iter().map(String::as_str));
    let version = Version::of_server(official)?;
    pairs.map(|pair| Column::new(pair, official, &ours, version)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn scripts_parse_and_have_enough_commands() {
        let scripts = scripts("").unwrap();
        assert!(scripts.iter().map(Script::commands).sum::<usize>() >= 800);
    }
}
