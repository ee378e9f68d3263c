//! `cargo xtask chains`: compares certificate verification with Go's, in a test of `oxetcd-tls` that `cargo test` leaves out because it needs Go.

use crate::{command, selected_tests::Tests};
use anyhow::{Context, Result};
use clap::Args;
use std::process::Command;

const TEST: &str = "judge::random_chains_get_gos_verdict_external";
const COUNT: u64 = 2000;
const SEED: u64 = 1;

#[derive(Args)]
pub(crate) struct Options {
    /// Number of chains.
    #[arg(long, default_value_t = COUNT)]
    count: u64,
    /// The same seed gives the same chains.
    #[arg(long, default_value_t = SEED)]
    seed: u64,
}

impl Default for Options {
    fn default() -> Self {
        Options { count: COUNT, seed: SEED }
    }
}

pub(crate) fn run(options: &Options) -> Result<()> {
    command::output_of(Command::new("go").arg("version"))
        .context("the comparison of certificate chains needs Go")?;
    // `--workspace` reuses the build of the tests; selecting one crate would rebuild.
    let mut test = command::cargo(&["test", "--quiet", "--workspace", "--tests", "--", TEST, "--nocapture"]);
    test.env("OXETCD_CHAINS", options.count.to_string()).env("OXETCD_SEED", options.seed.to_string());
    Tests::External.run(&mut test)
}
