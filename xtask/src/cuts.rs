//! `cargo xtask cuts`: the long forms of the server's test `power`.

use crate::{build, command, selected_tests::Tests};
use anyhow::{Result, ensure};
use clap::Args;

#[derive(Args)]
pub(crate) struct Options {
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

/// Fails if strace is missing. With `--cuts`, the test reports missing loop devices.
pub(crate) fn run(options: &Options) -> Result<()> {
    let engine = options.engine.as_deref().unwrap_or_default();
    let mut test = command::cargo(&["test", "--workspace", "--test", "server"]);
    if engine == "rocksdb" {
        ensure!(options.cuts.is_some(), "RocksDB is tested only on loop devices: add --cuts");
        test.args(["--features", "oxetcd-server/rocksdb"]);
    }
    build::debug()?;
    test.arg("--");
    if let Some(cuts) = options.cuts {
        test.arg(format!("{engine}_survives_power_cuts")).env("OXETCD_CUTS", cuts.to_string());
    } else {
        test.args(["replay::", "--show-output", "--skip", "replay::recording"]);
        test.env("OXETCD_ALL_POINTS", "1").env("OXETCD_REQUIRE_ALL", "1");
        test.envs(options.engine.iter().map(|engine| ("OXETCD_ENGINE", engine)));
    }
    Tests::Regular.run(test.env("OXETCD_SEED", options.seed.to_string()))
}
