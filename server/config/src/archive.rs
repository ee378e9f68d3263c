//! Continuous backups: the `--archive-*` flags.

use std::{path::PathBuf, time::Duration};
use crate::{error::ConfigError, settings::Settings};

/// Settings of the archive.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct ArchiveConfig {
    /// The folder or object store.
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
