//! `cargo xtask failover`: how long clients wait when the leader fails, its disk is slow, or members are far
//! apart.
//!
//! The subcommands check that the short waits are safe. They are the long forms of the tests in
//! `server/tests/failures/failover/repeated.rs`.

mod measure;
mod outage;

use crate::{bench::Table, build, official, selected_tests::Tests, target::Source};
use anyhow::Result;
use clap::{Args, Subcommand};
use std::{
    num::NonZeroUsize,
    path::{PathBuf, absolute},
};

#[derive(Args)]
pub(crate) struct Options {
    #[command(subcommand)]
    check: Option<Check>,
    /// Our server. By default it is built: for release for the table, and as for the tests otherwise.
    #[arg(long, global = true)]
    ours: Option<PathBuf>,
    /// Directory of the official `etcd` for the table; by default the current release, built with Go.
    #[arg(long)]
    official: Option<PathBuf>,
    /// Measurements of which the table shows the median.
    #[arg(long, default_value = "5")]
    rounds: NonZeroUsize,
}

#[derive(Subcommand)]
enum Check {
    /// Kill and freeze leaders: no put may be applied twice or be lost, and no lease may end early.
    Kills {
        /// Failures of the leader in each cluster.
        #[arg(long, default_value_t = 200)]
        count: u32,
        /// Another server program. It has the majority in one cluster, and ours in a second.
        #[arg(long)]
        beside: Option<PathBuf>,
    },
    /// Reset and refuse the connections of one follower: there must be no election.
    Links {
        /// Duration.
        #[arg(long, default_value_t = 600)]
        seconds: u32,
    },
}

pub(crate) fn run(options: &Options) -> Result<()> {
    let Some(check) = &options.check else { return print_table(options) };
    let mut test = build::test("server")?;
    test.arg("--nocapture");
    if let Some(ours) = &options.ours {
        test.env("OXETCD_SERVER_PROGRAM", absolute(ours)?);
    }
    match check {
        Check::Kills { count, beside } => {
            test.arg("failover::repeated::kills").env("OXETCD_FAILOVERS", count.to_string());
            if let Some(beside) = beside {
                return Tests::External.run(test.env("OXETCD_BESIDE", absolute(beside)?));
            }
        }
        Check::Links { seconds } => {
            test.arg("failover::repeated::broken_links").env("OXETCD_LINKS_S", seconds.to_string());
        }
    }
    Tests::Regular.run(&mut test)
}

/// The load is light enough for an unoptimised generator.
fn print_table(options: &Options) -> Result<()> {
    let official = match &options.official {
        Some(dir) => Source::program("etcd", dir.join("etcd")),
        None => Source::official(official::CURRENT)?,
    };
    let sources = [official, Source::program("oxetcd", build::server_or(&options.ours, build::release)?)];
    let mut table = Table::of("Situation|Measurement|Unit", &sources);
    for (index, source) in sources.iter().enumerate() {
        eprintln!("measuring {}", source.name);
        let runtime = tokio::runtime::Runtime::new()?;
        measure::Column { table: &mut table, index, source, rounds: options.rounds.get(), runtime }
            .measure()?;
    }
    print!("{table}");
    Ok(())
}
