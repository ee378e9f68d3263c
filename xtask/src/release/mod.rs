//! `cargo xtask release`: the steps of `.github/workflows/release.yml` around `cargo xtask dist`. None
//! uploads anything.

mod assets;
mod notes;
mod trial;

use crate::{ci, paths};
use anyhow::Result;
use clap::{Args, Subcommand};
use std::path::PathBuf;

const VERSION: &str = env!("CARGO_PKG_VERSION");

#[derive(Args)]
pub(crate) struct Options {
    /// Directory of the packages; target/packages by default.
    #[arg(long, global = true, value_name = "DIR")]
    packages: Option<PathBuf>,
    #[command(subcommand)]
    step: Step,
}

#[derive(Subcommand)]
enum Step {
    /// Run the checks that `.ci/run` leaves to a release: other builds, the API, benchmarks, packaged crates,
    /// more seeds.
    Check,
    /// Check that the tag, the crates, the chart and the changelog have one version, and print its changes.
    Notes {
        /// `v` and the version.
        tag: String,
    },
    /// Unpack this machine's tarball: its programs must name the commit, and pass the tutorial and a
    /// migration.
    Test,
    /// Add the chart, and SHA256SUMS for all packages of this version. Needs Helm.
    Assemble,
}

pub(crate) fn run(options: &Options) -> Result<()> {
    let packages = options.packages.clone().unwrap_or_else(|| paths::target().join("packages"));
    match &options.step {
        Step::Check => ci::check_release(),
        Step::Notes { tag } => notes::print(tag),
        Step::Test => trial::run(&packages),
        Step::Assemble => assets::assemble(&packages),
    }
}
