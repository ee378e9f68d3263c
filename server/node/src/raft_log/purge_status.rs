//! Tracks whether the removal of old files is failing. A failure costs only disk space, so the member keeps
//! running and tries again.

use std::{
    fmt::Display,
    sync::atomic::{AtomicBool, Ordering},
};

/// Logs when the purge of one kind of files begins to fail, and when it works again.
pub(crate) struct PurgeStatus {
    kind: &'static str,
    is_failing: AtomicBool,
}

impl PurgeStatus {
    pub(crate) fn new(kind: &'static str) -> Self {
        PurgeStatus { kind, is_failing: AtomicBool::new(false) }
    }

    /// Whether the last purge has failed.
    pub(super) fn is_failing(&self) -> bool {
        self.is_failing.load(Ordering::Relaxed)
    }

    /// Records the outcome of a purge.
    pub(super) fn record<T>(&self, outcome: Result<T, impl Display>) -> Option<T> {
        let kind = self.kind;
        let was_failing = self.is_failing.swap(outcome.is_err(), Ordering::Relaxed);
        match &outcome {
            Err(error) if !was_failing => {
                tracing::warn!(kind, %error, "failed to purge old files; will keep trying")
            }
            Ok(_) if was_failing => tracing::info!(kind, "purging old files works again"),
            _ => {}
        }
        outcome.ok()
    }
}
