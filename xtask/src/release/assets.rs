//! The files of a release that do not depend on the architecture: the chart and the checksums.

use super::VERSION;
use crate::{command, compat::files::copy_dir, paths};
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
    package_chart(packages)?;
    names.insert(format!("oxetcd-{VERSION}.tgz"));
    let sums = command::output_of(Command::new("sha256sum").arg("--").args(names).current_dir(packages))?;
    print!("{sums}");
    fs::write(packages.join("SHA256SUMS"), sums).context("cannot write SHA256SUMS")
}

/// Packages the chart with this release as its default `image.tag`.
///
/// With the checkout's default, `latest`, each node would run whichever release it pulled first. The tag is
/// written to the values, not derived from `appVersion`, so that `helm upgrade --reuse-values` with any chart
/// keeps the image.
fn package_chart(packages: &Path) -> Result<()> {
    const DEFAULT_TAG: &str = "tag: latest";
    let chart = tempfile::tempdir()?;
    copy_dir(&paths::root().join("packaging/helm"), chart.path())?;
    let values_file = chart.path().join("values.yaml");
    let values = fs::read_to_string(&values_file).context("cannot read the chart's values.yaml")?;
    ensure!(
        values.matches(DEFAULT_TAG).count() == 1,
        "the chart's values.yaml must have `{DEFAULT_TAG}` once"
    );
    fs::write(&values_file, values.replace(DEFAULT_TAG, &format!("tag: \"{VERSION}\"")))?;

    let mut helm = Command::new("helm");
    helm.args(["package", "--version", VERSION, "--app-version", VERSION, "--destination"]).arg(packages);
    command::run(helm.arg(chart.path()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn packaged_chart_runs_the_image_of_its_release() {
        if !oxetcd_testkit::require_program("helm", &["version"]) {
            return;
        }
        let packages = tempfile::tempdir().unwrap();
        fs::write(packages.path().join(format!("oxetcd_{VERSION}_amd64.deb")), "").unwrap();
        assemble(packages.path()).unwrap();

        let chart = packages.path().join(format!("oxetcd-{VERSION}.tgz"));
        let manifests =
            command::output_of(Command::new("helm").args(["template", "etcd"]).arg(chart)).unwrap();
        let images: BTreeSet<&str> = manifests
            .lines()
            .filter_map(|line| line.trim().strip_prefix("image: "))
            .map(|image| image.trim_matches('"'))
            .collect();
        assert_eq!(images, BTreeSet::from([format!("oxetcd:{VERSION}").as_str()]));
    }
}
