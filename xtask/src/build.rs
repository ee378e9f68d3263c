//! Our own programs, built when needed.

use crate::{command, paths};
use anyhow::Result;
use std::{env, path::PathBuf};

/// Builds the server and the command-line tools for release, and returns the folder that holds them.
pub(crate) fn release() -> Result<PathBuf> {
    with_profile("release")
}

/// Builds them as they are shipped.
pub(crate) fn dist() -> Result<PathBuf> {
    with_profile("dist")
}

fn with_profile(profile: &str) -> Result<PathBuf> {
    let build = ["build", "--locked", "--profile", profile, "-p", "oxetcd-server", "-p", "oxetcd-cli"];
    command::run(&mut command::cargo(&build))?;
    Ok(paths::target().join(profile))
}

/// Builds them as they are tested, which is quicker where their speed does not matter: a test of each package has Cargo
/// build the package's programs, and with the whole workspace named nothing is built otherwise than for its tests.
pub(crate) fn debug() -> Result<PathBuf> {
    let tests = ["test", "--workspace", "--quiet", "--no-run", "--test", "kill", "--test", "pty"];
    command::run(&mut command::cargo(&tests))?;
    Ok(paths::target().join("debug"))
}

/// Runs this very task again, built for release: a load generator that is slower than the server would measure itself.
pub(crate) fn run_optimised() -> Result<()> {
    let mut optimised = command::cargo(&["run", "--quiet", "--release", "--package", "xtask", "--"]);
    command::run(optimised.args(env::args_os().skip(1)))
}
