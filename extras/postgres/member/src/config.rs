//! The external database that replaces raft and the local storage engine.

use oxetcd_config::{Config, ConfigError, Delegated, ExternalLog, Flag, Settings, all, flags, redacted_url};
use oxetcd_gotext::duration::GoDuration;
use oxetcd_logging::{Level, Notice};
use oxetcd_node::MemoryBudget;
use std::{fmt, path::PathBuf, time::Duration};

flags! {
    pub FLAGS:
    /// PostgreSQL URL, such as postgres://user@host/database, of a database that replaces raft and the local
    /// storage engine. Not a flag of etcd.
    DATASTORE_ENDPOINT: Text = "datastore-endpoint", "";
    /// File with the database password; read for every new connection. Not a flag of etcd.
    DATASTORE_PASSWORD_FILE: Text = "datastore-password-file", "";
    /// Capacity of the cache of database records, in bytes. Unless it is set, at most half of the memory
    /// budget. Not a flag of etcd.
    DATASTORE_CACHE_BYTES: Uint = "datastore-cache-bytes", "268435456";
    /// Time after which an unresponsive member is removed, and no longer delays the deletion of old rows. Not
    /// a flag of etcd.
    DATASTORE_MEMBER_TIMEOUT: Duration = "datastore-member-timeout", "2m0s";
}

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
        f.write_str(&redacted_url(&self.0))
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

const NO_FILES: &str = "the log and the data are stored in the database";
const NO_BOOTSTRAP: &str = "members find each other through the database";

/// Flags that contradict an endpoint.
const CONFLICTING: [(Flag, &str); 4] = [
    (all::BACKEND.flag, NO_FILES),
    (all::WAL_DIR.flag, NO_FILES),
    (all::DISCOVERY_ENDPOINTS.flag, NO_BOOTSTRAP),
    (all::DISCOVERY_SRV.flag, NO_BOOTSTRAP),
];

/// Flags that an endpoint makes unnecessary.
const IGNORED: [(Flag, &str); 3] = [
    (all::INITIAL_CLUSTER.flag, NO_BOOTSTRAP),
    (all::INITIAL_CLUSTER_TOKEN.flag, "the database schema identifies the cluster"),
    (all::UNSAFE_NO_FSYNC.flag, "the database syncs its own files"),
];

/// A flag of raft or of the local storage engine is set together with an endpoint.
#[derive(Debug, thiserror::Error)]
#[error("--{flag} cannot be used with --datastore-endpoint: {reason}")]
struct Conflict {
    flag: &'static str,
    reason: &'static str,
}

impl DatastoreConfig {
    /// Reads the [`FLAGS`].
    ///
    /// # Errors
    /// If another flag contradicts the endpoint.
    pub fn of(settings: &Settings, notices: &mut Vec<Notice>) -> Result<Self, ConfigError> {
        let timeout = settings.get(&DATASTORE_MEMBER_TIMEOUT);
        if timeout.0 <= 0 {
            let value = timeout.to_string();
            return Err(ConfigError::NotPositive { flag: DATASTORE_MEMBER_TIMEOUT.flag.name, value });
        }
        let url = settings.get(&DATASTORE_ENDPOINT);
        let mut warn = |message: &str, flag: &Flag, reason: &str| {
            let notice = Notice::new(Level::Warn, message).with("flag", format!("--{}", flag.name));
            notices.push(notice.with("reason", reason));
        };
        if url.is_empty() {
            for flag in FLAGS.iter().filter(|flag| settings.is_changed(flag)) {
                warn("ignoring a datastore flag", flag, "--datastore-endpoint is not set");
            }
        } else if let Some((flag, reason)) = CONFLICTING.iter().find(|(flag, _)| settings.is_changed(flag)) {
            return Err(ConfigError::Extra(Conflict { flag: flag.name, reason }.into()));
        } else {
            for (flag, reason) in IGNORED.iter().filter(|(flag, _)| settings.is_changed(flag)) {
                warn("a flag has no effect with --datastore-endpoint", flag, reason);
            }
        }
        Ok(DatastoreConfig {
            endpoint: (!url.is_empty()).then(|| DatastoreEndpoint::new(url)),
            password_file: settings.path(&DATASTORE_PASSWORD_FILE),
            cache_bytes: settings.get(&DATASTORE_CACHE_BYTES),
            is_cache_flag_set: settings.is_given(&DATASTORE_CACHE_BYTES),
            member_timeout: timeout.wait(),
        })
    }

    /// Tells the core that a database replaces raft, if one does.
    #[doc(hidden)]
    pub fn delegate(&self, delegated: &mut Delegated) {
        let flag = DATASTORE_ENDPOINT.flag.name;
        delegated.log =
            self.endpoint.as_ref().map(|endpoint| ExternalLog { flag, address: endpoint.to_string() });
    }

    /// Adds these settings to the line that a starting member logs.
    #[doc(hidden)]
    pub fn announce(&self, config: &Config, line: Notice) -> Notice {
        let Some(endpoint) = &self.endpoint else { return line };
        line.with("datastore-endpoint", endpoint.to_string())
            .with("datastore-cache-bytes", self.cache_capacity(config))
            .with("datastore-member-timeout", GoDuration::from(self.member_timeout).to_string())
    }

    /// The capacity of the cache of records. The memory budget caps the default, but not a configured size.
    pub(crate) fn cache_capacity(&self, config: &Config) -> u64 {
        let is_chosen = self.is_cache_flag_set || self.cache_bytes != DatastoreConfig::default().cache_bytes;
        let limit_bytes = if is_chosen { u64::MAX } else { MemoryBudget::of(config).cache_bytes() as u64 };
        self.cache_bytes.min(limit_bytes)
    }
}

#[cfg(test)]
mod tests;
