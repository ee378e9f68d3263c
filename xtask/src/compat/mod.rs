//! `cargo xtask compat`: the official binaries and ours, one command at a time.
//!
//! The scripts in `xtask/compat/` are run four times, each time on fresh servers: by the official etcdctl
//! against the official server, which is what is expected, and by (official, ours), (ours, ours) and (ours,
//! official). Differences are printed, after normalising ids, times, versions and sizes. A difference that is
//! intended has its reason in the script; any other makes the run fail. It also compares the v2 API (`v2`)
//! and server startup (`starts`).

mod clients;
mod column;
#[cfg(test)]
mod coverage;
mod documented;
pub(crate) mod files;
mod identity;
mod ids;
mod normalise;
mod report;
mod run;
mod script;
mod starts;
mod surface;
mod v2;
mod waiver;
mod wire;

pub(crate) use surface::compare_surface;

use crate::{build, official, parallel, paths};
use anyhow::{Context, Result, bail};
use clap::Args;
use column::{Column, Version};
use script::Script;
use std::{
    fs,
    path::{Path, PathBuf},
};

#[derive(Args)]
pub(crate) struct Options {
    /// Directory of the official `etcd` and `etcdctl`; by default the current release, and 3.5.1 for the v2
    /// API and startup.
    #[arg(long)]
    official: Option<PathBuf>,
    /// Directory of our `etcd` and `etcdctl`; by default they are built.
    #[arg(long)]
    ours: Option<PathBuf>,
    /// Run only the scripts whose file name contains this; `v2` selects the v2 API, `starts` or `starts=TEXT`
    /// server startup, `surface` the flags, routes, metrics and raw exchanges of the current release.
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
    /// Run third-party clients (Go, Python) against our server instead.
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
        clients: false,
    })
}

pub(crate) fn run(options: &Options) -> Result<()> {
    let ours = options.ours.clone().map_or_else(build::debug, Ok)?;
    let official_or = |default: fn() -> Result<PathBuf>| options.official.clone().map_or_else(default, Ok);
    if options.clients {
        return clients::run(&ours.join("etcd"));
    }
    if options.only == "surface" {
        return compare_surface(&official_or(official::current)?, &ours);
    }
    // The v2 API is always compared with the release that has one, whatever `--official` says.
    if options.only.starts_with("v2") {
        return v2::run(&official::with_v2()?, &ours, &options.only);
    }
    if let Some(only) = options.only.strip_prefix("starts") {
        return starts::compare(&official_or(official::with_v2)?, &ours, only.trim_start_matches('='));
    }
    let scripts = scripts(&options.only)?;
    let mut summary = report::Summary::default();
    let (of_v2, of_v3): (Vec<_>, Vec<_>) = scripts.into_iter().partition(|script| script.api == "2");
    if !of_v3.is_empty() {
        compare_scripts(&of_v3, &official_or(official::current)?, &ours, options, &mut summary)?;
    }
    if !of_v2.is_empty() {
        compare_scripts(&of_v2, &official_with_v2(options)?, &ours, options, &mut summary)?;
    }
    println!("\n{summary}");
    if summary.failed() {
        bail!("there are unexplained differences");
    }
    if options.only.is_empty() {
        v2::run(&official::with_v2()?, &ours, "v2")?;
        starts::compare(&official_or(official::with_v2)?, &ours, "")?;
    }
    Ok(())
}

/// etcd dropped the v2 API in 3.6.
fn official_with_v2(options: &Options) -> Result<PathBuf> {
    match &options.official {
        Some(dir) if Version::of_server(dir)? < Version::parse("3.6")? => Ok(dir.clone()),
        _ => official::with_v2(),
    }
}

fn compare_scripts(
    scripts: &[Script],
    official: &Path,
    ours: &Path,
    options: &Options,
    summary: &mut report::Summary,
) -> Result<()> {
    // The official pair comes first: its output is the expected one.
    let pairs = std::iter::once("oo").chain(options.pairs.iter().map(String::as_str));
    let version = Version::of_server(official)?;
    let columns = pairs.map(|pair| Column::new(pair, official, ours, version)).collect::<Result<Vec<_>>>()?;
    let mut records = run_grid(scripts, &columns, options.jobs).into_iter();
    for script in scripts {
        let of_script = records.by_ref().take(columns.len()).collect();
        report::compare(script, &columns, of_script, options.show, summary);
    }
    Ok(())
}

/// Runs all third-party clients against our server.
pub(crate) fn run_clients() -> Result<()> {
    clients::run(&build::debug()?.join("etcd"))
}

/// Runs every script with every pair, several at once, and groups the results by script.
fn run_grid(scripts: &[Script], columns: &[Column], jobs: usize) -> Vec<Result<run::Records>> {
    let files = files::Files::default();
    parallel::map(scripts.len() * columns.len(), jobs, |at| {
        let script = &scripts[at / columns.len()];
        let column = &columns[at % columns.len()];
        let records = run::run(script, column, &files);
        eprintln!("{} {}, {}", if records.is_ok() { "ran" } else { "FAILED" }, script.name, column.name);
        records.with_context(|| format!("{} with {}", script.name, column.name))
    })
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn scripts_parse_and_have_enough_commands() {
        let scripts = scripts("").unwrap();
        assert!(scripts.iter().map(Script::commands).sum::<usize>() >= 800);
    }
}
