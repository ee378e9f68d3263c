//! What a member would serve from a copy of its data.

use oxetcd_config::Config;
use oxetcd_hooks::Limit;
use oxetcd_machine::Member;
use oxetcd_node::FatalError;
use serde::{Deserialize, Serialize};
use std::{path::Path, time::Instant};

/// On a busy machine, etcd has stalled for 22 ms per MB that it hashed, which makes 1.5 s at this size.
const SCAN_LIMIT_BYTES: u64 = 64 << 20;

/// The size in use above which `etcd check-move` has members hash their data only on request.
pub(super) fn scan_limit_bytes() -> u64 {
    Limit::SmallStoreBytes.cap(SCAN_LIMIT_BYTES)
}

/// What a member would serve from a copy. The names are those of the command's JSON.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Served {
    pub(super) keys: i64,
    pub(super) leases: usize,
    pub(super) users: usize,
    pub(super) auth_enabled: bool,
    pub(super) has_v2_data: bool,
    pub(super) members: Vec<Member>,
    pub(super) revision: i64,
    pub(super) compact_revision: i64,
    pub(super) hash: u32,
    pub(super) open_seconds: f64,
    pub(super) peak_memory_bytes: Option<u64>,
}

/// Opens the data directory `copy` as a start with `config` would open the original.
pub(super) fn open_copy(config: &Config, copy: &Path) -> Result<Served, FatalError> {
    let began = Instant::now();
    let machine = oxetcd_node::open_copy(config, copy)?;
    let open_seconds = began.elapsed().as_secs_f64();
    let peak_memory_bytes = oxetcd_node::peak_memory_bytes();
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
