//! The notes of a release, and the check that everything has its version.

use super::VERSION;
use crate::paths;
use anyhow::{Context, Result, ensure};
use std::fs;

pub(super) fn print(tag: &str) -> Result<()> {
    let read =
        |name| fs::read_to_string(paths::root().join(name)).with_context(|| format!("cannot read {name}"));
    println!("{}", notes(VERSION, tag, &read("packaging/helm/Chart.yaml")?, &read("CHANGELOG.md")?)?);
    Ok(())
}

fn notes<'a>(version: &str, tag: &str, chart: &str, changelog: &'a str) -> Result<&'a str> {
    ensure!(tag.strip_prefix('v') == Some(version), "the tag is {tag}, but Cargo.toml calls for v{version}");
    let of_chart = chart.lines().find_map(|line| line.strip_prefix("version: "));
    ensure!(of_chart == Some(version), "the version in Chart.yaml is not {version}");
    let newest = changelog.split("\n## ").nth(1).and_then(|section| section.split_once('\n'));
    let (heading, changes) = newest.context("CHANGELOG.md has no section")?;
    ensure!(heading == version, "the first section of CHANGELOG.md is {heading:?}, not {version}");
    Ok(changes.trim())
}

#[cfg(test)]
mod tests {
    use super::notes;

    #[test]
    fn all_versions_must_agree() {
        let changelog = "# Changelog\n\n## 0.1.2\n### Added\n- new\n\n## 0.1.1\n- old\n";
        assert_eq!(notes("0.1.2", "v0.1.2", "version: 0.1.2", changelog).unwrap(), "### Added\n- new");
        assert!(notes("0.1.2", "v0.1.20", "version: 0.1.2", changelog).is_err());
        assert!(notes("0.1.2", "v0.1.2", "version: 0.1.1", changelog).is_err());
        assert!(notes("0.1.1", "v0.1.1", "version: 0.1.1", changelog).is_err());
    }
}
