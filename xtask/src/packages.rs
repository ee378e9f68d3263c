//! `cargo xtask packages`: tests the crates as they would be published.
//!
//! All crates are packaged and unpacked into a workspace outside the checkout, where `examples/` and the code
//! of every README run against them. That workspace shares target directory, lock file, profiles and
//! third-party features with the tests, so only our crates compile. The price: a feature that one crate
//! forgets and another asks for is not noticed.

use crate::{command, paths};
use anyhow::{Result, ensure};
use serde::Deserialize;
use std::{
    collections::{BTreeMap, BTreeSet},
    fs,
    path::{Path, PathBuf},
    process::Command,
};

const EXAMPLES: &str = "oxetcd-examples";

#[derive(Deserialize)]
struct Metadata {
    packages: Vec<Package>,
    target_directory: PathBuf,
}

#[derive(Deserialize)]
struct Package {
    name: String,
    version: String,
    /// `None` allows every registry.
    publish: Option<Vec<String>>,
    dependencies: Vec<Dependency>,
}

#[derive(Deserialize)]
struct Dependency {
    name: String,
    req: String,
    kind: Option<String>,
    path: Option<PathBuf>,
    optional: bool,
    uses_default_features: bool,
    features: Vec<String>,
}

pub(crate) fn run() -> Result<()> {
    let metadata = command::output_of(&mut command::cargo(&["metadata", "--format-version=1", "--no-deps"]))?;
    let metadata: Metadata = serde_json::from_str(&metadata)?;
    let dir = tempfile::tempdir()?;
    write_workspace(&metadata, dir.path())?;
    let test = || {
        let mut test = command::cargo(&["test", "--manifest-path"]);
        test.arg(dir.path().join("Cargo.toml")).arg("--target-dir").arg(&metadata.target_directory);
        test
    };
    // In CI, tests with timeouts run at the same time.
    command::run(command::at_idle_priority(test()).arg("--no-run"))?;
    command::run(&mut test())
}

fn write_workspace(metadata: &Metadata, dir: &Path) -> Result<()> {
    let packaged =
        metadata.packages.iter().filter(|package| package.publish.is_none() || package.name == EXAMPLES);
    let mut cargo =
        command::cargo(&["package", "--quiet", "--no-verify", "--allow-dirty", "--exclude-lockfile"]);
    command::run(cargo.args(packaged.clone().flat_map(|package| ["-p", &package.name])))?;
    let mut members = vec!["readmes"];
    let mut patches = String::new();
    for Package { name, version, publish, .. } in packaged {
        let archive = metadata.target_directory.join(format!("package/{name}-{version}.crate"));
        let directory = dir.join(name);
        fs::create_dir(&directory)?;
        // `-m`: the archives have a fixed modification time, with which cargo would consider an earlier build
        // fresh.
        command::output_of(
            Command::new("tar").args(["--strip-components=1", "-xzmf"]).arg(archive).current_dir(&directory),
        )?;
        members.push(name);
        if publish.is_none() {
            ensure!(directory.join("LICENSE").exists(), "the package {name} has no LICENSE");
            for tests in ["tests", "benches"] {
                ensure!(
                    !directory.join(tests).exists(),
                    "the package {name} has {tests}/, which needs the repository"
                );
            }
            patches += &format!("{name}.path = {name:?}\n");
        }
    }
    let ours = fs::read_to_string(paths::root().join("Cargo.toml"))?;
    let profiles: Vec<_> = ours.split("\n[").filter(|section| section.starts_with("profile.")).collect();
    let manifest = format!(
        "[workspace]\nresolver = '3'\nmembers = {members:?}\ndefault-members = ['readmes', '{EXAMPLES}']\n\n\
         [patch.crates-io]\n{patches}\n[{}",
        profiles.join("\n[")
    );
    fs::write(dir.join("Cargo.toml"), manifest)?;
    fs::copy(paths::root().join("Cargo.lock"), dir.join("Cargo.lock"))?;
    write_readmes(&metadata.packages, &dir.join("readmes"))
}

/// A crate that depends on every package, and has their READMEs as its doctests.
fn write_readmes(packages: &[Package], dir: &Path) -> Result<()> {
    let mut manifest =
        "[package]\nname = 'readmes'\nedition = '2024'\n\n[lib]\ntest = false\n\n[dependencies]\n".to_owned();
    let mut source = String::new();
    for Package { name, version, .. } in packages.iter().filter(|package| package.publish.is_none()) {
        manifest += &format!("{name} = '{version}'\n");
        // Only the crates for users have a README.
        if dir.with_file_name(name).join("README.md").exists() {
            source += &format!(
                "#[doc = include_str!(\"../../{name}/README.md\")]\nmod {} {{}}\n",
                name.replace('-', "_")
            );
        }
    }
    fs::create_dir_all(dir.join("src"))?;
    fs::write(dir.join("Cargo.toml"), manifest + &third_parties(packages))?;
    Ok(fs::write(dir.join("src/lib.rs"), source)?)
}

/// Lines of a manifest that enable the third-party features that the workspace's tests enable.
fn third_parties(packages: &[Package]) -> String {
    let mut merged: BTreeMap<_, (bool, BTreeSet<_>)> = BTreeMap::new();
    for dependency in packages.iter().flat_map(|package| &package.dependencies) {
        if dependency.path.is_none() && !dependency.optional && dependency.kind.as_deref() != Some("build") {
            let (defaults, features) = merged.entry((&dependency.name, &dependency.req)).or_default();
            *defaults |= dependency.uses_default_features;
            features.extend(&dependency.features);
        }
    }
    let lines = merged.into_iter().map(|((name, version), (defaults, features))| {
        let features = Vec::from_iter(features);
        format!(
            "{name} = {{ version = '{version}', default-features = {defaults}, features = {features:?} }}\n"
        )
    });
    lines.collect()
}
