//! The external database that replaces raft and the local storage engine.

use crate::{error::ConfigError, secrets, settings::Settings};
use oxetcd_logging::{Level, Notice};
use std::{fmt, path::PathBuf, time::Duration};

/// Settings of the external database.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct DatastoreConfig {
    /// The database; `None` selects raft and a local storage engine.
    pub endpoint: Option<DatastoreEndpoint>,
    /// A file that holds the database password.
    pub password_file: Option<PathBuf>,
    /// Capacity of the record cache. A member lowers the default to half of its memory budget.
    pub cache_bytes: u64,
    /// Whether `--datastore-cache-bytes` was given, even if with its default.
    pub is_cache_flag_set: bool,
    /// A member that is silent for this long loses its claim on old rows, and is removed.
    pub member_timeout: Duration,
}

/// A database URL. `Debug` and `Display` redact its password.
#[derive(Clone, PartialEq, Eq)]
pub struct DatastoreEndpoint(String);

impl DatastoreEndpoint {
    /// Wraps a URL, which is validated only by the database driver.
    pub fn new(url: impl Into<String>) -> Self {
        DatastoreEndpoint(url.into())
    }

    /// The URL with its password, which must not be logged.
    pub fn expose(&self) -> &str {
        &self.0
    }
}

impl fmt::Display for DatastoreEndpoint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&secrets::redacted_url(&self.0))
    }
}

impl fmt::Debug for DatastoreEndpoint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(&self.to_string(), f)
    }
}

impl Default for DatastoreConfig {
    fn default() -> Self {
        DatastoreConfig {
            endpoint: None,
            password_file: None,
            cache_bytes: 256 << 20,
            is_cache_flag_set: false,
            member_timeout: Duration::from_secs(120),
        }
    }
}

// Reads the flags of the external database, and checks the others against them.

const NO_FILES: &str = "the log and the data are stored in the database";
const NO_BOOTSTRAP: &str = "members find each other through the database";

/// Flags that contradict an endpoint.
const CONFLICTING: [(&str, &str); 4] = [
    ("backend", NO_FILES),
    ("wal-dir", NO_FILES),
    ("discovery-endpoints", NO_BOOTSTRAP),
    ("discovery-srv", NO_BOOTSTRAP),
];

/// Flags that an endpoint makes unnecessary.
const IGNORED: [(&str, &str); 3] = [
    ("initial-cluster", NO_BOOTSTRAP),
    ("initial-cluster-token", "the database schema identifies the cluster"),
    ("unsafe-no-fsync", "the database syncs its own files"),
];

impl DatastoreConfig {
    /// Fails if another flag contradicts the endpoint.
    pub(super) fn of(settings: &Settings, notices: &mut Vec<Notice>) -> Result<Self, ConfigError> {
        let timeout = settings.duration("datastore-member-timeout");
        if timeout.0 <= 0 {
            let value = timeout.to_string();
            return Err(ConfigError::NotPositive { flag: "datastore-member-timeout", value });
        }
        let url = settings.text("datastore-endpoint");
        let mut warn = |message: &str, flag: &str, reason: &str| {
            let notice = Notice::new(Level::Warn, message).with("flag", format!("--{flag}"));
            notices.push(notice.with("reason", reason));
        };
        for flag in settings.changed().map(|flag| flag.name) {
            let reason_in = |list: &[(&str, &'static str)]| {
                list.iter().find(|(name, _)| *name == flag).map(|(_, reason)| *reason)
            };
            if url.is_empty() {
                if flag.starts_with("datastore-") {
                    warn("ignoring a datastore flag", flag, "--datastore-endpoint is not set");
                }
            } else if let Some(reason) = reason_in(&CONFLICTING) {
                return Err(ConfigError::ConflictsWithDatastore { flag, reason });
            } else if let Some(reason) = reason_in(&IGNORED) {
                warn("a flag has no effect with --datastore-endpoint", flag, reason);
            }
        }
        Ok(DatastoreConfig {
            endpoint: (!url.is_empty()).then(|| DatastoreEndpoint::new(url)),
            password_file: settings.path("datastore-password-file"),
            cache_bytes: settings.uint("datastore-cache-bytes"),
            is_cache_flag_set: settings.is_given("datastore-cache-bytes"),
            member_timeout: timeout.wait(),
        })
    }
}
