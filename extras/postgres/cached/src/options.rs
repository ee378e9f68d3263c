//! The settings of an engine.

use crate::Error;
use std::time::Duration;

/// The settings of a [`CachedEngine`](crate::CachedEngine).
#[non_exhaustive]
pub struct Options {
    /// Identifies the member across restarts. An earlier process with the same number fails with
    /// [`Error::Replaced`].
    pub reader: u64,
    /// The memory for records that the database has too. Default: 256 MiB.
    pub cache_bytes: usize,
    /// Commits wait while more than this is unflushed. Default: 64 MiB.
    pub backlog_bytes: usize,
    /// As the leader, this member expires readers that are silent for so long. Default: one minute.
    pub reader_timeout: Duration,
    /// The longest time between two heartbeats, and between two flushes. Default: half a second.
    pub interval: Duration,
    /// Whether the member has `--force-new-cluster`, which its registration tells the others. Default:
    /// `false`.
    pub is_forced: bool,
    /// Called once, on any thread, when the member must stop. It must not block.
    pub on_fatal: Box<dyn Fn(Error) + Send + Sync>,
}

impl Options {
    /// The defaults. Fatal errors are logged.
    pub fn new(reader: u64) -> Self {
        Options {
            reader,
            cache_bytes: 256 << 20,
            backlog_bytes: 64 << 20,
            reader_timeout: Duration::from_secs(60),
            interval: Duration::from_millis(500),
            is_forced: false,
            on_fatal: Box::new(|error| tracing::error!(%error, "the storage engine has failed")),
        }
    }

    /// The backlog up to which the flush does not count as behind.
    pub(crate) fn usual_backlog_bytes(&self) -> usize {
        self.backlog_bytes / 4
    }

    pub(crate) fn heartbeat_interval(&self) -> Duration {
        self.interval.min(self.reader_timeout / 8).max(Duration::from_millis(1))
    }

    /// The pause after a failed call.
    pub(crate) fn retry_interval(&self) -> Duration {
        self.heartbeat_interval().min(Duration::from_millis(100))
    }
}
