//! Builds our binaries on demand.

use crate::{command, paths};
use anyhow::{Context, Result, bail};
use serde_json::Value;
use std::{collections::BTreeMap, env, path::PathBuf, process::Command};

/// Set by `ci` for its steps to the result of [`test_executables`]. They then run those without Cargo, which
/// would wait for the lock on the target directory while a compiler at idle priority holds it.
pub(crate) const PREBUILT: &str = "OXETCD_CI_TESTS";

/// The feature has no package prefix: `oxetcd-server/` would name the dev-dependency of that crate on itself,
/// and do nothing.
pub(crate) const PROGRAMS: [&str; 6] =
    ["--locked", "-p", "oxetcd-server", "-p", "oxetcd-cli", "--features=strip-trace"];

/// Adds the tests of the fuzz targets, which the quick tier does not compile.
pub(crate) const FUZZ_TESTS: &str = "--features=oxetcd-fuzz/corpus";

/// The server binary that was `given`, or else the one in the directory that `build` returns.
pub(crate) fn server_or(given: &Option<PathBuf>, build: fn() -> Result<PathBuf>) -> Result<PathBuf> {
    match given {
        Some(program) => Ok(program.clone()),
        None => Ok(build()?.join("etcd")),
    }
}

/// Builds the server and the command-line tools for release, and returns their directory.
pub(crate) fn release() -> Result<PathBuf> {
    with_profile("release")
}

/// Builds the server for release with all engines, and returns its path.
pub(crate) fn release_with_rocksdb() -> Result<PathBuf> {
    command::run(command::cargo(&["build", "--release", "--bin=etcd", "--features=rocksdb"]).args(PROGRAMS))?;
    Ok(paths::target().join("release/etcd"))
}

/// Builds the server and the tools with the `dist` profile.
pub(crate) fn dist() -> Result<PathBuf> {
    with_profile("dist")
}

fn with_profile(profile: &str) -> Result<PathBuf> {
    command::run(command::cargo(&["build", "--profile", profile]).args(PROGRAMS))?;
    Ok(paths::target().join(profile))
}

/// Like [`dist`], for another target. Zig compiles the C code and links; it also strips, which the host's
/// `strip` cannot.
pub(crate) fn cross(triple: &str) -> Result<PathBuf> {
    let mut build = command::cargo(&["zigbuild", "--profile", "dist", "--target", triple]);
    build.args(PROGRAMS).env("CARGO_PROFILE_DIST_STRIP", "symbols").env("CARGO_PROFILE_DIST_DEBUG", "false");
    command::run(&mut build)
        .with_context(|| format!("--target needs cargo-zigbuild, Zig and `rustup target add {triple}`"))?;
    Ok(paths::target().join(triple).join("dist"))
}

/// Builds the debug binaries that the tests use. Selecting an integration test of a package builds its
/// programs, and `--workspace` keeps the features of `cargo test --workspace`, so nothing is compiled twice.
pub(crate) fn debug() -> Result<PathBuf> {
    if env::var_os(PREBUILT).is_none() {
        let tests = ["test", "--workspace", "--quiet", "--no-run", "--test", "data_dir", "--test", "cli"];
        command::run(&mut command::cargo(&tests))?;
    }
    Ok(paths::target().join("debug"))
}

/// Builds all tests, and returns as JSON the executables and package directories of the integration tests, by
/// name.
pub(crate) fn test_executables() -> Result<String> {
    let build = ["test", "--workspace", "--no-run", "--message-format=json-render-diagnostics"];
    let mut tests = BTreeMap::<String, Vec<(PathBuf, PathBuf)>>::new();
    for line in command::output_of(&mut command::cargo(&build))?.lines() {
        let message: Value = serde_json::from_str(line)?;
        if message["target"]["kind"][0] == "test"
            && let [Some(name), Some(executable), Some(manifest)] =
                [&message["target"]["name"], &message["executable"], &message["manifest_path"]]
                    .map(Value::as_str)
        {
            tests
                .entry(name.into())
                .or_default()
                .push((executable.into(), PathBuf::from(manifest).with_file_name("")));
        }
    }
    Ok(serde_json::to_string(&tests)?)
}

/// A command that runs the integration test `name`; its further arguments go to the test harness.
pub(crate) fn test(name: &str) -> Result<Command> {
    let Ok(prebuilt) = env::var(PREBUILT) else {
        // Cargo would build only the programs of the test's own package.
        debug()?;
        return Ok(command::cargo(&["test", "--workspace", "--test", name, "--"]));
    };
    let tests: BTreeMap<String, Vec<(PathBuf, PathBuf)>> = serde_json::from_str(&prebuilt)?;
    let Some([(executable, package)]) = tests.get(name).map(Vec::as_slice) else {
        bail!("not exactly one integration test is named {name}");
    };
    let mut test = Command::new(executable);
    test.current_dir(package);
    Ok(test)
}

/// Runs the current task again in a release build, so that the load generator is not the bottleneck.
pub(crate) fn run_optimised() -> Result<()> {
    let mut optimised = command::cargo(&["run", "--quiet", "--release", "--package", "xtask", "--"]);
    command::run(optimised.args(env::args_os().skip(1)))
}
