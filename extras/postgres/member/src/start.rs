//! Assembles the log of a member whose state is loaded.

use crate::{
    DatastoreConfig,
    load::{Loaded, load},
    log::{Calls, DatastoreHost, DatastoreLog, LogLoop, Membership},
};
use oxetcd_config::Config;
use oxetcd_datastore::{Leader, Replica};
use oxetcd_node::{FatalError, LogLink, OpenedLog, log::ClusterRules};
use std::{mem::DropGuard, sync::Arc, thread, time::Duration};

/// Connects, and loads the state. Waits while the database is unreachable.
///
/// # Errors
/// When the database refuses this member, or the cluster is halted.
pub async fn open(datastore: DatastoreConfig, config: Config) -> Result<OpenedLog, FatalError> {
    let Loaded { member_id: id, cluster_id, machine, compaction, engine, store, mailbox, inbox } =
        load(&datastore, &config).await?;
    let membership = Membership::of(machine.members());
    let log = Arc::new(DatastoreLog { mailbox: mailbox.clone(), max_learners: config.cluster.max_learners });
    let registry = engine.clone();
    // The apply loop and the commit loop may be waiting for the engine, which only the log loop closes otherwise.
    // The guard exists before the thread, because that may panic before it runs this closure.
    let closing = DropGuard::new(engine.clone(), |engine| {
        if thread::panicking() {
            engine.close();
        }
    });
    let run = move |member: LogLink| {
        let _closing = closing;
        let raft = &config.raft;
        let settings = oxetcd_datastore::Config {
            member: Leader {
                id: id.get(),
                peer_urls: config.cluster.sorted_peer_urls(),
                timeout_ms: raft.election_ms,
            },
            heartbeat: Duration::from_millis(raft.heartbeat_ms),
            request_timeout: raft.request_timeout(),
            applied: member.applied(),
            seed: rand::random(),
        };
        let log = LogLoop {
            id,
            replica: Replica::with_session(settings, engine.session()),
            membership,
            calls: Calls::new(store, member.metrics.clone(), raft.request_timeout()),
            engine,
            member,
            election_timeout: raft.election_timeout(),
            member_timeout: datastore.member_timeout,
        };
        match tokio::runtime::Builder::new_current_thread().enable_all().build() {
            Ok(runtime) => runtime.block_on(log.run(inbox)),
            Err(error) => log.member.fail(error.into()),
        }
    };
    Ok(OpenedLog {
        member_id: id,
        cluster_id,
        machine,
        compaction,
        rules: ClusterRules { has_quorum: false, admits_etcd: false },
        log,
        peer_host: Box::new(|member| Arc::new(DatastoreHost { member, mailbox, engine: registry })),
        run: Box::new(run),
    })
}
