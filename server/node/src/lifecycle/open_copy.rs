//! Opens a copy of a member's data for `etcd check-move`. It starts no raft loop and opens no socket, so the
//! copy cannot reach its cluster.

use crate::{
    FatalError,
    bootstrap::{boot, dry_run::DryRun},
    overload::MemoryBudget,
    startup::boot_options,
};
use oxetcd_config::{ClusterState, Config};
use oxetcd_hooks::Limit;
use oxetcd_machine::{Machine, Member};
use oxetcd_metrics::Metrics;
use serde::{Deserialize, Serialize};
use std::{path::Path, time::Instant};

/// On a busy machine, etcd has stalled for 22 ms per MB that it hashed, which makes 1.5 s at this size.
const SCAN_LIMIT_BYTES: u64 = 64 << 20;

/// The size in use above which `etcd check-move` has members hash their data only on request.
pub fn scan_limit_bytes() -> u64 {
    Limit::SmallStoreBytes.cap(SCAN_LIMIT_BYTES)
}

/// What a member would serve from a copy. The names are those of the command's JSON.
#[derive(Debug, Serialize, Deserialize)]
#[allow(missing_docs, reason = "the names say it")]
pub struct Served {
    pub keys: i64,
    pub leases: usize,
    pub users: usize,
    pub auth_enabled: bool,
    pub has_v2_data: bool,
    pub members: Vec<Member>,
    pub revision: i64,
    pub compact_revision: i64,
    pub hash: u32,
    pub open_seconds: f64,
    pub peak_memory_bytes: Option<u64>,
}

/// Opens the data directory `copy` as a start with `config` would open the original. The WAL must be in the
/// copy's `member/wal`.
///
/// # Errors
/// As that start.
pub fn open_copy(config: &Config, copy: &Path) -> Result<Served, FatalError> {
    let mut config = config.clone();
    config.member.data_dir = copy.to_owned();
    config.member.wal_dir = None;
    let mut options = boot_options(&config, &Metrics::new(config.observe.metrics));
    if config.autopilot.is_some() {
        options.cluster.state = ClusterState::Existing;
    }
    let began = Instant::now();
    DryRun::of(&config).refuse_early()?;
    let booted = boot(&options, MemoryBudget::of(&config).cache_bytes(), &Default::default())?;
    survey(&booted.machine, began.elapsed().as_secs_f64())
}

fn survey(machine: &Machine, open_seconds: f64) -> Result<Served, FatalError> {
    let peak_memory_bytes = crate::overload::peak_memory_bytes();
    let (hashed, _) = machine.store().hash_kv(0)?;
    Ok(Served {
        keys: machine.store().live_keys(),
        leases: machine.leases().lock().len(),
        users: machine.auth().users().len(),
        auth_enabled: machine.auth().is_enabled(),
        has_v2_data: machine.v2().lock().holds_anything(),
        members: machine.members().list(),
        revision: hashed.revision,
        compact_revision: hashed.compact_revision,
        hash: hashed.hash,
        open_seconds,
        peak_memory_bytes,
    })
}
