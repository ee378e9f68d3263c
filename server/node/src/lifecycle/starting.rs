//! The phases before a member's threads run.

use super::RunningNode;
use crate::{
    FatalError, Host, Node, OpenedLog, SettingError,
    bootstrap::{Address, BootOptions, Booted, Forcing, Joining, boot, bump_as_agreed},
    coordination::{
        data_loss::Returning,
        discover, join, quorum,
        restore::{Proposing, RestoreAgreement},
    },
    extra::Extra,
    observe::transport::{count_refusals, count_reloads},
    overload::MemoryBudget,
    peer::PeerClient,
    startup::{PlugIn, boot_options, run, run_on},
    tls::Secure,
};
use oxetcd_config::Config;
use oxetcd_gate::restore::Decision;
use oxetcd_machine::{ClusterId, Member, MemberId};
use oxetcd_metrics::Metrics;
use oxetcd_storage::EngineFactory;
use oxetcd_tls::ServerTls;
use std::sync::Arc;

/// A member that knows its cluster and has loaded its certificates, but has not opened its data.
pub struct PreparedNode {
    config: Config,
    tls: Secure,
    client: PeerClient,
    joining: Option<Joining>,
    metrics: Arc<Metrics>,
}

impl PreparedNode {
    /// Runs discovery, loads the certificates, and asks the peers whether this member may bootstrap or join
    /// their cluster.
    ///
    /// # Errors
    /// When a restore is incomplete, a certificate is unusable, or the peers cannot be found or reject this
    /// member.
    pub async fn new(config: Config) -> Result<Self, FatalError> {
        oxetcd_datadir::ensure_complete(&config.member.data_dir)?;
        super::checks::check_replica(&config)?;
        let finds_cluster = config.delegated.log.is_none() && !config.delegated.membership;
        let config = if finds_cluster { discover::first_members(config).await? } else { config };
        let tls = Secure::load(&config)?;
        let client = PeerClient::new(tls.dialer.clone());
        let metrics = Metrics::new(config.observe.metrics);
        metrics.prefixes.set(&config.observe.metrics_prefixes);
        count_reloads(&metrics);
        count_refusals(&metrics);
        let joining = if finds_cluster { join::prepare(&config, &client).await? } else { None };
        Ok(PreparedNode { config, tls, client, joining, metrics })
    }

    /// For an extra that manages the membership: makes the checks that precede the opening of an existing log.
    ///
    /// # Errors
    /// When etcd's data cannot be taken over, or a peer is too old.
    pub async fn check_restart(&self) -> Result<(), FatalError> {
        if join::has_log(&self.config) {
            join::check_restart(&self.config, &self.client).await
        } else {
            Ok(())
        }
    }

    /// For an extra that manages the membership: sets the cluster that a member without a log belongs to.
    pub fn set_joining(&mut self, joining: Option<Joining>) {
        self.joining = joining;
    }

    /// The HTTP client for requests to peers.
    pub fn peer_client(&self) -> &PeerClient {
        &self.client
    }

    /// The configuration, with the initial cluster that discovery found.
    pub fn config(&self) -> &Config {
        &self.config
    }

    /// The member's metrics.
    pub fn metrics(&self) -> &Arc<Metrics> {
        &self.metrics
    }

    /// TLS for the client listeners.
    pub fn client_tls(&self) -> Option<Arc<ServerTls>> {
        self.tls.client.clone()
    }

    /// TLS for the peer listeners.
    pub fn peer_tls(&self) -> Option<Arc<ServerTls>> {
        self.tls.peer.clone()
    }

    /// TLS for the metrics listeners.
    pub fn metrics_tls(&self) -> Option<Arc<ServerTls>> {
        self.tls.for_metrics(&self.config)
    }

    /// Takes the log that `open` yields, in place of raft and the data directory.
    ///
    /// # Errors
    /// As `open`.
    pub async fn open_log(
        self,
        open: impl Future<Output = Result<OpenedLog, FatalError>>,
    ) -> Result<OpenedNode, FatalError> {
        self.enable_tracing()?;
        Ok(OpenedNode { data: Data::Log(Box::new(open.await?)), prepared: self, agreement: None })
    }

    fn enable_tracing(&self) -> Result<(), SettingError> {
        self.config
            .observe
            .tracing
            .as_ref()
            .map_or(Ok(()), |tracing| Ok(self.metrics.traces.enable(tracing)?))
    }

