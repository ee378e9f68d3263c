//! The workers of a temporary Citus cluster, each with a synchronous standby.

use super::Postgres;
use std::{collections::VecDeque, sync::Mutex};

/// Few shards save CPU time. The interval of recovery is the one that the manual recommends.
pub(super) const SETTINGS: &str =
    "shared_preload_libraries = citus\ncitus.shard_count = 8\ncitus.recover_2pc_interval = 2s\n";
const CREATE_EXTENSION: &str = "CREATE EXTENSION citus";
const WORKERS: usize = 2;

/// Primaries and their standbys; the first fails next.
#[derive(Default)]
pub(super) struct Workers(Mutex<VecDeque<(Postgres, Postgres)>>);

impl Workers {
    /// Starts the workers, and makes `coordinator` their coordinator.
    pub(super) fn start(coordinator: &Postgres) -> Workers {
        coordinator.sql(CREATE_EXTENSION);
        let start = |_| {
            let worker = Postgres::init(SETTINGS, "trust");
            worker.sql(CREATE_EXTENSION);
            coordinator.sql(&format!("SELECT citus_add_node('127.0.0.1', {})", worker.port()));
            // A new worker does not inherit the database's owner.
            worker.sql("SET citus.enable_ddl_propagation = off; ALTER DATABASE etcd OWNER TO etcd");
            let standby = worker.synchronous_standby();
            (worker, standby)
        };
        Workers(Mutex::new((0..WORKERS).map(start).collect()))
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.lock().expect("no failover has panicked").is_empty()
    }

    /// Kills a worker, promotes its standby, and tells `coordinator`. Does nothing without workers.
    pub(super) fn fail_over(&self, coordinator: &Postgres) {
        let mut workers = self.0.lock().expect("no failover has panicked");
        let Some((old, new)) = workers.pop_front() else { return };
        old.kill();
        new.promote();
        let standby = new.synchronous_standby();
        coordinator.sql(&format!(
            "SELECT citus_update_node(nodeid, nodename, {}, force => true, lock_cooldown => 100) \
             FROM pg_dist_node WHERE nodeport = {}",
            new.port(),
            old.port()
        ));
        coordinator.wait_for("SELECT bool_and(metadatasynced) FROM pg_dist_node");
        workers.push_back((new, standby));
    }
}
