//! Finds members whose data differ from the others'.
//!
//! All members apply the same entries, so a revision has the same hash everywhere. A mismatch means a disk,
//! memory or software fault, and that the differing member serves wrong data. Hashes are compared:
//!
//! * **by the [integrity gate](oxetcd_gate)**, at startup and after a peer was silent. A member that differs
//!   stops;
//! * **after each compaction**: members hash the records while compacting them, if the store is small or the
//!   check was requested. The leader runs it once a minute;
//! * **periodically**, by the leader, over all data: each member scans its whole store.
//!
//! If a majority of the voters agrees, the CORRUPT alarm is raised for the rest. Without a majority it is
//! raised for the whole cluster (member 0). Writes are rejected while the alarm is active.
//!
//! Only voters count for the alarm. A learner runs both periodic checks for itself, and stops if it differs.
//! Between a sole voter and its learner, [their checksums decide](sole_voter).

mod bump;
mod check;
mod deferred;
mod gate;
mod hashing;
mod host;
mod peers;
mod sole_voter;
#[cfg(test)]
mod tests;
mod verdict;

pub(crate) use bump::restore_bump_marker;
pub(crate) use check::check_periodically;
pub(crate) use gate::{admit_peers, check_joined, check_restored_peers, check_start};

use crate::{
    cluster_view::ClusterView, database::Database, log_client::LogClient, raft_log::PeerGate, tasks::Tasks,
};
use hashing::Hashing;
use oxetcd_config::Config;
use oxetcd_metrics::Metrics;
use std::sync::Arc;

/// Hashes this member's store, and compares it with the stores of its peers.
/// It is also the host of the integrity gate.
pub(crate) struct Integrity {
    /// The integrity gate. Members on an external database share their records, and have none.
    gate: Option<Arc<PeerGate>>,
    hashing: Hashing,
    database: Arc<Database>,
    log: Arc<LogClient>,
    cluster: Arc<ClusterView>,
    tasks: Tasks,
    metrics: Arc<Metrics>,
}

impl Integrity {
    pub(crate) fn new(
        config: &Config,
        gate: Option<Arc<PeerGate>>,
        database: Arc<Database>,
        log: Arc<LogClient>,
        cluster: Arc<ClusterView>,
        tasks: Tasks,
        metrics: Arc<Metrics>,
    ) -> Self {
        Integrity { gate, hashing: Hashing::new(config), database, log, cluster, tasks, metrics }
    }

    /// See [`oxetcd_gate::Gate::serves_hash`].
    pub(crate) fn serves_hash(&self, is_for_gate: bool) -> bool {
        self.gate.as_ref().is_none_or(|gate| gate.core.serves_hash(is_for_gate))
    }
}