    /// Opens or creates the data directory, with the engine of `factory` if there is one.
    ///
    /// # Errors
    /// When the directory is in use or damaged, or the peers show that its data are stale or a copy.
    pub async fn open(mut self, factory: Option<Arc<dyn EngineFactory>>) -> Result<OpenedNode, FatalError> {
        self.enable_tracing()?;
        let config = &self.config;
        let is_restart = join::has_log(config);
        let joining = self.joining.clone();
        let options = BootOptions { joining, factory, ..boot_options(config, &self.metrics) };
        let cache_limit_bytes = MemoryBudget::of(config).cache_bytes();
        let has_quorum = quorum::blocking_probe(self.client.clone(), config.raft.request_timeout());
        let address = Address::of(config);
        let first_options = options.clone();
        let open =
            move || boot(&first_options, cache_limit_bytes, &Forcing { address, has_quorum: &has_quorum });
        let booted = tokio::task::spawn_blocking(open).await??;
        self.config.member.force_new_cluster = booted.is_forced;
        let config = &self.config;
        if is_restart && !booted.is_forced {
            Returning::new(&booted).verify(config, &self.client).await?;
        }
        let agreement = RestoreAgreement::load(booted.stop_export.snap_dir.path(), &booted);
        Ok(OpenedNode { prepared: self, data: Data::Files(Box::new(booted), Box::new(options)), agreement })
    }
}

/// A member whose data are loaded.
pub struct OpenedNode {
    prepared: PreparedNode,
    data: Data,
    agreement: Option<Arc<RestoreAgreement>>,
}

enum Data {
    /// The options are those with which the files were opened.
    Files(Box<Booted>, Box<BootOptions>),
    Log(Box<OpenedLog>),
}

impl OpenedNode {
    /// The member's settings and certificates.
    pub fn prepared(&self) -> &PreparedNode {
        &self.prepared
    }

    /// This member's id, its cluster's id, and the members that it knows of.
    pub fn membership(&self) -> (MemberId, ClusterId, Vec<Member>) {
        match &self.data {
            Data::Files(booted, _) => (
                booted.member_id,
                booted.cluster_id,
                [booted.machine.members().list(), booted.remotes.clone()].concat(),
            ),
            Data::Log(log) => (log.member_id, log.cluster_id, log.machine.members().list()),
        }
    }

    /// Present if the member was restored as one of several. Its peers may ask for its vote at any later time.
    pub fn restore_agreement(&self) -> Option<Arc<RestoreAgreement>> {
        self.agreement.clone()
    }

    /// Whether [`OpenedNode::agree_on_revision`] has anything to do.
    pub fn must_agree_on_revision(&self) -> bool {
        matches!((&self.data, &self.agreement), (Data::Files(booted, _), Some(agreement)) if agreement.is_pending(booted))
    }

    /// Waits until a majority of the restored members has agreed on a revision, and bumps the data to it.
    ///
    /// # Errors
    /// When the data directory cannot be written, or the member was restored beside its running cluster.
    pub async fn agree_on_revision(self) -> Result<OpenedNode, FatalError> {
        let OpenedNode { prepared, data, agreement } = self;
        let (mut booted, options, agreement) = match (data, agreement) {
            (Data::Files(booted, options), Some(agreement)) if agreement.is_pending(&booted) => {
                (booted, options, agreement)
            }
            (data, agreement) => return Ok(OpenedNode { prepared, data, agreement }),
        };
        let request_timeout = prepared.config.raft.request_timeout();
        let proposing = Proposing { agreement: &agreement, client: &prepared.client, request_timeout };
        match proposing.decide().await? {
            Decision::Bump(revision) => {
                let restore = agreement.restore();
                let options = options.clone();
                let cache_limit_bytes = MemoryBudget::of(&prepared.config).cache_bytes();
                let bump = move || bump_as_agreed(*booted, restore, revision, &options, cache_limit_bytes);
                booted = Box::new(tokio::task::spawn_blocking(bump).await??);
            }
            Decision::Keep => tracing::warn!(
                "keeping the revision that the restore has set, because the quorum needs a member that runs etcd or \
                 was restored in another way"
            ),
        }
        Ok(OpenedNode { prepared, data: Data::Files(booted, options), agreement: Some(agreement) })
    }

    /// Starts the member's threads, and its tasks on the current tokio runtime. They carry heartbeats and
    /// votes, so clients are best served on another one. `plug_in` creates its extras.
    ///
    /// # Errors
    /// When the token settings are unusable, `plug_in` fails, or a thread cannot be started.
    pub fn run(
        self,
        plug_in: impl FnOnce(&Host) -> Result<Vec<Arc<dyn Extra>>, FatalError>,
    ) -> Result<RunningNode, FatalError> {
        let PreparedNode { config, tls, metrics, .. } = self.prepared;
        let plug_in: PlugIn<'_> = Box::new(|member| plug_in(&Host { node: Node(member.clone()) }));
        match self.data {
            Data::Files(booted, _) => {
                let committed = booted.node.commit();
                let (started, stop_export) = run(&config, *booted, metrics, tls.dialer, plug_in)?;
                Ok(RunningNode::new(started, Some(stop_export), committed, config))
            }
            Data::Log(log) => {
                let started = run_on(&config, *log, metrics, tls.dialer, plug_in)?;
                Ok(RunningNode::new(started, None, 0, config))
            }
        }
    }
}
