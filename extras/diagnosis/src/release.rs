//! Version numbers of etcd.

use oxetcd_gotext::version;
use std::fmt;

/// Major, minor and patch number. A cluster version has the patch number 0.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Release(pub(super) u64, pub(super) u64, pub(super) u64);

impl Release {
    /// The oldest minor version that can share a cluster with oxetcd.
    pub(super) const OLDEST: Release = Release(3, 5, 0);
    /// The newest cluster version whose data oxetcd reads.
    pub(super) const NEWEST: Release = Release(3, 7, 0);

    /// Parses `3.5`, `3.5.1` or `3.6.0-rc.1`.
    pub(super) fn parse(text: &str) -> Option<Release> {
        let (major, minor) = version::major_minor(text)?;
        Some(Release(major, minor, version::patch(text).unwrap_or(0)))
    }

    /// Its minor version.
    pub(super) fn minor(self) -> Release {
        Release(self.0, self.1, 0)
    }
}

impl fmt::Display for Release {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Release(major, minor, 0) => write!(f, "{major}.{minor}"),
            Release(major, minor, patch) => write!(f, "{major}.{minor}.{patch}"),
        }
    }
}
