//! The tasks that only run tests of other crates: for longer than `cargo test` does, or with a tool that it
//! lacks.
//!
//! Options reach the tests as environment variables. Cargo always gets `--workspace`, which reuses the build
//! of the tests; selecting one crate would change features, and compile dependencies again.

use crate::{build, command, official, paths, selected_tests::Tests};
use anyhow::{Context, Result, ensure};
use clap::Args;
use std::{env, fs, process::Command};

/// Compares the verification of `count` random certificate chains with Go's.
pub(crate) fn chains(count: u64, seed: u64) -> Result<()> {
    const TEST: &str = "judge::random_chains_get_gos_verdict_external";
    command::output_of(Command::new("go").arg("version"))
        .context("the comparison of certificate chains needs Go")?;
    let mut test = command::cargo(&["test", "--quiet", "--workspace", "--tests", "--", TEST, "--nocapture"]);
    Tests::External.run(test.env("OXETCD_CHAINS", count.to_string()).env("OXETCD_SEED", seed.to_string()))
}

/// Checks that the schemas of `oxetcd-kube` are current, and that they decode Kubernetes' own samples.
pub(crate) fn kube(regenerates: bool) -> Result<()> {
    const TEST: &str = "the_samples_of_kubernetes_decode_to_their_json_external";
    let dir = paths::root().join("extras/kube");
    let generate = |arguments: &[&str]| {
        command::output_of(
            Command::new("go").args(["run", "."]).args(arguments).current_dir(dir.join("generate")),
        )
    };
    let path = dir.join("src/schema.txt");
    let schemas = generate(&[])?;
    if regenerates {
        fs::write(&path, &schemas)?;
    }
    let is_current = fs::read_to_string(&path)? == schemas;
    ensure!(is_current, "{} is outdated: run `cargo xtask kube --write`", path.display());
    let mut test =
        command::cargo(&["test", "--quiet", "--workspace", "--test", "kube", "--", TEST, "--nocapture"]);
    Tests::External.run(test.env("OXETCD_KUBE_SAMPLES", generate(&["-samples"])?.trim()))
}

#[derive(Args)]
pub(crate) struct Cuts {
    /// Instead of replaying recordings, cut a loop device under load this many times. Needs root.
    #[arg(long)]
    cuts: Option<u64>,
    /// Seed for the writes that survive, or for the timing of --cuts.
    #[arg(long, default_value_t = 1)]
    seed: u64,
    /// Storage engine; by default each engine of the default build.
    #[arg(long, value_parser = ["bolt", "lmdb", "sled", "rocksdb"])]
    engine: Option<String>,
}

impl Cuts {
    /// Runs `server/tests/power`. Fails if strace is missing; with `--cuts`, the test reports missing loop
    /// devices.
    pub(crate) fn run(&self) -> Result<()> {
        let engine = self.engine.as_deref().unwrap_or_default();
        let mut test = command::cargo(&["test", "--workspace", "--test", "server"]);
        if engine == "rocksdb" {
            ensure!(self.cuts.is_some(), "RocksDB is tested only on loop devices: add --cuts");
            test.args(["--features", "oxetcd-server/rocksdb"]);
        }
        build::debug()?;
        test.arg("--");
        if let Some(cuts) = self.cuts {
            test.arg(format!("{engine}_survives_power_cuts")).env("OXETCD_CUTS", cuts.to_string());
        } else {
            test.args(["replay::", "--show-output", "--skip", "replay::recording"]);
            test.env("OXETCD_ALL_POINTS", "1").env("OXETCD_REQUIRE_ALL", "1");
            test.envs(self.engine.iter().map(|engine| ("OXETCD_ENGINE", engine)));
        }
        Tests::Regular.run(test.env("OXETCD_SEED", self.seed.to_string()))
    }
}

#[derive(Args)]
pub(crate) struct Life {
    /// For how long new clusters are started.
    #[arg(long, default_value_t = 60)]
    minutes: u64,
    /// The first seed; each cluster has the next one. Random by default, and printed.
    #[arg(long)]
    seed: Option<u32>,
    /// Official releases that share a cluster with ours; built with Go.
    #[arg(long, value_delimiter = ',', default_values = ["3.5.33", "3.6.18", official::CURRENT])]
    releases: Vec<String>,
}

impl Life {
    const TEST: &str = "lives_with_any_features_match_the_model_external";

    /// Runs `server/tests/failures/random_events`, in which each seed chooses the features of a cluster.
    pub(crate) fn run(&self) -> Result<()> {
        let mut beside = Vec::new();
        for release in &self.releases {
            beside.push(official::release(release)?.join("etcd"));
        }
        Tests::External.run(
            build::test("server")?
                .args([Life::TEST, "--nocapture"])
                .env("OXETCD_BESIDE", env::join_paths(beside)?)
                .env("OXETCD_MINUTES", self.minutes.to_string())
                .env("OXETCD_SEED", self.seed.unwrap_or_else(rand::random).to_string()),
        )
    }

    /// Runs that test once beside the current release, and the tests of mixed clusters that need that
    /// release.
    pub(crate) fn run_briefly() -> Result<()> {
        let official = official::current()?;
        let mut test = build::test("server")?;
        test.args([Life::TEST, "mixed_auth::", "mixed_newer::", "official_leader"]);
        test.env("OXETCD_FEATURES", "official,v2,faults,membership,restores,forced-starts");
        Tests::All.run(test.env("OXETCD_BESIDE", official.join("etcd")).env("OXETCD_OFFICIAL", official))
    }
}

#[derive(Args)]
pub(crate) struct Container {
    /// The container whose default memory budget each member gets.
    #[arg(long, default_value_t = 256)]
    container_mib: u64,
    /// The size of all values; ten times the container by default. The test needs eight times as much disk.
    #[arg(long)]
    data_mib: Option<u64>,
    /// The size of one value.
    #[arg(long, default_value_t = 20_000, value_parser = clap::value_parser!(u64).range(1..=1 << 20))]
    value_bytes: u64,
    /// The engines, each with a cluster of its own.
    #[arg(long, value_delimiter = ',', default_values = ["bolt", "lmdb"])]
    backends: Vec<String>,
}

impl Container {
    /// Runs `server/tests/limits/container`, which checks the manual's formula for memory.
    pub(crate) fn run(&self) -> Result<()> {
        let data_mib = self.data_mib.unwrap_or(10 * self.container_mib);
        for backend in &self.backends {
            Tests::Regular.run(
                build::test("server")?
                    .args(["container::every_event", "--nocapture"])
                    .env("OXETCD_CONTAINER_MIB", self.container_mib.to_string())
                    .env("OXETCD_DATA_MIB", data_mib.to_string())
                    .env("OXETCD_VALUE_BYTES", self.value_bytes.to_string())
                    .env("OXETCD_ENGINE", backend),
            )?;
        }
        Ok(())
    }
}
