//! Samples of the v2 tree, by which `etcdctl doctor` finds members whose trees differ.
//!
//! A sample describes the tree just after one log entry, so two members' samples of the same entry must be
//! equal. Doctor reads the members at slightly different times. In a quiet cluster their latest samples are
//! of the same entry all the same. For a busy cluster, each member also keeps a sample that changes rarely.

use oxetcd_v2::Tree;

/// The log is divided into periods of this many entries.
const PERIOD_ENTRIES: u64 = 1024;

/// The state of the v2 tree after one log entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct V2Sample {
    /// The entry's log index.
    pub log_index: u64,
    /// The tree's index.
    pub index: u64,
    /// The tree's [hash](Tree::hash).
    pub hash: u32,
}

/// The samples that a member keeps. They are not stored.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct V2Samples {
    /// The sample of the last entry that concerned the tree.
    pub latest: V2Sample,
    /// The first sample in the period of the latest one.
    pub periodic: V2Sample,
}

impl V2Samples {
    /// The samples after the entry at `log_index` has been applied to `tree`. There are none for a tree that no
    /// client has written to, whose index may differ between members until the first write.
    pub(crate) fn after(earlier: Option<Self>, log_index: u64, tree: &Tree) -> Option<Self> {
        if !tree.is_in_use() {
            return None;
        }
        let latest = V2Sample { log_index, index: tree.index(), hash: tree.hash() };
        let periodic = earlier
            .map(|earlier| earlier.periodic)
            .filter(|periodic| periodic.log_index / PERIOD_ENTRIES == log_index / PERIOD_ENTRIES)
            .unwrap_or(latest);
        Some(V2Samples { latest, periodic })
    }
}
