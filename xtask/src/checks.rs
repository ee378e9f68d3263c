//! The steps of `cargo xtask ci` that only call another tool, and `cargo xtask fix`.
//!
//! Tests are always run with `--workspace`: selecting one crate would change features, and compile
//! dependencies again.

use crate::{build, command, paths, selected_tests::Tests, venv};
use anyhow::{Result, ensure};
use std::{
    env,
    process::{Command, Stdio},
};

pub(crate) fn fmt() -> Result<()> {
    command::run(&mut command::cargo(&["fmt", "--all", "--check"]))
}

pub(crate) fn clippy() -> Result<()> {
    let clippy = [
        "clippy",
        "--workspace",
        build::FUZZ_TESTS,
        "--all-targets",
        "--keep-going",
        "--",
        "--deny",
        "warnings",
    ];
    command::run(&mut command::cargo(&clippy))
}

pub(crate) fn doc() -> Result<()> {
    let mut doc = command::cargo(&["doc", "--workspace", "--no-deps", "--keep-going", "--quiet"]);
    command::run(doc.env("RUSTDOCFLAGS", "--deny warnings"))
}

/// cargo-deny's checks that need no advisory database.
pub(crate) fn deny() -> Result<()> {
    if !installed("cargo-deny") {
        oxetcd_testkit::skip("cargo-deny is not installed (cargo install --locked cargo-deny)");
        return Ok(());
    }
    let deny = ["deny", "--log-level=error", "check", "bans", "licenses", "sources"];
    command::run(&mut command::cargo(&deny))
}

/// tsc, eslint and prettier on the browser console.
pub(crate) fn console() -> Result<()> {
    for arguments in [&["ci", "--ignore-scripts", "--no-audit", "--no-fund"][..], &["run", "check"]] {
        command::run(Command::new("npm").args(arguments).current_dir(paths::root().join("extras/console")))?;
    }
    Ok(())
}

/// gofmt and ruff on the Go and Python test programs.
pub(crate) fn scripts() -> Result<()> {
    let root = paths::root();
    let tracked =
        |pattern| command::output_of(Command::new("git").args(["ls-files", pattern]).current_dir(&root));
    let unformatted = command::output_of(
        Command::new("gofmt").arg("-l").args(tracked("*.go")?.lines()).current_dir(&root),
    )?;
    ensure!(unformatted.is_empty(), "not formatted with gofmt:\n{unformatted}");
    let linters = paths::cache().join("python-linters");
    venv::install(&linters, &["ruff==0.17.8"])?;
    let mut ruff = Command::new(linters.join("bin/ruff"));
    command::run(ruff.args(["check", "--no-cache"]).args(tracked("*.py")?.lines()).current_dir(&root))
}

/// Runs a script of `.ci`.
pub(crate) fn script(name: &str) -> Result<()> {
    command::run(&mut Command::new(paths::root().join(".ci").join(name)))
}

/// Applies clippy's suggestions, and formats.
pub(crate) fn fix() -> Result<()> {
    let clippy = ["clippy", "--fix", "--allow-dirty", "--allow-staged", "--workspace", "--all-targets"];
    command::run(command::cargo(&clippy).arg(build::FUZZ_TESTS))?;
    command::run(&mut command::cargo(&["fmt", "--all"]))
}

/// The client and the lease crate without their features.
pub(crate) fn reduced_builds() -> Result<()> {
    let mut libraries = command::cargo(&["check", "--quiet", "--no-default-features"]);
    command::run(libraries.args(["-p", "oxetcd-client", "-p", "oxetcd-lease"]))
}

/// Runs the simulations on more seeds than the test suite does. Whole members are slow, and get 10,000 only
/// in the weekly job.
pub(crate) fn simulation() -> Result<()> {
    for (program, seeds) in [("replica", "10000"), ("sim", "2000")] {
        let test = ["test", "--workspace", "--test", program, "seeds", "--", "--nocapture"];
        Tests::Regular.run(command::cargo(&test).env("SIM_SEEDS", seeds))?;
    }
    Ok(())
}

