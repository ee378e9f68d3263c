//! The phases before a member's threads run.

use super::{RunningNode, checks::check_no_raft_data};
use crate::{
    FatalError, SettingError,
    autopilot::{self, MemberFiles, Outcome, PendingMember},
    bootstrap::{
        Address, BootOptions, Booted, Forcing, Joining, boot, bump_as_agreed,
        datastore::{self, Loaded},
    },
    coordination::{
        data_loss::Returning,
        discover, join, quorum,
        restore::{Proposing, RestoreAgreement},
    },
    observe::transport::{count_refusals, count_reloads},
    overload::MemoryBudget,
    peer::PeerClient,
    startup::{boot_options, lease_config, run, run_on_datastore},
    tls::Secure,
};
use oxetcd_config::{ClusterState, Config};
use oxetcd_gate::restore::Decision;
use oxetcd_metrics::Metrics;
use oxetcd_storage::EngineFactory;
use oxetcd_tls::ServerTls;
use std::sync::Arc;

/// A member that knows its cluster and has loaded its certificates, but has not opened its data.
pub struct PreparedNode {
    config: Config,
    tls: Secure,
    client: PeerClient,
    is_restart: bool,
    joining: Option<Joining>,
    pending_member: Option<Arc<PendingMember>>,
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
        let has_datastore = config.datastore.endpoint.is_some();
        if has_datastore {
            check_no_raft_data(&config)?;
        }
        let has_autopilot = config.autopilot.is_some();
        let config =
            if has_datastore || has_autopilot { config } else { discover::first_members(config).await? };
        let tls = Secure::load(&config)?;
        let client = PeerClient::new(tls.dialer.clone());
        let metrics = Metrics::new(config.observe.metrics);
        metrics.by_prefix(&config.observe.metrics_prefixes);
        count_reloads(&metrics);
        count_refusals(&metrics);
        let pending_member = if has_autopilot { PendingMember::enter(&config, &metrics)? } else { None };
        let is_restart = pending_member.is_none() && join::has_log(&config);
        let is_placed = has_datastore || has_autopilot && !is_restart;
        let joining = if is_placed { None } else { join::prepare(&config, &client).await? };
        Ok(PreparedNode { config, tls, client, is_restart, joining, pending_member, metrics })
    }

    /// Present if autopilot must find a cluster for this member first.
    pub fn pending_member(&self) -> Option<Arc<PendingMember>> {
        self.pending_member.clone()
    }

    /// Waits until autopilot has bootstrapped or joined a cluster, if it must. If the data directory changes
    /// meanwhile, there may be another [`PreparedNode::pending_member`] afterwards.
    ///
    /// # Errors
    /// When the member's data is unusable, and it cannot be replaced.
    pub async fn wait_for_cluster(&mut self) -> Result<(), FatalError> {
        let Some(room) = &self.pending_member else { return Ok(()) };
        self.pending_member = match room.wait(&self.config, &self.client).await? {
            Outcome::Open => None,
            Outcome::DirectoryChanged => {
                oxetcd_datadir::ensure_complete(&self.config.member.data_dir)?;
                PendingMember::enter(&self.config, &self.metrics)?
            }
        };
        self.metrics.autopilot.waiting.set(0);
        self.is_restart = join::has_log(&self.config);
        Ok(())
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

    /// Opens or creates the data directory, with the engine of `factory` if there is one. With an external
    /// database, loads the state from there instead, and waits while it is unreachable.
    ///
    /// # Errors
    /// When the directory is in use or damaged, or the peers show that its data are stale or a copy.
    pub async fn open(mut self, factory: Option<Arc<dyn EngineFactory>>) -> Result<OpenedNode, FatalError> {
        while self.pending_member.is_some() {
            self.wait_for_cluster().await?;
        }
        let config = &self.config;
        if let Some(tracing) = &config.observe.tracing {
            self.metrics.traces.enable(tracing).map_err(SettingError::from)?;
        }
        if config.datastore.endpoint.is_some() {
            let loaded = datastore::load(config, lease_config(config)).await?;
            return Ok(OpenedNode {
                prepared: self,
                data: Data::Datastore(Box::new(loaded)),
                agreement: None,
            });
        }
        let joining = self.joining.clone();
        let mut options = BootOptions { joining, factory, ..boot_options(config, &self.metrics) };
        if config.autopilot.is_some() {
            // Only autopilot bootstraps the cluster, never `--initial-cluster`.
            (options.joining, options.cluster.state) = (autopilot::joining(config)?, ClusterState::Existing);
        }
        let cache_limit_bytes = MemoryBudget::of(config).cache_bytes();
        let has_quorum = quorum::blocking_probe(self.client.clone(), config.raft.request_timeout());
        let address = Address::of(config);
        let first_options = options.clone();
        let open =
            move || boot(&first_options, cache_limit_bytes, &Forcing { address, has_quorum: &has_quorum });
        let booted = tokio::task::spawn_blocking(open).await??;
        self.config.member.force_new_cluster = booted.is_forced;
        let config = &self.config;
        if self.is_restart && !booted.is_forced {
            Returning::new(&booted).verify(config, &self.client).await?;
        }
        MemberFiles::of(config).opened(config, &booted)?;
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
    Datastore(Box<Loaded>),
}

impl OpenedNode {
    /// The member's settings and certificates.
    pub fn prepared(&self) -> &PreparedNode {
        &self.prepared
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
    /// votes, so clients are best served on another one.
    ///
    /// # Errors
    /// When the token settings are unusable, or a thread cannot be started.
    pub fn run(self) -> Result<RunningNode, FatalError> {
        let PreparedNode { config, tls, metrics, .. } = self.prepared;
        let committed = if let Data::Files(booted, _) = &self.data { booted.node.commit() } else { 0 };
        let (started, stop_export) = match self.data {
            Data::Files(booted, _) => {
                let (started, stop_export) = run(&config, *booted, metrics, tls.dialer)?;
                (started, Some(stop_export))
            }
            Data::Datastore(loaded) => (run_on_datastore(&config, *loaded, metrics, tls.dialer)?, None),
        };
        Ok(RunningNode::new(started, stop_export, committed, config))
    }
}
