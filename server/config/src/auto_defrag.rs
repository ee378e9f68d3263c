//! The settings of automatic defragmentation, which etcd lacks.

use crate::{error::ConfigError, settings::Settings, table::all};

/// When a member defragments by itself. Both thresholds must be reached.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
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
        let free_bytes = settings.get(&all::AUTO_DEFRAG_FREE_MEGABYTES).saturating_mul(1 << 20);
        let has_only_size = !settings.is_given(&all::AUTO_DEFRAG_FREE_PERCENT)
            && settings.is_changed(&all::AUTO_DEFRAG_FREE_MEGABYTES.flag);
        match settings.get(&all::AUTO_DEFRAG_FREE_PERCENT) {
            0 if has_only_size => Err(ConfigError::AutoDefragWithoutPercent),
            0 => Ok(None),
            free_percent @ 1..100 => Ok(Some(AutoDefragConfig { free_percent, free_bytes })),
            free_percent => Err(ConfigError::AutoDefragPercent(free_percent)),
        }
    }
}
