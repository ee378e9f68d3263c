//! Validates the flags of automatic defragmentation.

use crate::{auto_defrag::AutoDefragConfig, error::ConfigError, settings::Settings};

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
