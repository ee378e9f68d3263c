//! Storage settings: quota, batching and maintenance.

use crate::{error::ConfigError, settings::Settings, table::all};
use oxetcd_gotext::duration::GoDuration;
use std::time::Duration;

/// Storage settings.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct StorageConfig {
    /// Space quota in bytes; `None` means unlimited.
    pub quota_bytes: Option<u64>,
    /// Whether the NOSPACE alarm is disarmed automatically once space is freed.
    pub auto_disarm_nospace: bool,
    /// Maximum time before a batch is committed.
    pub batch_interval: Duration,
    /// Maximum number of operations before a batch is committed.
    pub batch_limit: usize,
    /// Maximum number of revisions that compaction removes per batch.
    pub compaction_batch_limit: usize,
    /// Pause between compaction batches.
    pub compaction_sleep_interval: Duration,
    /// Automatic compaction.
    pub auto_compaction: AutoCompaction,
    /// Interval of the periodic corruption check; `None` disables it.
    pub corrupt_check_time: Option<Duration>,
    /// Interval of the compaction hash check.
    pub compact_hash_check_time: Duration,
    /// Defragment at startup if that frees at least this many megabytes; 0 disables it.
    pub bootstrap_defrag_threshold_mb: u64,
    /// Timeout for exporting an etcd-compatible database at shutdown; zero disables the export.
    pub stop_export_timeout: Duration,
    /// Whether fsync is skipped.
    pub unsafe_no_fsync: bool,
    /// Whether the process's memory is locked with `mlock`.
    pub memory_mlock: bool,
}

/// The automatic compaction policy.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum AutoCompaction {
    /// Disabled.
    #[default]
    Off,
    /// Retains the history of this duration.
    Periodic(Duration),
    /// Retains this many revisions.
    Revision(i64),
}

const DEFAULT_QUOTA_BYTES: u64 = 2 << 30;

impl StorageConfig {
    /// Fails if `--auto-compaction-retention` is neither an integer nor a duration.
    pub(super) fn of(settings: &Settings) -> Result<Self, ConfigError> {
        let mode = settings.get(&all::AUTO_COMPACTION_MODE);
        Ok(StorageConfig {
            quota_bytes: match settings.get(&all::QUOTA_BACKEND_BYTES) {
                0 => Some(DEFAULT_QUOTA_BYTES),
                bytes => u64::try_from(bytes).ok(),
            },
            auto_disarm_nospace: settings.get(&all::AUTO_DISARM_NOSPACE),
            batch_interval: settings.duration_or(&all::BACKEND_BATCH_INTERVAL, Duration::from_millis(100)),
            batch_limit: positive_or(settings.get(&all::BACKEND_BATCH_LIMIT), 10_000),
            compaction_batch_limit: positive_or(settings.get(&all::COMPACTION_BATCH_LIMIT), 1000),
            compaction_sleep_interval: settings
                .duration_or(&all::COMPACTION_SLEEP_INTERVAL, Duration::from_millis(10)),
            auto_compaction: AutoCompaction::parse(&mode, &settings.get(&all::AUTO_COMPACTION_RETENTION))?,
            corrupt_check_time: Some(settings.get(&all::CORRUPT_CHECK_TIME).wait())
                .filter(|time| !time.is_zero()),
            compact_hash_check_time: settings.get(&all::COMPACT_HASH_CHECK_TIME).wait(),
            bootstrap_defrag_threshold_mb: settings.get(&all::BOOTSTRAP_DEFRAG_THRESHOLD_MEGABYTES),
            stop_export_timeout: settings.get(&all::STOP_EXPORT_TIMEOUT).wait(),
            unsafe_no_fsync: settings.get(&all::UNSAFE_NO_FSYNC),
            memory_mlock: settings.get(&all::MEMORY_MLOCK),
        })
    }
}

fn positive_or(number: i64, default: usize) -> usize {
    usize::try_from(number).ok().filter(|number| *number > 0).unwrap_or(default)
}

impl AutoCompaction {
    /// An integer means hours or revisions, depending on the mode; anything else is a duration. That holds in
    /// revision mode too, where etcd would keep one revision for each nanosecond, and so never compact.
    fn parse(mode: &str, retention: &str) -> Result<Self, ConfigError> {
        let number = retention.parse::<i64>().ok().filter(|number| *number >= 0);
        let revisions = mode == "revision" && number.is_some();
        let keep = match number {
            _ if retention.is_empty() => 0,
            Some(number) if revisions => number,
            Some(hours) => hours.saturating_mul(3_600_000_000_000),
            None => {
                GoDuration::from_bytes(retention.as_bytes())
                    .map_err(ConfigError::InvalidCompactionRetention)?
                    .0
            }
        };
        Ok(match keep {
            ..=0 => AutoCompaction::Off,
            keep if revisions => AutoCompaction::Revision(keep),
            keep => AutoCompaction::Periodic(GoDuration(keep).wait()),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn retention_is_read_by_its_mode() {
        let hours = |hours: u64| AutoCompaction::Periodic(Duration::from_secs(hours * 3600));
        let cases = [
            ("periodic", "0", Ok(AutoCompaction::Off)),
            ("periodic", "", Ok(AutoCompaction::Off)),
            ("periodic", "5", Ok(hours(5))),
            ("periodic", "90m", Ok(AutoCompaction::Periodic(Duration::from_secs(5400)))),
            ("periodic", "-1h", Ok(AutoCompaction::Off)),
            ("revision", "1000", Ok(AutoCompaction::Revision(1000))),
            ("revision", "1h", Ok(hours(1))),
            (
                "periodic",
                "foo",
                Err("error parsing CompactionRetention: time: invalid duration \"foo\"; expected a whole number, or a number with a unit, such as 500ms, 5s, 10m or 24h".to_owned()),
            ),
        ];
        for (mode, retention, expected) in cases {
            let parsed = AutoCompaction::parse(mode, retention).map_err(|error| error.to_string());
            assert_eq!(parsed, expected, "{mode} {retention}");
        }
    }
}
