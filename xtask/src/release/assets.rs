//! The files of a release that do not depend on the architecture: the chart and the checksums.

use super::VERSION;
use crate::{command, paths};
use anyhow::{Context, Result, ensure};
use std::{collections::BTreeSet, fs, path::Path, process::Command};

pub(super) fn assemble(packages: &Path) -> Result<()> {
    let mut names = BTreeSet::new();
    for entry in fs::read_dir(packages).with_context(|| format!("cannot read {}", packages.display()))? {
        names.insert(entry?.file_name().to_string_lossy().into_owned());
    }
    // The directory may still hold packages of earlier versions.
    names.retain(|name| name.split(['-', '_']).nth(1) == Some(VERSION));
    ensure!(!names.is_empty(), "{} has no package of {VERSION}: run `cargo xtask dist`", packages.display());
    let mut helm = Command::new("helm");
    helm.args(["package", "--version", VERSION, "--app-version", VERSION, "--destination"]).arg(packages);
    command::run(helm.arg(paths::root().join("packaging/helm")))?;
    names.insert(format!("oxetcd-{VERSION}.tgz"));
    let sums = command::output_of(Command::new("sha256sum").arg("--").args(names).current_dir(packages))?;
    print!("{sums}");
    fs::write(packages.join("SHA256SUMS"), sums).context("cannot write SHA256SUMS")
}
