//! Sets `OXETCD_GIT_SHA` to the commit of the sources, or to `unknown`.
//!
//! `cli/build.rs` links to this file. Only the crates of the programs use it, so a new commit rebuilds no
//! other.

use std::{env, fs, path::Path, process::Command};

/// `git archive` replaces this by the commit: see `.gitattributes`.
const ARCHIVED: &str = "$Format:%H$";
/// Git's own abbreviation varies with the size of the clone.
const DIGITS: usize = 8;

fn main() {
    println!("cargo::rerun-if-changed=build.rs");
    println!("cargo::rerun-if-env-changed=OXETCD_COMMIT");
    let commit = configured().or_else(|| abbreviate(ARCHIVED)).or_else(packaged).or_else(checked_out);
    println!("cargo::rustc-env=OXETCD_GIT_SHA={}", commit.as_deref().unwrap_or("unknown"));
}

fn abbreviate(hash: &str) -> Option<String> {
    hash.get(..DIGITS).filter(|_| hash.bytes().all(|byte| byte.is_ascii_hexdigit())).map(str::to_owned)
}

fn configured() -> Option<String> {
    let commit = abbreviate(&env::var("OXETCD_COMMIT").ok().filter(|hash| !hash.is_empty())?);
    if commit.is_none() {
        println!("cargo::error=OXETCD_COMMIT must be a hash of at least {DIGITS} hexadecimal digits");
    }
    commit
}

/// The commit that `cargo package` has recorded.
fn packaged() -> Option<String> {
    let json = fs::read_to_string(".cargo_vcs_info.json").ok()?;
    abbreviate(json.split_once("\"sha1\"")?.1.split('"').nth(1)?)
}

fn checked_out() -> Option<String> {
    // A copy of the sources inside another repository must not report that one's commit.
    if !Path::new("../.git").exists() {
        return None;
    }
    // Cargo takes a missing file for a changed one, so only existing paths are watched.
    for name in ["HEAD", "reftable"] {
        let path = git(&["rev-parse", "--git-path", name])?;
        if Path::new(&path).exists() {
            println!("cargo::rerun-if-changed={path}");
        }
    }
    if let Some(branch) = git(&["symbolic-ref", "HEAD"]) {
        // A packed branch has no file until its next commit, which then shows in the directory.
        let path = git(&["rev-parse", "--git-path", &branch])?;
        let existing = Path::new(&path).ancestors().find(|path| path.exists())?;
        println!("cargo::rerun-if-changed={}", existing.display());
    }
    abbreviate(&git(&["rev-parse", "HEAD"])?)
}

fn git(arguments: &[&str]) -> Option<String> {
    let output = Command::new("git").args(arguments).output().ok()?;
    output.status.success().then(|| String::from_utf8_lossy(&output.stdout).trim().to_owned())
}
