//! Request limits, and thresholds for logging slow requests.

use crate::{settings::Settings, table::all};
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
        let size = |setting| usize::try_from(settings.get::<u64>(setting)).unwrap_or(usize::MAX);
        let progress = settings.duration_or(&all::WATCH_PROGRESS_NOTIFY_INTERVAL, Duration::from_secs(600));
        LimitsConfig {
            max_txn_ops: size(&all::MAX_TXN_OPS),
            max_request_bytes: size(&all::MAX_REQUEST_BYTES),
            memory_budget_bytes: Some(settings.get(&all::MEMORY_BUDGET_BYTES)).filter(|bytes| *bytes > 0),
            warning_apply: settings.get(&all::WARNING_APPLY_DURATION).wait(),
            warning_unary_request: settings
                .duration_or(&all::WARNING_UNARY_REQUEST_DURATION, Duration::from_millis(300)),
            watch_progress_interval: progress.max(MIN_PROGRESS_INTERVAL),
        }
    }
}
