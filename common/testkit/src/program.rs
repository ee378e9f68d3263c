//! Locates the programs under test in cargo's target directory.

use crate::stale;
use std::{
    collections::BTreeSet,
    env,
    path::{Path, PathBuf},
    process::Command,
    sync::{Mutex, OnceLock},
};

/// The programs that were found to be current. The lock keeps concurrent tests from building one twice.
static CURRENT: Mutex<BTreeSet<PathBuf>> = Mutex::new(BTreeSet::new());

const SERVER_PROGRAM: &str = "OXETCD_SERVER_PROGRAM";

/// The server under test: `$OXETCD_SERVER_PROGRAM`, or the workspace's `etcd`.
pub fn server_program() -> &'static Path {
    static PROGRAM: OnceLock<PathBuf> = OnceLock::new();
    let configured = || env::var_os(SERVER_PROGRAM).map(PathBuf::from);
    PROGRAM.get_or_init(|| configured().unwrap_or_else(|| beside("oxetcd-server", "etcd")))
}

/// Whether [`server_program`] is this build's, which has features and failure points that no other has.
pub fn is_ours() -> bool {
    env::var_os(SERVER_PROGRAM).is_none()
}

/// The program `name` (say, `etcd`) of the workspace's package `package`, of the same profile as the calling
/// test.
///
/// `cargo test --workspace` has built all programs; `cargo test -p` of a crate that does not depend on
/// `package` has not, and then it is built here, once.
///
/// # Panics
///
/// If the program is older than its sources or cannot be built, or the caller is no test or program of the
/// workspace.
pub fn beside(package: &str, name: &str) -> PathBuf {
    let this = env::current_exe().expect("a test is a program");
    let directory = this.parent().expect("a program is in a directory");
    let directory = if directory.ends_with("out") {
        directory.ancestors().nth(4).expect("target/PROFILE/build/PACKAGE/HASH/out")
    } else {
        directory
    };
    let program = directory.join(name);
    let mut current = CURRENT.lock().unwrap_or_else(std::sync::PoisonError::into_inner);
    if current.contains(&program) {
        return program;
    }
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).ancestors().nth(2).expect("common/testkit");
    let options = cargo_options(root, directory);
    if !program.exists() {
        let mut build = Command::new(env!("CARGO"));
        build.current_dir(root).args(["build", "-p", package, "--bin", name]).args(&options);
        assert!(build.status().expect("cargo can be started").success(), "{name} cannot be built");
        assert!(program.exists(), "{} is missing", program.display());
    }
    if let Some(input) = stale::changed_input(root, &program) {
        // Selecting a test gives the programs the features of `cargo test --workspace`.
        let rebuild = format!("cargo build --workspace --bins --test cli {}", options.join(" "));
        panic!("{} is stale: {input} has changed. Run `{}`", program.display(), rebuild.trim_end());
    }
    current.insert(program.clone());
    program
}

/// The options with which Cargo builds into `directory`.
fn cargo_options(root: &Path, directory: &Path) -> Vec<String> {
    let profile = directory.file_name().filter(|name| *name != "debug");
    let target = directory.parent().filter(|dir| *dir != root.join("target"));
    let mut options = Vec::from_iter(profile.map(|name| format!("--profile={}", name.display())));
    options.extend(target.map(|dir| format!("--target-dir={}", dir.display())));
    options
}
