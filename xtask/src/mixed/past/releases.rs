//! The programs that a history can use.

use std::{
    collections::BTreeMap,
    path::{Path, PathBuf},
};

/// A release of etcd, or ours.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Release {
    V34,
    /// 3.5.1, which lets the database's member tables go stale.
    Early35,
    Late35,
    V36,
    V37,
    Ours,
}

impl Release {
    /// The cluster version that its members agree on.
    pub(super) fn cluster_version(self) -> &'static str {
        match self {
            Release::V34 => "3.4",
            Release::Early35 | Release::Late35 => "3.5",
            Release::V36 => "3.6",
            Release::V37 | Release::Ours => "3.7",
        }
    }

    pub(super) fn has_v2(self) -> bool {
        self < Release::V36
    }

    /// The releases that a cluster can be upgraded to.
    pub(super) fn successors(self) -> &'static [Release] {
        match self {
            Release::V34 => &[Release::Early35, Release::Late35],
            Release::Early35 => &[Release::Late35, Release::V36],
            Release::Late35 => &[Release::V36],
            Release::V36 => &[Release::V37],
            Release::V37 | Release::Ours => &[],
        }
    }

    /// The release that a cluster can be downgraded to.
    pub(super) fn predecessor(self) -> Option<Release> {
        match self {
            Release::V36 => Some(Release::Late35),
            Release::V37 => Some(Release::V36),
            _ => None,
        }
    }
}

/// The server programs that are at hand. Each one's tools are beside it.
pub(crate) struct Releases(BTreeMap<Release, PathBuf>);

impl Releases {
    /// From the directories of 3.5.1 and 3.7, which every history needs, and our server.
    pub(crate) fn new(early_3_5: &Path, current: &Path, ours: PathBuf) -> Self {
        let official = [(Release::Early35, early_3_5.join("etcd")), (Release::V37, current.join("etcd"))];
        Releases(official.into_iter().chain([(Release::Ours, ours)]).collect())
    }

    /// Adds those of 3.4, a late 3.5 and 3.6 that have a directory.
    pub(crate) fn with(mut self, directories: [Option<PathBuf>; 3]) -> Self {
        let releases = [Release::V34, Release::Late35, Release::V36].into_iter().zip(directories);
        self.0.extend(releases.filter_map(|(release, directory)| Some((release, directory?.join("etcd")))));
        self
    }

    pub(super) fn has(&self, release: Release) -> bool {
        self.0.contains_key(&release)
    }

    pub(super) fn server(&self, release: Release) -> &Path {
        &self.0[&release]
    }

    pub(super) fn tool(&self, release: Release, name: &str) -> PathBuf {
        self.server(release).with_file_name(name)
    }
}
