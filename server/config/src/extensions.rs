//! The settings of continuous backups, automatic defragmentation and autopilot, which etcd lacks.

use crate::{error::ConfigError, settings::Settings};
use std::{path::PathBuf, time::Duration};

/// Settings of the archive.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct ArchiveConfig {
    /// The directory or object store.
    pub url: String,
    /// How long a change may wait for its upload.
    pub interval: Duration,
    /// The time between base snapshots.
    pub base_interval: Duration,
    /// How far back restores must reach; zero keeps everything.
    pub retention: Duration,
    /// Public keys of age.
    pub recipients: Vec<String>,
    /// A file with more of them.
    pub recipients_file: Option<PathBuf>,
}

/// When a member defragments by itself. Both thresholds must be reached.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct AutoDefragConfig {
    /// The share of the database that must be unused, from 1 to 99.
    pub free_percent: u64,
    /// The number of bytes that must be unused.
    pub free_bytes: u64,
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

impl ArchiveConfig {
    /// `None` without `--archive-url`.
    pub(super) fn of(settings: &Settings) -> Result<Option<Self>, ConfigError> {
        let url = settings.text("archive-url");
        if url.is_empty() {
            let stray = settings
                .changed()
                .find(|flag| flag.name.starts_with("archive-") && flag.name != "archive-url");
            return stray.map_or(Ok(None), |flag| Err(ConfigError::ArchiveWithoutUrl(flag.name)));
        }
        // A number in a file counts nanoseconds, so `archive-retention: 168` would delete nearly everything.
        let duration = |flag, may_be_zero: bool| match settings.duration(flag) {
            duration if duration.wait() >= Duration::from_millis(1) || may_be_zero && duration.0 == 0 => {
                Ok(duration.wait())
            }
            _ => Err(ConfigError::ArchiveDuration(flag)),
        };
        Ok(Some(ArchiveConfig {
            url: url.to_owned(),
            interval: duration("archive-interval", false)?,
            base_interval: duration("archive-base-interval", false)?,
            retention: duration("archive-retention", true)?,
            recipients: settings
                .list("archive-recipients")
                .iter()
                .filter(|key| !key.is_empty())
                .cloned()
                .collect(),
            recipients_file: settings.path("archive-recipients-file"),
        }))
    }
}

impl AutoDefragConfig {
    /// `None` if `--auto-defrag-free-percent` is 0.
    pub(super) fn of(settings: &Settings) -> Result<Option<Self>, ConfigError> {
        const PERCENT_FLAG: &str = "auto-defrag-free-percent";
        const SIZE_FLAG: &str = "auto-defrag-free-megabytes";
        let free_bytes = settings.uint(SIZE_FLAG).saturating_mul(1 << 20);
        match settings.uint(PERCENT_FLAG) {
            0 if !settings.is_given(PERCENT_FLAG)
                && settings.changed().any(|flag| flag.name == SIZE_FLAG) =>
            {
                Err(ConfigError::AutoDefragWithoutPercent)
            }
            0 => Ok(None),
            free_percent @ 1..100 => Ok(Some(AutoDefragConfig { free_percent, free_bytes })),
            free_percent => Err(ConfigError::AutoDefragPercent(free_percent)),
        }
    }
}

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
