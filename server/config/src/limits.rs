//! Request limits, and thresholds for logging slow requests.

use crate::settings::Settings;
use std::time::Duration;

/// Request limits and slow-request thresholds.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct LimitsConfig {
    /// Maximum number of operations in one branch of a transaction.
    pub max_txn_ops: usize,
    /// Maximum size of an encoded request, in bytes.
    pub max_request_bytes: usize,
    /// The memory for work in flight; `None` for a share of the available memory.
    pub memory_budget_bytes: Option<u64>,
    /// Entries that take longer to apply are logged.
    pub warning_apply: Duration,
    /// Requests that take longer are logged.
    pub warning_unary_request: Duration,
    /// Idle time after which a watcher that requested progress notifications gets one.
    pub watch_progress_interval: Duration,
}

const MIN_PROGRESS_INTERVAL: Duration = Duration::from_millis(100);

impl LimitsConfig {
    pub(super) fn of(settings: &Settings) -> Self {
        let size = |name: &str| usize::try_from(settings.uint(name)).unwrap_or(usize::MAX);
        let progress = settings.duration_or("watch-progress-notify-interval", Duration::from_secs(600));
        LimitsConfig {
            max_txn_ops: size("max-txn-ops"),
            max_request_bytes: size("max-request-bytes"),
            memory_budget_bytes: Some(settings.uint("memory-budget-bytes")).filter(|bytes| *bytes > 0),
            warning_apply: settings.duration("warning-apply-duration").wait(),
            warning_unary_request: settings
                .duration_or("warning-unary-request-duration", Duration::from_millis(300)),
            watch_progress_interval: progress.max(MIN_PROGRESS_INTERVAL),
        }
    }
}
