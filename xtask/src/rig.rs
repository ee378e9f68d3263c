//! `cargo xtask rig`: follows the manual on nodes with real systemd, Docker and kubeadm. The scripts in
//! `xtask/rig` do the work.

use crate::{command, official, paths};
use anyhow::{Context, Result};
use clap::Args;
use std::{
    os::unix::process::CommandExt,
    path::{self, PathBuf},
    process::Command,
};

const SCENARIOS: [&str; 5] = ["systemd", "cluster", "compose", "chart", "kubeadm"];

#[derive(Args)]
pub(crate) struct Options {
    /// Scenarios to run, comma-separated.
    #[arg(long, value_delimiter = ',', value_parser = SCENARIOS, default_values = SCENARIOS)]
    only: Vec<String>,
    /// Directory with the packages of `cargo xtask dist`; target/packages by default.
    #[arg(long, value_name = "DIR")]
    packages: Option<PathBuf>,
    /// Directory with the official binaries to migrate from; the current release by default.
    #[arg(long, value_name = "DIR")]
    official: Option<PathBuf>,
    /// Directory for the downloads, the nodes' disks and the logs; `rig` in the cache by default.
    #[arg(long, value_name = "DIR")]
    dir: Option<PathBuf>,
    /// Stop at the first failure, and leave its nodes running.
    #[arg(long)]
    keep: bool,
}

pub(crate) fn run(options: &Options) -> Result<()> {
    let scripts = paths::root().join("xtask/rig");
    command::run_silently(&mut Command::new(scripts.join("check-host.sh")))?;
    let packages = options.packages.clone().unwrap_or_else(|| paths::target().join("packages"));
    let official = options.official.clone().map_or_else(official::current, Ok)?;
    let dir = options.dir.clone().unwrap_or_else(|| paths::cache().join("rig"));
    // The script replaces this process, so that a signal reaches it and it takes the nodes down.
    let error = Command::new(scripts.join("run.sh"))
        .args(&options.only)
        .env("PACKAGES", path::absolute(packages)?)
        .env("OFFICIAL", path::absolute(official)?)
        .env("RIG", path::absolute(dir)?)
        .env("VERSION", env!("CARGO_PKG_VERSION"))
        .env("KEEP", options.keep.to_string())
        .exec();
    Err(error).context("cannot run xtask/rig/run.sh")
}
