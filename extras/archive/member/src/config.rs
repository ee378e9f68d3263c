//! The settings of the archive.

use oxetcd_archive::Store;
use oxetcd_config::{Backups, ConfigError, Setting, Settings, flags};
use oxetcd_gotext::duration::GoDuration;
use std::{path::PathBuf, time::Duration};

flags! {
    pub FLAGS:
    /// Where to upload continuous backups: s3://BUCKET/PREFIX, gs://, az:// or file:///DIRECTORY. Not a flag
    /// of etcd.
    ARCHIVE_URL: Text = "archive-url", "";
    /// Maximum time that a change waits for its upload. Not a flag of etcd.
    ARCHIVE_INTERVAL: Duration = "archive-interval", "5s";
    /// How far back point-in-time restores must reach; older backups are deleted. 0 keeps all backups. Not a
    /// flag of etcd.
    ARCHIVE_RETENTION: Duration = "archive-retention", "0s";
    /// Maximum time between base snapshots while the data changes. Not a flag of etcd.
    ARCHIVE_BASE_INTERVAL: Duration = "archive-base-interval", "24h0m0s";
    /// Comma-separated age public keys to encrypt backups to. Not a flag of etcd.
    ARCHIVE_RECIPIENTS: Set = "archive-recipients", "", listed();
    /// File of age public keys, one per line. Not a flag of etcd.
    ARCHIVE_RECIPIENTS_FILE: Text = "archive-recipients-file", "";
}

/// An archive that does not answer within this time shows nothing. It must not keep a new cluster from starting.
pub(crate) const LIST_TIMEOUT: Duration = Duration::from_secs(5);
/// What a member without data says when it finds backups.
pub(crate) const HOLDS_DATA: &str = "the archive holds a cluster's data. If other members still run, check the way to them. \
                          Otherwise restore it with `etcdutl archive restore`, as in docs/recovery.md";

/// Settings of the archive.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct ArchiveConfig {
    /// The directory or object store.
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

/// Why the archive's flags are invalid. Each variant names one.
#[derive(Debug, thiserror::Error)]
enum Invalid {
    #[error("--{0} is set, but nothing is archived without --archive-url")]
    WithoutUrl(&'static str),
    #[error("--{0} must be at least 1ms; write it with a unit, as in 5s or 168h")]
    Duration(&'static str),
}

impl From<Invalid> for ConfigError {
    fn from(error: Invalid) -> Self {
        ConfigError::Extra(error.into())
    }
}

impl ArchiveConfig {
    /// Reads the [`FLAGS`]; `None` without `--archive-url`.
    ///
    /// # Errors
    /// When a duration is too short, or the other flags are set without the URL.
    pub fn of(settings: &Settings) -> Result<Option<Self>, ConfigError> {
        let url = settings.get(&ARCHIVE_URL);
        if url.is_empty() {
            let stray = FLAGS.iter().find(|flag| settings.is_changed(flag));
            return stray.map_or(Ok(None), |flag| Err(Invalid::WithoutUrl(flag.name).into()));
        }
        // A number in a file counts nanoseconds, so `archive-retention: 168` would delete nearly everything.
        let duration = |setting: &Setting<GoDuration>, may_be_zero: bool| match settings.get(setting) {
            duration if duration.wait() >= Duration::from_millis(1) || may_be_zero && duration.0 == 0 => {
                Ok(duration.wait())
            }
            _ => Err(Invalid::Duration(setting.flag.name)),
        };
        Ok(Some(ArchiveConfig {
            url,
            interval: duration(&ARCHIVE_INTERVAL, false)?,
            base_interval: duration(&ARCHIVE_BASE_INTERVAL, false)?,
            retention: duration(&ARCHIVE_RETENTION, true)?,
            recipients: settings.get(&ARCHIVE_RECIPIENTS).into_iter().filter(|key| !key.is_empty()).collect(),
            recipients_file: settings.path(&ARCHIVE_RECIPIENTS_FILE),
        }))
    }
}

impl Backups for ArchiveConfig {
    /// Every cluster in the archive counts, whatever its id: a restore with a new token gives a cluster another id
    /// than its flags would.
    fn evidence(&self) -> Option<String> {
        let has_data = Store::open(&self.url).ok()?.has_data(LIST_TIMEOUT).ok()?;
        has_data.then(|| HOLDS_DATA.to_owned())
    }
}