/// Runs every benchmark once, without measuring, on the libraries of the test build.
pub(crate) fn benches() -> Result<()> {
    command::run(&mut command::cargo(&["test", "--workspace", "--no-fail-fast", "--bench", "*"]))
}

/// Fifty clients contend for one lock and one election: a minute in which clients fail, and another in which
/// connections and members fail too. `cargo test` runs the latter for a few seconds. Then users contend
/// through the Lock and Election services.
pub(crate) fn contend(postgres: bool, seconds: u64) -> Result<()> {
    let with_users_s = seconds.div_ceil(4);
    let test = if postgres { "contend::on_postgres" } else { "contend::contend" };
    let seconds = seconds.to_string();
    for faults in ["clients", "all"] {
        let settings = [("OXETCD_CONTEND_S", seconds.as_str()), ("OXETCD_CONTEND_FAULTS", faults)];
        Tests::Regular.run(build::test("client")?.args([test, "--nocapture"]).envs(settings))?;
    }
    if !postgres {
        // An even seed selects simple tokens; `cargo test` uses JWTs.
        let seed = env::var("OXETCD_SEED").unwrap_or_else(|_| "2".to_owned());
        let settings = [("OXETCD_CONTEND_S", with_users_s.to_string()), ("OXETCD_SEED", seed)];
        Tests::Regular.run(build::test("client")?.args(["contend::users", "--nocapture"]).envs(settings))?;
    }
    Ok(())
}

/// Makes `cargo test` commands that include RocksDB, on the library in `ROCKSDB_LIB_DIR`.
fn test_with_rocksdb() -> Option<impl Fn(&[&str]) -> Command> {
    let Some(library) = env::var_os("ROCKSDB_LIB_DIR") else {
        oxetcd_testkit::skip("ROCKSDB_LIB_DIR is not set: see docs/engines.md");
        return None;
    };
    Some(move |arguments: &[&str]| {
        let mut test =
            command::cargo(&["test", "--workspace", "--features=oxetcd-server/rocksdb", "--no-fail-fast"]);
        test.args(arguments).env("LD_LIBRARY_PATH", &library);
        test
    })
}

/// Tests the engine that the default build leaves out.
pub(crate) fn rocksdb() -> Result<()> {
    let Some(test) = test_with_rocksdb() else { return Ok(()) };
    Tests::Regular.run(&mut test(&["--test", "rocksdb", "--"]))
}

/// Runs RocksDB's benchmarks once, and tests the server on it. This replaces the debug binaries.
pub(crate) fn rocksdb_server() -> Result<()> {
    let Some(test) = test_with_rocksdb() else { return Ok(()) };
    build::debug()?;
    command::run(&mut test(&["--features=oxetcd-benches/rocksdb", "--bench", "rocksdb"]))?;
    Tests::Regular.run(test(&["--test", "server", "--", "container::"]).env("OXETCD_ENGINE", "rocksdb"))?;
    Tests::Regular.run(&mut test(&[
        "--test",
        "data_dir",
        "--test",
        "server",
        "--",
        "engine",
        "--skip",
        "maintenance::",
    ]))
}

/// The programs with each engine's feature alone, and with none; RocksDB if it needs no compiling.
pub(crate) fn single_engines() -> Result<()> {
    let rocksdb = env::var_os("ROCKSDB_LIB_DIR").map(|_| "rocksdb");
    if rocksdb.is_none() {
        oxetcd_testkit::skip("the build with RocksDB alone, because ROCKSDB_LIB_DIR is not set");
    }
    for feature in ["", "lmdb", "sled"].into_iter().chain(rocksdb) {
        let mut check = command::cargo(&["check", "--quiet", "-p", "oxetcd-server", "-p", "oxetcd-cli"]);
        command::run(check.args(["--no-default-features", "--features", feature]))?;
    }
    Ok(())
}

fn installed(program: &str) -> bool {
    let found = Command::new(program).arg("--version").stdout(Stdio::null()).stderr(Stdio::null()).status();
    found.is_ok_and(|status| status.success())
}
