//! Validates the flags of autopilot.

use crate::{autopilot::AutopilotConfig, error::ConfigError, settings::Settings};
use std::time::Duration;

impl AutopilotConfig {
    /// `None` without `--autopilot`, and on a database, whose members join and leave by themselves.
    pub(super) fn of(settings: &Settings) -> Result<Option<Self>, ConfigError> {
        let mut changed = settings.changed().map(|flag| flag.name);
        let dependent = changed.find(|name| name.starts_with("autopilot-") || *name == "leader-priority");
        if !settings.bool("autopilot") {
            return dependent.map_or(Ok(None), |flag| Err(ConfigError::NeedsAutopilot(flag)));
        }
        if !settings.text("datastore-endpoint").is_empty() {
            let reason = "members on a database need no autopilot";
            return dependent
                .map_or(Ok(None), |flag| Err(ConfigError::ConflictsWithDatastore { flag, reason }));
        }
        if !settings.list("discovery-endpoints").is_empty() {
            return Err(ConfigError::AutopilotWithDiscovery);
        }
        // A number in a file counts nanoseconds.
        let after = settings.duration("autopilot-remove-after");
        if after.0 != 0 && after.wait() < Duration::from_secs(1) {
            return Err(ConfigError::AutopilotRemoveAfter);
        }
        let founders = settings.list("autopilot-founders").iter().filter(|name| !name.is_empty());
        Ok(Some(AutopilotConfig {
            founders: founders.cloned().collect(),
            remove_after: (after.0 != 0).then(|| after.wait()),
            leader_priority: settings.int("leader-priority"),
        }))
    }
}
