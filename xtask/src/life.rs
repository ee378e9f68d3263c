//! `cargo xtask soak life`: random membership changes and failures, with our members alone and with official ones.
//!
//! The test is `server/tests/cluster/life.rs`; this task passes it the official programs and the duration.

use crate::{build, official, selected_tests::Tests};
use anyhow::Result;
use clap::Args;
use std::{env, path::Path, process::Command};

#[derive(Args)]
pub(crate) struct Options {
    /// Duration; each kind of cluster is tested at least once.
    #[arg(long, default_value_t = 60)]
    minutes: u64,
    /// The first seed; each cluster has the next one. Random by default, and printed.
    #[arg(long)]
    seed: Option<u32>,
    /// Official releases that share a cluster with ours, in turn; built with Go.
    #[arg(long, value_delimiter = ',', default_values = ["3.5.33", "3.6.14", official::CURRENT])]
    releases: Vec<String>,
}

/// One run with the official programs in this directory, and the mixed-cluster tests that depend on their release.
pub(crate) fn run_briefly(official: &Path) -> Result<()> {
    let mut test = test(&["mixed_auth::", "mixed_newer::"])?;
    Tests::All.run(test.env("OXETCD_BESIDE", official.join("etcd")).env("OXETCD_OFFICIAL", official))
}

pub(crate) fn run(options: &Options) -> Result<()> {
    let mut beside = vec![build::debug()?.join("etcd")];
    for release in &options.releases {
        beside.push(official::release(release)?.join("etcd"));
    }
    Tests::Regular.run(
        test(&["--nocapture"])?
            .env("OXETCD_BESIDE", env::join_paths(beside)?)
            .env("OXETCD_MINUTES", options.minutes.to_string())
            .env("OXETCD_SEED", options.seed.unwrap_or_else(rand::random).to_string()),
    )
}

fn test(more: &[&str]) -> Result<Command> {
    let mut test = build::test("server")?;
    test.arg("life::").args(more);
    Ok(test)
}
