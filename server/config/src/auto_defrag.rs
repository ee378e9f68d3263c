//! The settings of automatic defragmentation.

use crate::{error::ConfigError, settings::Settings};

/// When a member defragments by itself. Both thresholds must be reached.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[doc(hidden)]
#[non_exhaustive]
pub struct AutoDefragConfig {
    /// The share of the database that must be unused, from 1 to 99.
    pub free_percent: u64,
    /// The number of bytes that must be unused.
    pub free_bytes: u64,
}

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
