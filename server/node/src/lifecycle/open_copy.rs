//! Opens a copy of a member's data, for a dry run. It starts no raft loop and opens no socket, so the
//! copy cannot reach its cluster.

use crate::{
    FatalError,
    bootstrap::{boot, dry_run::DryRun},
    overload::MemoryBudget,
    startup::boot_options,
};
use oxetcd_config::Config;
use oxetcd_machine::Machine;
use oxetcd_metrics::Metrics;
use std::path::Path;

/// Opens the data directory `copy` as a start with `config` would open the original. The WAL must be in the
/// copy's `member/wal`.
///
/// # Errors
/// As that start.
pub fn open_copy(config: &Config, copy: &Path) -> Result<Machine, FatalError> {
    let mut config = config.clone();
    config.member.data_dir = copy.to_owned();
    config.member.wal_dir = None;
    let options = boot_options(&config, &Metrics::new(config.observe.metrics));
    DryRun::of(&config).refuse_early()?;
    let booted = boot(&options, MemoryBudget::of(&config).cache_bytes(), &Default::default())?;
    Ok(booted.machine)
}
