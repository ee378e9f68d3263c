//! Reads and checks the crates' manifests.

use crate::command;
use anyhow::{Context, Result};
use serde_json::Value;
use std::{fs, path::Path};

/// A crate of the workspace.
#[derive(Debug, Default)]
pub(crate) struct Crate {
    pub(crate) name: String,
    pub(crate) is_published: bool,
    /// Its directory, relative to the root.
    pub(crate) folder: String,
    /// Directories of the workspace's crates that it uses, tests included.
    pub(crate) ours: Vec<String>,
    /// Third-party dependencies, without dev-dependencies.
    pub(crate) others: Vec<String>,
    /// Third-party dependencies of any kind whose version requirement excludes compatible releases.
    pub(crate) pinned: Vec<String>,
    /// Root files of its libraries and programs that have `test = false`.
    pub(crate) untested: Vec<String>,
}

/// Asks cargo for the workspace's crates.
pub(crate) fn read(root: &Path) -> Result<Vec<Crate>> {
    let mut cargo = command::cargo(&["metadata", "--format-version", "1", "--no-deps"]);
    let metadata: Value = serde_json::from_str(&command::output_of(&mut cargo)?)?;
    let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
    let list = |value: &Value| value.as_array().cloned().unwrap_or_default();
    let folder = |path: &Path| path.strip_prefix(root).map(|path| path.to_string_lossy().into_owned()).ok();
    let read_crate = |package: &Value| -> Option<Crate> {
        let manifest = text(&package["manifest_path"]);
        let mut ours = Vec::new();
        let mut others = Vec::new();
        let mut pinned = Vec::new();
        for dependency in list(&package["dependencies"]) {
            if dependency["path"].is_null() && is_pin(&text(&dependency["req"])) {
                pinned.push(text(&dependency["name"]));
            }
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
        Some(Crate {
            name: text(&package["name"]),
            is_published: package["publish"].is_null(),
            folder: folder(Path::new(&manifest).parent()?)?,
            ours,
            others,
            pinned,
            untested,
        })
    };
    Ok(list(&metadata["packages"]).iter().filter_map(read_crate).collect())
}

/// Checks the workspace's manifest, and that no crate goes without lints, which forbid `unsafe`.
pub(crate) fn check(root: &Path, crates: &[Crate]) -> Result<Vec<String>> {
    let read =
        |path: &str| fs::read_to_string(root.join(path)).with_context(|| format!("cannot read {path}"));
    let workspace = read("Cargo.toml")?;
    let mut violations = [check_dist_profile(&workspace), check_pins(&workspace)].concat();
    for one in crates {
        let path = format!("{}/Cargo.toml", one.folder);
        let manifest = read(&path)?;
        if lacks_protoc(&manifest) {
            violations.push(format!("{path}: uses etcd-client, whose build needs protoc-bin-vendored too"));
        }
        for name in &one.pinned {
            violations.push(format!("{path}: pins {name}, which keeps users from its later releases"));
        }
        if !manifest.contains("[lints") {
            violations.push(format!("{path}: has no [lints]: inherit the workspace's, or say why not"));
        }
    }
    Ok(violations)
}

/// Whether a version requirement, as Cargo reports it, is anything but "this release or a compatible one".
fn is_pin(requirement: &str) -> bool {
    !requirement.starts_with('^') || requirement.contains(',')
}

/// Whether a crate uses `etcd-client` without the crate in which `.cargo/protoc` finds a compiler for it.
/// Such a crate builds only after another crate's build has downloaded that compiler.
fn lacks_protoc(manifest: &str) -> bool {
    let uses = |name: &str| manifest.lines().any(|line| line.split(['.', ' ']).next() == Some(name));
    uses("etcd-client") && !uses("protoc-bin-vendored")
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

/// Our published crates use each other's hidden items, so they must require exactly their own version.
fn check_pins(manifest: &str) -> Vec<String> {
    let version = manifest.lines().find_map(|line| line.strip_prefix("version = \"")).unwrap_or_default();
    let pin = format!("version = \"={}\"", version.trim_end_matches('"'));
    (1..)
        .zip(manifest.lines())
        .filter(|(_, line)| line.contains("path = ") && line.contains("version = ") && !line.contains(&pin))
        .map(|(number, _)| format!("Cargo.toml:{number}: our crates need the exact `{pin}`"))
        .collect()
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
    fn etcd_client_needs_the_vendored_protoc() {
        assert!(lacks_protoc("etcd-client.workspace = true\n"));
        assert!(!lacks_protoc("etcd-client = '1'\nprotoc-bin-vendored = '3'\n"));
        assert!(!lacks_protoc("oxetcd-client.workspace = true\n"));
    }

    #[test]
    fn every_upper_bound_is_a_pin() {
        assert!(["=0.1.21", "~1.2", "<2", ">=1, <1.5", "^1, <1.5", "1.2.*"].into_iter().all(is_pin));
        assert!(!is_pin("^0.14.9"));
    }

    #[test]
    fn our_crates_need_the_exact_version() {
        for (version, expected) in [("=0.1.3", 0), ("0.1.3", 1), ("=0.1.30", 1)] {
            let manifest = format!("version = \"0.1.3\"\na = {{ path = \"a\", version = \"{version}\" }}\n");
            assert_eq!(check_pins(&manifest).len(), expected, "{version}");
        }
    }
}
