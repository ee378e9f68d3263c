//! Tests the programs of the tarball, unpacked outside the checkout.

use super::VERSION;
use crate::{command::output_of, manual, paths};
use anyhow::{Result, ensure};
use std::{
    env::consts::{ARCH, OS},
    path::Path,
    process::Command,
};
use tempfile::TempDir;

pub(super) fn run(packages: &Path) -> Result<()> {
    let tarball = packages.join(format!("oxetcd-{VERSION}-{OS}-{ARCH}.tar.gz"));
    let dir = TempDir::with_prefix("release-")?;
    output_of(
        Command::new("tar").args(["--strip-components=1", "-xzf"]).arg(tarball).arg("-C").arg(dir.path()),
    )?;
    let programs = dir.path().join("bin");
    let commit = output_of(Command::new("git").args(["rev-parse", "HEAD"]).current_dir(paths::root()))?;
    let expected = format!("Git SHA: {commit:.8} (oxetcd {VERSION})");
    for (name, argument) in [("etcd", "--version"), ("etcdctl", "version"), ("etcdutl", "version")] {
        let printed = output_of(Command::new(programs.join(name)).arg(argument).env_clear())?;
        ensure!(
            printed.lines().any(|line| line == expected),
            "{name} does not print {expected:?}:\n{printed}"
        );
    }
    ["tutorial", "moving"].into_iter().try_for_each(|part| manual::require(part, &programs))
}
