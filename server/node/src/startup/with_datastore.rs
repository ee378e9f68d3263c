//! Assembles a member whose log and records are in an external database.

use super::{Parts, Started, start};
use crate::{
    FatalError,
    bootstrap::datastore::{Loaded, peer_urls},
    datastore_log::{Calls, DatastoreHost, DatastoreLog, LogLoop, Membership},
    log::ClusterRules,
    peer::Dialer,
    raft_log::Inbox,
};
use oxetcd_config::Config;
use oxetcd_datastore::{self as datastore, Leader, Replica};
use oxetcd_metrics::Metrics;
use std::{sync::Arc, time::Duration};

/// Starts the loops of a member that has loaded its state.
pub(crate) fn run_on_datastore(
    config: &Config,
    loaded: Loaded,
    metrics: Arc<Metrics>,
    dialer: Dialer,
) -> Result<Started, FatalError> {
    let Loaded { member_id: id, cluster_id, machine, compaction, engine, store, mailbox, inbox } = loaded;
    let membership = Membership::of(machine.members());
    let registry = engine.clone();
    let parts = Parts {
        member_id: id,
        cluster_id,
        machine,
        compaction,
        log: Arc::new(DatastoreLog { mailbox: mailbox.clone(), max_learners: config.cluster.max_learners }),
        rules: ClusterRules { has_quorum: false, admits_etcd: false },
        index_cache: None,
        peer_inbox: Inbox::new().0,
        peer_host: Box::new(|member| Arc::new(DatastoreHost { member, mailbox, engine: registry })),
        snap_dir: None,
        gate: None,
        alone_at: None,
        metrics,
        dialer,
    };
    let raft = &config.raft;
    // This log delivers no snapshots.
    let install = Box::new(|_: &_, _: &_, _: &_| Err(FatalError::Stopped));
    start(config, parts, install, |member| {
        let settings = datastore::Config {
            member: Leader { id, peer_urls: peer_urls(config), timeout_ms: raft.election_ms },
            heartbeat: Duration::from_millis(raft.heartbeat_ms),
            request_timeout: raft.request_timeout(),
            applied: member.log.applied(),
            seed: rand::random(),
        };
        // The apply loop and the commit loop may be waiting for the engine, which only the log loop closes
        // otherwise.
        let closing = scopeguard::guard_on_unwind(engine.clone(), |engine| engine.close());
        let log = LogLoop {
            id,
            replica: Replica::with_session(settings, engine.session()),
            membership,
            calls: Calls::new(store, member.metrics.clone(), raft.request_timeout()),
            engine,
            peers: member.cluster.transport().clone(),
            sink: member.sink.clone(),
            client: member.log.clone(),
            election_timeout: raft.election_timeout(),
            member_timeout: config.datastore.member_timeout,
        };
        ("log", move || {
            let _closing = closing;
            match tokio::runtime::Builder::new_current_thread().enable_all().build() {
                Ok(runtime) => runtime.block_on(log.run(inbox)),
                Err(error) => log.client.shutdown().fail(error),
            }
        })
    })
}
