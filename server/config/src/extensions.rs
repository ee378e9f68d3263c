//! The settings of features that etcd lacks.

use crate::{ArchiveConfig, AutopilotConfig, datastore::DatastoreConfig};
use std::{path::PathBuf, time::Duration};

/// The settings of oxetcd's own features. A new setting goes here.
///
/// These are not feature gates. `FeatureGates` holds them because its fields are private: a new field in `Config`, or
/// in a part of it with only public fields, would break programs that construct those structs.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct ExtensionSettings {
    /// The external database, from the `--datastore-*` flags.
    pub(crate) datastore: DatastoreConfig,
    /// Continuous backups; `None` without `--archive-url`.
    pub(crate) archive: Option<Box<ArchiveConfig>>,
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
