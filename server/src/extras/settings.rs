//! The flags and settings of the extras.

use oxetcd_config::{Config, ConfigError, Delegated, ExtraSettings, Group, Settings, Table};
use oxetcd_logging::Notice;
use types::*;

/// The types of the fields of [`ExtrasConfig`].
pub(crate) mod types {
    #[cfg(feature = "archive")]
    pub use oxetcd_archive_member::ArchiveConfig;
    #[cfg(feature = "autopilot")]
    pub use oxetcd_autopilot_member::AutopilotConfig;
    #[cfg(feature = "postgres")]
    pub use oxetcd_postgres_member::{DatastoreConfig, DatastoreEndpoint};
}

/// The flags of the extras that are compiled in.
const GROUPS: &[Group] = &[
    #[cfg(feature = "archive")]
    Group::new("Archive", oxetcd_archive_member::FLAGS),
    #[cfg(feature = "autopilot")]
    Group::new("Autopilot", oxetcd_autopilot_member::FLAGS),
    #[cfg(feature = "console")]
    Group::new("Console", oxetcd_console::FLAGS),
    #[cfg(feature = "postgres")]
    Group::new("External database", oxetcd_postgres_member::FLAGS),
];

/// The names of all extras' flags, by which a build without an extra refuses them.
const FEATURES: &[(&str, &[&str])] = &[
    (
        "archive",
        &[
            "archive-url",
            "archive-interval",
            "archive-retention",
            "archive-base-interval",
            "archive-recipients",
            "archive-recipients-file",
        ],
    ),
    ("autopilot", &["autopilot", "autopilot-founders", "autopilot-remove-after", "leader-priority"]),
    ("console", &["enable-console"]),
    (
        "postgres",
        &[
            "datastore-endpoint",
            "datastore-password-file",
            "datastore-cache-bytes",
            "datastore-member-timeout",
        ],
    ),
];

/// The settings of the extras. Each field needs its cargo feature.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct ExtrasConfig {
    /// Continuous backups; `None` without `--archive-url`.
    #[cfg(feature = "archive")]
    pub archive: Option<ArchiveConfig>,
    /// Autopilot; `None` without `--autopilot`, and on an external database.
    #[cfg(feature = "autopilot")]
    pub autopilot: Option<AutopilotConfig>,
    /// Whether the browser console is served beside the JSON gateway.
    #[cfg(feature = "console")]
    pub console: bool,
    /// The external database.
    #[cfg(feature = "postgres")]
    pub datastore: DatastoreConfig,
}

impl ExtraSettings for ExtrasConfig {
    fn table() -> Table {
        Table { extras: GROUPS, features: FEATURES }
    }

    fn read(settings: &Settings, core: &mut Config, notices: &mut Vec<Notice>) -> Result<Self, ConfigError> {
        #[cfg(feature = "postgres")]
        let datastore = DatastoreConfig::of(settings, notices)?;
        // The others depend on whether the member has a log of its own.
        #[cfg(feature = "postgres")]
        datastore.delegate(&mut core.delegated);
        let extras = ExtrasConfig {
            #[cfg(feature = "archive")]
            archive: ArchiveConfig::of(settings)?,
            #[cfg(feature = "autopilot")]
            autopilot: AutopilotConfig::of(settings, core, notices)?,
            #[cfg(feature = "console")]
            console: settings.get(&oxetcd_console::ENABLE_CONSOLE),
            #[cfg(feature = "postgres")]
            datastore,
        };
        core.delegated = extras.delegated();
        Ok(extras)
    }
}

impl ExtrasConfig {
    /// What the extras take over from the core with these settings.
    pub(crate) fn delegated(&self) -> Delegated {
        let mut delegated = Delegated::default();
        #[cfg(feature = "postgres")]
        self.datastore.delegate(&mut delegated);
        #[cfg(feature = "autopilot")]
        if let Some(autopilot) = &self.autopilot
            && delegated.log.is_none()
        {
            autopilot.delegate(&mut delegated);
        }
        #[cfg(feature = "archive")]
        if let Some(archive) = &self.archive {
            delegated.backups = Some(std::sync::Arc::new(archive.clone()));
        }
        delegated
    }

    /// Adds settings to the line that a starting member logs.
    pub(crate) fn announce(&self, config: &Config, line: Notice) -> Notice {
        #[cfg(feature = "postgres")]
        let line = self.datastore.announce(config, line);
        line
    }
}
