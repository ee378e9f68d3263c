//! The minimum and maximum of each field over a leaf's live keys. They let a comparison skip the whole leaf.

use super::history::KeyVersion;

/// The bounds of each field that the index holds.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Summary {
    pub(crate) min: KeyVersion,
    pub(crate) max: KeyVersion,
}

impl Summary {
    /// Summarizes `versions`; `None` if there are none.
    pub(crate) fn of(versions: impl Iterator<Item = KeyVersion>) -> Option<Self> {
        versions.map(|one| Summary { min: one, max: one }).reduce(Summary::merge)
    }

    fn merge(self, other: Self) -> Self {
        macro_rules! bound {
            ($which:ident) => {
                KeyVersion {
                    revision: self.$which.revision.$which(other.$which.revision),
                    created: self.$which.created.$which(other.$which.created),
                    version: self.$which.version.$which(other.$which.version),
                    leased: self.$which.leased.$which(other.$which.leased),
                    len: self.$which.len.$which(other.$which.len),
                }
            };
        }
        Summary { min: bound!(min), max: bound!(max) }
    }
}
