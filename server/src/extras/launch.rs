//! The extras' part in the startup of a member, in the order of its phases.

use super::ExtrasConfig;
use crate::{Error, runtime::MemberRuntime};
use oxetcd_config::Config;
use oxetcd_node::{FatalError, Host, OpenedNode, PreparedNode, extra::Extra};
use oxetcd_storage::EngineFactory;
use std::{fs, io, sync::Arc};

#[cfg(feature = "archive")]
use oxetcd_archive_member::{ArchiveMetrics, MemberArchive, PreparedArchive};
#[cfg(feature = "autopilot")]
use oxetcd_autopilot_member::{self as autopilot, Autopilot, AutopilotMetrics, Outcome, PendingMember};

/// Files that a member removes if it runs without their extra, whether or not that is compiled in. The first would
/// go stale, and the second holds clients' values.
pub(super) const AUTOPILOT_RECORD: &str = "autopilot.json";
pub(super) const ARCHIVE_TAIL: &str = "archive.tail";

/// The extras of a member that is starting.
pub(crate) struct Extras {
    settings: ExtrasConfig,
    #[cfg(feature = "archive")]
    archive: ArchiveMetrics,
    #[cfg(feature = "autopilot")]
    autopilot: AutopilotMetrics,
}

impl Extras {
    /// Registers the metrics, and validates the settings that name files and URLs.
    pub(crate) fn prepare(settings: &ExtrasConfig, node: &PreparedNode) -> Result<Extras, FatalError> {
        #[cfg(feature = "postgres")]
        if settings.datastore.endpoint.is_some() {
            oxetcd_postgres_member::check_no_raft_data(node.config())?;
        }
        #[cfg(feature = "archive")]
        settings.archive.as_ref().map(PreparedArchive::new).transpose()?;
        let registrar = node.metrics().registrar();
        Ok(Extras {
            settings: settings.clone(),
            #[cfg(feature = "archive")]
            archive: ArchiveMetrics::new(&registrar),
            #[cfg(feature = "autopilot")]
            autopilot: AutopilotMetrics::new(&registrar),
        })
    }

    /// If an extra manages the membership, waits until it lets the member open its data.
    pub(crate) async fn find_cluster(
        &self,
        node: &mut PreparedNode,
        runtime: &MemberRuntime,
        has_own_engine: bool,
    ) -> Result<(), Error> {
        #[cfg(feature = "autopilot")]
        if let Some(settings) = &self.settings.autopilot
            && node.config().delegated.membership
        {
            let config = node.config();
            let mut pending = PendingMember::enter(settings, config, &self.autopilot)?;
            if pending.is_none() {
                node.check_restart().await?;
            }
            while let Some(member) = pending.take() {
                let for_peers = member.clone();
                let for_probes = member.clone();
                let wait = crate::http::Wait::Cluster {
                    answer_peer: Arc::new(move |path, headers| for_peers.answer_peer(path, headers)),
                    reason: Arc::new(move || for_probes.reason()),
                };
                let found = member.wait(config, node.peer_client());
                let outcome =
                    crate::waiting::wait_for_cluster(node, runtime, has_own_engine, &wait, found).await?;
                if let Outcome::DirectoryChanged = outcome {
                    oxetcd_datadir::ensure_complete(&config.member.data_dir).map_err(FatalError::from)?;
                    pending = PendingMember::enter(settings, config, &self.autopilot)?;
                }
            }
            node.set_joining(autopilot::joining(config)?);
        }
        Ok(())
    }

    /// Opens the member's log and state.
    pub(crate) async fn open(
        &self,
        node: PreparedNode,
        factory: Option<Arc<dyn EngineFactory>>,
    ) -> Result<OpenedNode, FatalError> {
        #[cfg(feature = "postgres")]
        if self.settings.datastore.endpoint.is_some() {
            let log = oxetcd_postgres_member::open(self.settings.datastore.clone(), node.config().clone());
            return node.open_log(log).await;
        }
        let node = node.open(factory).await?;
        let config = node.prepared().config();
        #[cfg(feature = "autopilot")]
        if config.delegated.membership {
            autopilot::opened(&node)?;
            return Ok(node);
        }
        let record = config.member.dir().member().join(AUTOPILOT_RECORD);
        if record.exists() {
            let context =
                |error: io::Error| io::Error::other(format!("cannot remove {}: {error}", record.display()));
            fs::remove_file(&record).map_err(context)?;
        }
        Ok(node)
    }

    /// Creates the extras of the running member. It calls them in this order.
    pub(crate) fn plug_in(self, config: &Config, host: &Host) -> Result<Vec<Arc<dyn Extra>>, FatalError> {
        // The recipients are read again, because they may have changed while the member waited for its cluster.
        #[cfg(feature = "archive")]
        let archive = self.settings.archive.as_ref().map(PreparedArchive::new).transpose()?;
        if config.delegated.backups.is_none() {
            let _ = fs::remove_file(config.member.dir().snap().join(ARCHIVE_TAIL));
        }
        let mut extras: Vec<Arc<dyn Extra>> = Vec::new();
        #[cfg(feature = "autopilot")]
        if let Some(settings) = &self.settings.autopilot
            && config.delegated.membership
        {
            extras.push(Autopilot::start(settings, config, self.autopilot, host));
        }
        #[cfg(feature = "timeline")]
        extras.push(Arc::new(oxetcd_timeline::Timeline::new(host)));
        #[cfg(feature = "archive")]
        if let Some(archive) = archive {
            extras.push(Arc::new(MemberArchive::new(archive, config, self.archive, host)));
        }
        #[cfg(feature = "console")]
        if self.settings.console {
            extras.push(Arc::new(oxetcd_console::Console::new(config, host)));
        }
        Ok(extras)
    }

    /// Runs when the member has published its URLs, or has learned of its removal.
    pub(crate) async fn published(
        settings: &ExtrasConfig,
        config: &Config,
        host: Host,
    ) -> Result<(), FatalError> {
        #[cfg(feature = "autopilot")]
        if let Some(settings) = &settings.autopilot
            && config.delegated.membership
        {
            autopilot::joined(settings, config, &host).await?;
        }
        Ok(())
    }
}

/// Whether an extra has prepared the replacement of a member that has stopped with `error`.
pub(crate) fn note_failure(config: &Config, error: &FatalError) -> bool {
    cfg_select! {
        feature = "autopilot" => config.delegated.membership && autopilot::note_failure(config, error),
        _ => false,
    }
}
