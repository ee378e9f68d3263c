//! Reads the flags of the external database, and checks the others against them.

use crate::{
    datastore::{DatastoreConfig, DatastoreEndpoint},
    error::ConfigError,
    settings::Settings,
};
use oxetcd_logging::{Level, Notice};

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
