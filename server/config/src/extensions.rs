//! The settings of features that etcd lacks.

use crate::{datastore::DatastoreConfig, duration::GoDuration};
use std::{
    path::{Path, PathBuf},
    time::Duration,
};

/// The settings of oxetcd's own features, from [`Config::extensions`](crate::Config::extensions).
// A new setting goes here: a new field in a struct with only public fields breaks programs that construct it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ExtensionConfig {
    /// The external database, from the `--datastore-*` flags.
    pub(crate) datastore: DatastoreConfig,
    /// Continuous backups; `None` without `--archive-url`.
    pub(crate) archive: Option<Box<ArchiveConfig>>,
    /// Automatic defragmentation; `None` without `--auto-defrag-free-percent`.
    pub(crate) auto_defrag: Option<AutoDefragConfig>,
    /// Autopilot; `None` without `--autopilot`.
    pub(crate) autopilot: Option<AutopilotConfig>,
    /// `--memory-budget-bytes`; 0 selects a share of the available memory.
    pub(crate) memory_budget_bytes: u64,
    /// The inverse of `--enable-console`, so that `Default` leaves the console on.
    pub(crate) console_disabled: bool,
    /// `--stop-export-timeout`; `None` selects the flag's default.
    pub(crate) stop_export_timeout: Option<Duration>,
    /// `--root-password-file`.
    pub(crate) root_password_file: Option<PathBuf>,
    /// The default data directory, if it is empty and `default.etcd` beside it holds data.
    pub(crate) empty_default_dir: Option<PathBuf>,
}

impl ExtensionConfig {
    /// The settings of continuous backups; `None` without `--archive-url`.
    pub fn archive(&self) -> Option<&ArchiveConfig> {
        self.archive.as_deref()
    }

    /// The settings of automatic defragmentation; `None` if it is disabled, and on an external database.
    pub fn auto_defrag(&self) -> Option<AutoDefragConfig> {
        self.auto_defrag.filter(|_| self.datastore.endpoint.is_none())
    }

    /// The settings of autopilot; `None` without `--autopilot`, and on an external database.
    pub fn autopilot(&self) -> Option<&AutopilotConfig> {
        self.autopilot.as_ref().filter(|_| self.datastore.endpoint.is_none())
    }

    /// The memory for work in flight (`--memory-budget-bytes`); `None` for a share of the available memory.
    pub fn memory_budget_bytes(&self) -> Option<u64> {
        Some(self.memory_budget_bytes).filter(|bytes| *bytes > 0)
    }

    /// Sets [`memory_budget_bytes`](Self::memory_budget_bytes); 0 selects the default.
    pub fn set_memory_budget_bytes(&mut self, bytes: u64) {
        self.memory_budget_bytes = bytes;
    }

    /// Whether the browser console is served beside the JSON gateway (`--enable-console`).
    pub fn console(&self) -> bool {
        !self.console_disabled
    }

    /// Turns the browser console on or off.
    pub fn set_console(&mut self, enabled: bool) {
        self.console_disabled = !enabled;
    }

    /// Timeout for exporting an etcd-compatible database at shutdown (`--stop-export-timeout`); zero disables
    /// the export.
    pub fn stop_export_timeout(&self) -> Duration {
        let flag = || crate::table::flags().find(|flag| flag.name == "stop-export-timeout");
        self.stop_export_timeout
            .or_else(|| GoDuration::parse(flag()?.default).map(GoDuration::wait))
            .unwrap_or_default()
    }

    /// Sets [`stop_export_timeout`](Self::stop_export_timeout).
    pub fn set_stop_export_timeout(&mut self, timeout: Duration) {
        self.stop_export_timeout = Some(timeout);
    }

    /// `--root-password-file`.
    pub fn root_password_file(&self) -> Option<&Path> {
        self.root_password_file.as_deref()
    }
}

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
