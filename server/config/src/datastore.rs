//! The external database that replaces raft and the local storage engine.

use crate::secrets;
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
