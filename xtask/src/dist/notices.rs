//! The licence notices of the third-party crates in the programs, with those of the C libraries that they
//! bundle.

use crate::{build, command};
use anyhow::{Context, Result, ensure};
use serde::Deserialize;
use std::{
    collections::{BTreeMap, BTreeSet},
    fs,
    path::{Path, PathBuf},
};

const PREFACE: &str = "etcd, etcdctl and etcdutl contain Rust's standard library (MIT OR Apache-2.0), and schemas derived from\n\
                       k8s.io/api and k8s.io/apimachinery (copyright The Kubernetes Authors, Apache-2.0).\n\n\
                       They also contain the following crates. Their licence files follow the list, each text once.\n\
                       A crate that is published without such a file is under the standard text of the licence that it names.\n\n";
/// How the names of licence files and their directories begin, in lower case.
const PREFIXES: [&str; 6] = ["license", "licence", "unlicense", "copying", "copyright", "notice"];

#[derive(Deserialize)]
struct Metadata {
    packages: Vec<Package>,
}

#[derive(Deserialize)]
struct Package {
    name: String,
    version: String,
    license: Option<String>,
    authors: Vec<String>,
    /// `None` for the workspace's own crates.
    source: Option<String>,
    manifest_path: PathBuf,
}

/// The notices for programs with the default features, for the target `triple` or else the host.
pub(crate) fn notices(triple: Option<&str>) -> Result<String> {
    let mut notices = PREFACE.to_owned();
    let mut files_by_text = BTreeMap::<String, Vec<String>>::new();
    for Package { name, version, license, authors, manifest_path, .. } in linked(triple)? {
        let dir = manifest_path.with_file_name("");
        let files = licence_files(&dir, false).with_context(|| format!("cannot list {}", dir.display()))?;
        ensure!(license.is_some() || !files.is_empty(), "{name} {version} names no licence");
        notices += &format!("{name} {version}: {}\n", license.as_deref().unwrap_or("see its files"));
        if files.is_empty() && !authors.is_empty() {
            notices += &format!("    by {}\n", authors.join(", "));
        }
        for file in files {
            let text = fs::read(&file).with_context(|| format!("cannot read {}", file.display()))?;
            let label = format!("{name} {version}, {}", file.strip_prefix(&dir)?.display());
            files_by_text
                .entry(String::from_utf8_lossy(&text).trim_end().to_owned())
                .or_default()
                .push(label);
        }
    }
    for (text, files) in files_by_text {
        notices += &format!("\n{}\n{}\n\n{text}\n", "=".repeat(80), files.join("\n"));
    }
    Ok(notices)
}

/// `cargo metadata` has the details, but merges in the features of tests; `cargo tree` selects as the build
/// does.
fn linked(triple: Option<&str>) -> Result<Vec<Package>> {
    let cargo = command::output_of(&mut command::cargo(&["--version", "--verbose"]))?;
    let host = cargo.lines().find_map(|line| line.strip_prefix("host: "));
    let triple = triple.or(host).context("cargo names no host")?;
    let tree = ["tree", "--edges=normal,no-proc-macro", "--prefix=none", "--color=never", "--target", triple];
    let tree = command::output_of(command::cargo(&tree).args(build::PROGRAMS))?;
    let linked: BTreeSet<_> = tree.lines().map(|line| line.trim_end_matches(" (*)")).collect();
    let metadata = ["metadata", "--locked", "--format-version=1", "--filter-platform", triple];
    let Metadata { mut packages } =
        serde_json::from_str(&command::output_of(&mut command::cargo(&metadata))?)?;
    packages.retain(|package| {
        package.source.is_some() && linked.contains(&*format!("{} v{}", package.name, package.version))
    });
    ensure!(!packages.is_empty(), "cargo tree names no dependency");
    Ok(packages)
}

/// The licence files at any depth below `dir`. In a directory such as `LICENSES`, every file is one.
fn licence_files(dir: &Path, is_licence_dir: bool) -> Result<BTreeSet<PathBuf>> {
    let mut files = BTreeSet::new();
    for entry in fs::read_dir(dir)? {
        let entry = entry?;
        let name = entry.file_name().to_string_lossy().to_lowercase();
        let is_licence = is_licence_dir || PREFIXES.iter().any(|prefix| name.starts_with(prefix));
        if entry.file_type()?.is_dir() {
            files.extend(licence_files(&entry.path(), is_licence)?);
        } else if is_licence && !name.ends_with(".rs") {
            files.insert(entry.path());
        }
    }
    Ok(files)
}
