//! Reads and checks the crates' manifests.

use crate::command;
use anyhow::{Context, Result, ensure};
use serde_json::Value;
use std::{fs, path::Path};

/// A crate of the workspace.
#[derive(Debug)]
pub(crate) struct Crate {
    /// Its folder, relative to the root.
    pub(crate) folder: String,
    /// Folders of the workspace's crates that it uses, tests included.
    pub(crate) ours: Vec<String>,
    /// Third-party dependencies, without dev-dependencies.
    pub(crate) others: Vec<String>,
    /// Root files of its libraries and programs that have `test = false`.
    pub(crate) untested: Vec<String>,
    /// Whether it may go to a registry.
    pub(crate) is_published: bool,
}

/// Asks cargo for the workspace's crates.
pub(crate) fn read(root: &Path) -> Result<Vec<Crate>> {
    let mut cargo = command::cargo(&["metadata", "--format-version", "1", "--no-deps"]);
    let output = cargo.current_dir(root).output().context("cannot run cargo metadata")?;
    ensure!(output.status.success(), "cargo metadata: {}", String::from_utf8_lossy(&output.stderr));
    let metadata: Value = serde_json::from_slice(&output.stdout)?;
    let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
    let list = |value: &Value| value.as_array().cloned().unwrap_or_default();
    let folder = |path: &Path| path.strip_prefix(root).map(|path| path.to_string_lossy().into_owned()).ok();
    let read_crate = |package: &Value| -> Option<Crate> {
        let manifest = text(&package["manifest_path"]);
        let (mut ours, mut others) = (Vec::new(), Vec::new());
        for dependency in list(&package["dependencies"]) {
            match dependency["path"].as_str() {
                Some(path) => ours.extend(folder(Path::new(path))),
                None if dependency["kind"] != "dev" => others.push(text(&dependency["name"])),
                None => {}
            }
        }
        let untested = list(&package["targets"])
            .iter()
            .filter(|target| {
                target["test"] == false && matches!(target["kind"][0].as_str(), Some("lib" | "bin"))
            })
            .filter_map(|target| folder(Path::new(target["src_path"].as_str()?)))
            .collect();
        let is_published = package["publish"].is_null();
        Some(Crate { folder: folder(Path::new(&manifest).parent()?)?, ours, others, untested, is_published })
    };
    Ok(list(&metadata["packages"]).iter().filter_map(read_crate).collect())
}

/// Versions belong in the root manifest only, and every crate inherits the workspace's lints.
pub(crate) fn check(root: &Path, crates: &[Crate]) -> Result<Vec<String>> {
    let workspace = fs::read_to_string(root.join("Cargo.toml")).context("cannot read Cargo.toml")?;
    let mut violations = check_dist_profile(&workspace);
    for one in crates {
        let path = format!("{}/Cargo.toml", one.folder);
        let manifest = fs::read_to_string(root.join(&path)).with_context(|| format!("cannot read {path}"))?;
        violations.extend(check_manifest(&path, &manifest));
    }
    Ok(violations)
}

/// Packages optimise every crate fully, so `dist` must undo each exception that it inherits from `release`.
fn check_dist_profile(manifest: &str) -> Vec<String> {
    let levels = |section: &'static str| {
        let lines = manifest.lines().skip_while(move |line| *line != section).skip(1);
        lines.take_while(|line| !line.starts_with('[')).filter_map(|line| line.split_once(".opt-level = "))
    };
    levels("[profile.release.package]")
        .filter(|(name, _)| !levels("[profile.dist.package]").any(|level| level == (*name, "3")))
        .map(|(name, _)| format!("Cargo.toml: [profile.dist.package] lacks `{name}.opt-level = 3`"))
        .collect()
}

fn check_manifest(path: &str, manifest: &str) -> Vec<String> {
    let mut violations = Vec::new();
    let mut section = "";
    for (number, line) in (1..).zip(manifest.lines()) {
        let line = line.trim();
        if line.starts_with('[') {
            section = line;
        } else if section.ends_with("dependencies]") && line.contains('=') && !line.starts_with('#') {
            // A crate depends on itself to enable a feature for its own tests.
            if !line.contains("workspace = true") && !line.contains("path = \".\"") {
                violations
                    .push(format!("{path}:{number}: versions belong to [workspace.dependencies]: {line}"));
            }
        }
    }
    if !manifest.contains("[lints") {
        violations.push(format!("{path}: has no [lints]: inherit the workspace's, or say why not"));
    }
    violations
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_exception_that_dist_inherits_is_found() {
        let manifest = "[profile.release.package]\na.opt-level = 1\nb.opt-level = 1\n[profile.dist.package]\na.opt-level = 3\n";
        assert_eq!(
            check_dist_profile(manifest),
            ["Cargo.toml: [profile.dist.package] lacks `b.opt-level = 3`"]
        );
    }

    #[test]
    fn versions_in_a_crate_are_found() {
        let fine = "[package]\nversion = \"1\"\n[dependencies]\na.workspace = true\n\
                    b = { workspace = true, features = [\"x\"] }\n[lints]\nworkspace = true\n";
        assert!(check_manifest("x", fine).is_empty());
        let wrong = "[dev-dependencies]\na = \"1\"\n";
        assert_eq!(check_manifest("x", wrong).len(), 2);
    }
}
