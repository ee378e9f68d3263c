//! A member's identity and data location.

use crate::settings::Settings;
use std::path::{Path, PathBuf};

/// A member's name, directories and storage engine.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct MemberConfig {
    /// The member's name.
    pub name: String,
    /// The data directory.
    pub data_dir: PathBuf,
    /// The WAL directory, if it is outside the data directory.
    pub wal_dir: Option<PathBuf>,
    /// Name of the storage engine.
    pub backend: String,
    /// Whether to restart as a single-member cluster.
    pub force_new_cluster: bool,
}

impl MemberConfig {
    /// Whether the member has run before, so that it will not bootstrap.
    pub(super) fn has_wal(&self) -> bool {
        holds_wal(&self.wal_dir.clone().unwrap_or_else(|| self.data_dir.join("member").join("wal")))
    }

    pub(super) fn of(settings: &Settings) -> Self {
        let name = settings.text("name").to_owned();
        MemberConfig {
            data_dir: settings.path("data-dir").unwrap_or_else(|| PathBuf::from(format!("{name}.etcd"))),
            wal_dir: settings.path("wal-dir"),
            backend: settings.text("backend").to_owned(),
            force_new_cluster: settings.bool("force-new-cluster"),
            name,
        }
    }
}

/// Whether `dir` holds a segment of a WAL.
pub(super) fn holds_wal(dir: &Path) -> bool {
    let mut files = std::fs::read_dir(dir).into_iter().flatten().flatten();
    files.any(|file| file.path().extension().is_some_and(|extension| extension == "wal"))
}
