//! `cargo xtask soak container`: the life of a cluster whose data exceed its containers, against the manual's "Sizing".
//!
//! The test is `server/tests/cluster/container`; this task passes it the sizes. It needs disk space for about eight times the data.

use crate::{build, selected_tests::Tests};
use anyhow::Result;
use clap::Args;

#[derive(Args)]
pub(crate) struct Options {
    /// The container whose default memory budget each member gets.
    #[arg(long, default_value_t = 256)]
    container_mib: u64,
    /// The size of all values; ten times the container by default.
    #[arg(long)]
    data_mib: Option<u64>,
    /// The size of one value.
    #[arg(long, default_value_t = 20_000, value_parser = clap::value_parser!(u64).range(1..=1 << 20))]
    value_bytes: u64,
    /// The engines, each with a life of its own.
    #[arg(long, value_delimiter = ',', default_values = ["bolt", "lmdb"])]
    backends: Vec<String>,
}

pub(crate) fn run(options: &Options) -> Result<()> {
    let data_mib = options.data_mib.unwrap_or(10 * options.container_mib);
    for backend in &options.backends {
        Tests::Regular.run(
            build::test("server")?
                .args(["container::", "--nocapture"])
                .env("OXETCD_CONTAINER_MIB", options.container_mib.to_string())
                .env("OXETCD_DATA_MIB", data_mib.to_string())
                .env("OXETCD_VALUE_BYTES", options.value_bytes.to_string())
                .env("OXETCD_ENGINE", backend),
        )?;
    }
    Ok(())
}
