//! `cargo xtask manual`: runs the commands of the manual as they are written, and checks its links and paths.
//!
//! Each script in `xtask/manual` follows sections of some pages and checks the outcome. It runs in an empty
//! directory outside the checkout, and in namespaces of its own: the pages' fixed ports are free there, and
//! no process outlives it.

mod links;
mod source_paths;

use crate::{build, command, dist, official, paths};
use anyhow::{Context, Result, bail, ensure};
use clap::Args;
use std::{
    env,
    fs::{self, File},
    path::{self, Path, PathBuf},
    process::{Command, Stdio},
};
use tempfile::TempDir;

const PARTS: [&str; 24] = [
    "links",
    "paths",
    "tutorial",
    "single",
    "proxies",
    "autopilot",
    "arbiter",
    "sites",
    "security",
    "recovery",
    "enabling-tls",
    "operations",
    "replicas",
    "postgres",
    "archive",
    "upgrading",
    "moving",
    "engines",
    "keys",
    "deployments",
    "alerts",
    "chart",
    "upgrades",
    "packages",
];
/// The exit code of a script that lacks a tool.
const SKIPPED: i32 = 77;
/// Ends scripts that hang: the pages' loops wait without a limit.
const LIMIT: &str = "300s";
const TAIL_LINES: usize = 30;

#[derive(Args, Default)]
pub(crate) struct Options {
    /// Directory with our three binaries; by default they are built as for tests.
    #[arg(long)]
    programs: Option<PathBuf>,
    /// Directory with the official binaries to migrate from; the current release by default.
    #[arg(long)]
    official: Option<PathBuf>,
    /// Parts to run, comma-separated; all by default.
    #[arg(long, value_delimiter = ',', value_parser = PARTS)]
    only: Vec<String>,
}

pub(crate) fn run(options: &Options) -> Result<()> {
    let programs = path::absolute(options.programs.clone().map_or_else(build::debug, Ok)?)?;
    let mut failed = Vec::new();
    let wanted = |part: &&str| options.only.is_empty() || options.only.iter().any(|only| only == part);
    for part in PARTS.into_iter().filter(wanted) {
        let outcome = match part {
            "links" => links::check(&paths::root()).map(|()| Outcome::Passed),
            "paths" => source_paths::check(&paths::root()).map(|()| Outcome::Passed),
            _ => script(part, &programs, options),
        };
        match outcome {
            Ok(Outcome::Passed) => println!("manual: {part} ok"),
            Ok(Outcome::Skipped(why)) => oxetcd_testkit::skip(&format!("manual: {part}: {why}")),
            Err(error) => {
                println!("manual: {part} FAILED: {error:#}");
                failed.push(part);
            }
        }
    }
    ensure!(failed.is_empty(), "manual: {} failed", failed.join(", "));
    Ok(())
}

/// Runs one script on `programs`. A skip is a failure.
pub(crate) fn require(part: &str, programs: &Path) -> Result<()> {
    match script(part, programs, &Options::default()).with_context(|| format!("manual: {part}"))? {
        Outcome::Passed => println!("manual: {part} ok"),
        Outcome::Skipped(why) => bail!("manual: {part} cannot run: {why}"),
    }
    Ok(())
}

enum Outcome {
    Passed,
    Skipped(String),
}

fn script(name: &str, programs: &Path, options: &Options) -> Result<Outcome> {
    if let Err(error) = command::output_of(isolated(programs).args(["ip", "link", "set", "lo", "up"])) {
        return Ok(Outcome::Skipped(format!("no private network: {error:#}")));
    }
    let mut shell = isolated(programs);
    if matches!(name, "moving" | "keys") {
        match options.official.clone().map_or_else(official::current, Ok) {
            Ok(official) => shell.env("OLD", path::absolute(official)?),
            Err(error) => return Ok(Outcome::Skipped(format!("{error:#}"))),
        };
    }
    let dir = TempDir::with_prefix("manual-")?;
    if name == "packages" {
        // Cargo cannot run in the script, which has neither its environment nor a network.
        fs::write(dir.path().join("notices"), dist::notices(None)?)?;
    }
    let log = dir.path().join("shell.log");
    let out = File::create(&log)?;
    shell.arg("bash").arg(paths::root().join("xtask/manual/run.sh")).arg(name).current_dir(dir.path());
    shell.env("NEW", programs).env("CHECKOUT", paths::root()).env("XTASK", env::current_exe()?);
    let status = shell.stdin(Stdio::null()).stdout(out.try_clone()?).stderr(out).status()?;
    let printed = fs::read(&log).context("cannot read the script's output")?;
    let printed = String::from_utf8_lossy(&printed);
    let lines: Vec<&str> = printed.lines().collect();
    let tail = |count| lines[lines.len().saturating_sub(count)..].join("\n");
    match status.code() {
        Some(0) => Ok(Outcome::Passed),
        Some(SKIPPED) => Ok(Outcome::Skipped(tail(1))),
        _ => bail!("{status}; files kept in {}\n{}", dir.keep().display(), tail(TAIL_LINES)),
    }
}

/// A command that runs its further arguments in new namespaces, with our binaries first on the path.
fn isolated(programs: &Path) -> Command {
    let path = format!("{}:{}:/usr/sbin:/sbin", programs.display(), env::var("PATH").unwrap_or_default());
    let mut command = Command::new("timeout");
    command.env_clear().env("PATH", path).args(["--foreground", "--signal=KILL", LIMIT]);
    command.args(["unshare", "--net", "--pid", "--mount-proc", "--kill-child"]);
    if !rustix::process::geteuid().is_root() {
        command.arg("--map-root-user");
    }
    command
}
