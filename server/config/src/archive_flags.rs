//! Validates the `--archive-*` flags.

use crate::{archive::ArchiveConfig, error::ConfigError, settings::Settings};
use std::time::Duration;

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
