//! Autopilot's settings.

use oxetcd_autopilot::DEFAULT_TOKEN;
use oxetcd_config::{Config, ConfigError, Delegated, Settings, flags};
use oxetcd_logging::{Level, Notice};
use std::time::Duration;

flags! {
    pub FLAGS:
    /// Bootstrap the cluster, and add, replace and re-address its members, without an operator. Not a flag of
    /// etcd.
    AUTOPILOT: Bool = "autopilot", "false";
    /// Comma-separated names of the initial members, which bootstrap the cluster; by default all in
    /// --initial-cluster. Not a flag of etcd.
    AUTOPILOT_FOUNDERS: Set = "autopilot-founders", "", listed();
    /// Remove a voter that has been unreachable this long, once another member can take its place; 0 disables
    /// removal. Not a flag of etcd.
    AUTOPILOT_REMOVE_AFTER: Duration = "autopilot-remove-after", "0s";
    /// With --autopilot, the leader transfers leadership to a healthy voter of higher priority. Not a flag of
    /// etcd.
    LEADER_PRIORITY: Int = "leader-priority", "0";
}

/// Settings of autopilot.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct AutopilotConfig {
    /// The sorted names of the initial members, which bootstrap the cluster. If the list is empty, all
    /// members of `--initial-cluster` do.
    pub founders: Vec<String>,
    /// How long a voter must be unreachable before it is removed in favour of a new member.
    pub remove_after: Option<Duration>,
    /// `--leader-priority`.
    pub leader_priority: i64,
}

/// Why autopilot's flags are invalid.
#[derive(Debug, thiserror::Error)]
enum Invalid {
    #[error("--{0} has no effect without --autopilot")]
    NeedsAutopilot(&'static str),
    #[error("--{flag} cannot be used with --{log}: members on a database need no autopilot")]
    WithExternalLog { flag: &'static str, log: &'static str },
    #[error(
        "--autopilot finds the other members by --initial-cluster or --discovery-srv, not by --discovery-endpoints"
    )]
    WithDiscovery,
    #[error("--autopilot-remove-after must be 0 or at least 1s; write it with a unit, as in 10m")]
    RemoveAfter,
}

impl From<Invalid> for ConfigError {
    fn from(error: Invalid) -> Self {
        ConfigError::Extra(error.into())
    }
}

impl AutopilotConfig {
    /// Reads the [`FLAGS`]. `None` without `--autopilot`, and on a database, whose members join and leave by
    /// themselves.
    ///
    /// # Errors
    /// When the flags contradict each other, or those of `core`.
    pub fn of(
        settings: &Settings,
        core: &Config,
        notices: &mut Vec<Notice>,
    ) -> Result<Option<Self>, ConfigError> {
        let mut changed = FLAGS.iter().filter(|flag| settings.is_changed(flag)).map(|flag| flag.name);
        let dependent = changed.find(|name| *name != AUTOPILOT.flag.name);
        if !settings.get(&AUTOPILOT) {
            return dependent.map_or(Ok(None), |flag| Err(Invalid::NeedsAutopilot(flag).into()));
        }
        if let Some(log) = &core.delegated.log {
            return dependent
                .map_or(Ok(None), |flag| Err(Invalid::WithExternalLog { flag, log: log.flag }.into()));
        }
        if core.cluster.discovery.service.is_some() {
            return Err(Invalid::WithDiscovery.into());
        }
        // A number in a file counts nanoseconds.
        let after = settings.get(&AUTOPILOT_REMOVE_AFTER);
        if after.0 != 0 && after.wait() < Duration::from_secs(1) {
            return Err(Invalid::RemoveAfter.into());
        }
        // Without autopilot the cluster's id also depends on the members' URLs, which keeps most clusters apart.
        if ["", DEFAULT_TOKEN].contains(&core.cluster.token.as_str()) {
            let message = "with the default --initial-cluster-token, autopilot adds no member that the cluster does not \
                           list yet: give all members one token that no other cluster has. In a running cluster, first set \
                           --initial-cluster-state=existing, and restart one member at a time";
            notices.push(Notice::new(Level::Warn, message));
        }
        Ok(Some(AutopilotConfig {
            founders: settings.get(&AUTOPILOT_FOUNDERS).into_iter().filter(|name| !name.is_empty()).collect(),
            remove_after: (after.0 != 0).then(|| after.wait()),
            leader_priority: settings.get(&LEADER_PRIORITY),
        }))
    }

    /// Tells the core what autopilot takes over.
    #[doc(hidden)]
    pub fn delegate(&self, delegated: &mut Delegated) {
        delegated.membership = true;
        delegated.bootstraps_alone = self.founders.len() == 1;
        delegated.leader_priority = self.leader_priority;
    }
}
