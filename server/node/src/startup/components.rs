//! Builds the components of a member, each from those that it depends on.
//!
//! Only the code that starts or stops a member and [`Node`](crate::Node) see all
//! components. `startup` imports every worker and handle, so none of them can name [`Components`] without an
//! import cycle, which `cargo xtask tidy` refuses.

use super::Parts;
use crate::{
    FatalError,
    authn::Logins,
    authz::Authorizer,
    clock::Clock,
    cluster_view::ClusterView,
    coordination::origin::FirstV2Write,
    database::Database,
    handles::{ReadPath, WritePath},
    health::Health,
    integrity::Integrity,
    lessor::LeaseManager,
    log::Committed,
    log_client::LogClient,
    log_sink::LogSink,
    overload::{Admission, MemoryBudget},
    peer::{Dialer, PeerClient, PeerLink},
    sharing::Sharing,
    tasks::{Shutdown, Tasks},
};
use crossbeam_channel::Sender;
use oxetcd_config::Config;
use oxetcd_machine::{ClusterId, MemberId};
use oxetcd_metrics::Metrics;
use oxetcd_peer::{PeerConfig, PeerHost, Peers};
use oxetcd_watch::Hub;
use std::{
    sync::{Arc, Weak},
    time::Duration,
};

/// The components of a running member. A component holds only components that are listed before it, so their
/// reference counts form no cycle. The order in which they are dropped does not matter.
pub(crate) struct Components {
    pub(crate) metrics: Arc<Metrics>,
    pub(crate) tasks: Tasks,
    pub(crate) admission: Arc<Admission>,
    pub(crate) database: Arc<Database>,
    pub(crate) sharing: Arc<Sharing>,
    pub(crate) log: Arc<LogClient>,
    pub(crate) cluster: Arc<ClusterView>,
    pub(crate) health: Arc<Health>,
    pub(crate) sink: Arc<LogSink>,
    pub(crate) authorizer: Arc<Authorizer>,
    pub(crate) leases: Arc<LeaseManager>,
    pub(crate) integrity: Arc<Integrity>,
    pub(crate) reads: Arc<ReadPath>,
    pub(crate) writes: WritePath,
    /// The watch hub, which its threads own. New watch streams fail once those have ended.
    pub(crate) hub: Weak<Hub>,
    pub(crate) first_v2_write: FirstV2Write,
}

impl Components {
    /// Builds all components except the hub, and starts no thread. The log's output goes to `apply_queue`.
    pub(super) fn assemble(
        config: &Config,
        parts: Parts,
        logins: Logins,
        clock: Clock,
        apply_queue: Sender<Option<Committed>>,
    ) -> Result<Self, FatalError> {
        let Parts { member_id, cluster_id, machine, metrics, dialer, .. } = parts;
        let applied = machine.applied()?.index;
        logins.replaced(machine.auth().revision());
        let memory = MemoryBudget::of(config);
        machine.store().set_part_bytes(memory.part_bytes());
        set_constant_metrics(&metrics, config, member_id, machine.buffer().engine().name());

        let shutdown = Shutdown::default();
        let tasks = Tasks::new(shutdown.clone(), metrics.server.monitor_panics.clone());
        let admission = Arc::new(Admission::new(memory, &metrics));
        let database = Arc::new(Database::new(
            member_id,
            parts.raft.snap_dir,
            machine,
            config,
            shutdown.clone(),
            metrics.clone(),
        ));
        let sharing = Arc::new(Sharing::new(
            config,
            clock,
            database.clone(),
            admission.connections.clone(),
            metrics.clone(),
        ));
        let log = Arc::new(LogClient::new(
            config,
            member_id,
            cluster_id,
            parts.log,
            parts.rules,
            shutdown.clone(),
            metrics.clone(),
        ));
        log.set_applied(applied);
        log.applied_waits().reached(applied);

        // The sink needs the cluster's transport, and the transport delivers to the sink by a weak reference.
        let sink = Arc::new_cyclic(|sink: &Weak<LogSink>| {
            let link = PeerLink {
                sink: sink.clone(),
                client: Arc::downgrade(&log),
                id: member_id,
                metrics: metrics.clone(),
            };
            let peers = transport(config, (member_id, cluster_id), (parts.peer_host)(link), &dialer);
            let cluster = Arc::new(
                ClusterView::new(
                    parts.raft.alone_at,
                    peers,
                    PeerClient::on_this_runtime(dialer),
                    database.clone(),
                    log.clone(),
                    shutdown.clone(),
                    metrics.clone(),
                )
                .declaring_replica(config.cluster.is_replica),
            );
            let health = Arc::new(Health::new(config, log.clone(), cluster.clone()));
            LogSink {
                log: log.clone(),
                database: database.clone(),
                cluster,
                health,
                apply_queue,
                metrics: metrics.clone(),
            }
        });
        let cluster = sink.cluster.clone();
        let health = sink.health.clone();
        cluster.update_role();
        cluster.check_membership();
        cluster.sync_peers();

        let redirection = health.redirection();
        let authorizer = Arc::new(Authorizer::new(
            logins,
            clock,
            database.clone(),
            log.clone(),
            redirection.clone(),
            config.auth.root_password.is_some(),
        ));
        Ok(Components {
            first_v2_write: FirstV2Write::of(config),
            leases: Arc::new(LeaseManager::new(
                config,
                clock,
                database.clone(),
                log.clone(),
                cluster.clone(),
                health.clone(),
                admission.clone(),
                metrics.clone(),
            )),
            integrity: Arc::new(Integrity::new(
                config,
                parts.raft.gate,
                database.clone(),
                log.clone(),
                cluster.clone(),
                tasks.clone(),
                metrics.clone(),
            )),
            reads: Arc::new(ReadPath::new(
                database.clone(),
                log.clone(),
                cluster.clone(),
                authorizer.clone(),
                admission.clone(),
                metrics.clone(),
            )),
            writes: WritePath::new(
                database.clone(),
                log.clone(),
                authorizer.clone(),
                redirection.clone(),
                admission.clone(),
                sharing.clone(),
                metrics.clone(),
            ),
            hub: Weak::new(),
            metrics,
            tasks,
            admission,
            database,
            sharing,
            log,
            cluster,
            health,
            sink,
            authorizer,
        })
    }
}

/// The peer transport, with no peers added yet.
fn transport(
    config: &Config,
    (id, cluster_id): (MemberId, ClusterId),
    host: Arc<dyn PeerHost>,
    dialer: &Dialer,
) -> Peers {
    let urls = config.cluster.advertise_peer.iter().map(ToString::to_string).collect();
    let mut options = PeerConfig::new(id.get(), cluster_id.get(), urls, oxetcd_config::VERSION);
    options.dial_timeout = Duration::from_secs(1) + config.raft.election_timeout();
    options.read_timeout = config.raft.read_timeout;
    options.write_timeout = config.raft.write_timeout;
    options.connector = Arc::new(dialer.clone());
    Peers::new(options, host, tokio::runtime::Handle::current())
}

/// Sets the metrics that never change.
fn set_constant_metrics(metrics: &Metrics, config: &Config, member_id: MemberId, engine: &str) {
    let server = &metrics.server;
    server.identify(member_id.get(), oxetcd_config::VERSION);
    metrics.queues.identify_engine(engine);
    server.max_learners.set(config.cluster.max_learners as i64);
    for (gate, on) in config.features.list() {
        server.set_feature(gate.name, gate.stage.name(), on);
    }
}
