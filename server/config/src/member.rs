//! A member's identity and data location.

use crate::{settings::Settings, table::all};
use oxetcd_fs::DataDir;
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
    /// The paths in the data directory.
    #[doc(hidden)]
    pub fn dir(&self) -> DataDir<'_> {
        DataDir::at(&self.data_dir)
    }

    /// The directory of the write-ahead log, wherever it is.
    #[doc(hidden)]
    pub fn wal_path(&self) -> PathBuf {
        self.dir().wal(self.wal_dir.as_deref())
    }

    /// Whether the member has run before, so that it will not bootstrap.
    pub(super) fn has_wal(&self) -> bool {
        holds_wal(&self.wal_path())
    }

    pub(super) fn of(settings: &Settings) -> Self {
        let name = settings.get(&all::NAME);
        MemberConfig {
            data_dir: settings.path(&all::DATA_DIR).unwrap_or_else(|| PathBuf::from(format!("{name}.etcd"))),
            wal_dir: settings.path(&all::WAL_DIR),
            backend: settings.get(&all::BACKEND),
            force_new_cluster: settings.get(&all::FORCE_NEW_CLUSTER),
            name,
        }
    }
}

/// Whether `dir` holds a segment of a WAL.
pub(super) fn holds_wal(dir: &Path) -> bool {
    let mut files = std::fs::read_dir(dir).into_iter().flatten().flatten();
    files.any(|file| file.path().extension().is_some_and(|extension| extension == "wal"))
}
