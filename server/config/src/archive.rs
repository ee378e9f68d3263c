//! Continuous backups: the `--archive-*` flags.

use std::{path::PathBuf, time::Duration};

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
