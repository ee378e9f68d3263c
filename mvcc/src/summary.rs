//! Aggregates over the live keys of a leaf, by which a walk can pass over it.

use crate::history::KeyVersion;

/// The bounds of each field that the index holds, and the size of the records.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Summary {
    pub(crate) min: KeyVersion,
    pub(crate) max: KeyVersion,
    pub(crate) keys: usize,
    pub(crate) record_bytes: usize,
}

impl Summary {
    /// `None` if there is no version.
    pub(crate) fn of(versions: impl Iterator<Item = KeyVersion>) -> Option<Self> {
        versions
            .map(|one| Summary { min: one, max: one, keys: 1, record_bytes: one.len as usize })
            .reduce(Summary::merge)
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
        let (keys, record_bytes) = (self.keys + other.keys, self.record_bytes + other.record_bytes);
        Summary { min: bound!(min), max: bound!(max), keys, record_bytes }
    }
}
