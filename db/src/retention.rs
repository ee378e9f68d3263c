//! How much history a database keeps.

use std::time::Duration;

/// History may exceed its limit by `1 / PARTS` before it is compacted, because each compaction has a fixed
/// cost.
pub(crate) const PARTS: u64 = 10;

/// How much history a database keeps at least. The rest is compacted at the open and then in steps of a tenth
/// of the limit. The current value of a key always stays.
///
/// Writers cannot outrun it, because they do a share of the compaction. With `Revisions(n)` and a steady
/// load, the engine holds at most the live keys, the records of 1.2 × `n` revisions and of four commits, and
/// 2,000 more. Only a read that is in progress delays the removal.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub enum Retention {
    /// Everything, until [`Db::compact`](crate::Db::compact) removes it.
    #[default]
    All,
    /// So many revisions before the current one.
    Revisions(u64),
    /// Every revision that was current within this time. Ages go by the system's clock, and continue across
    /// runs; older history counts from the first open with this option. The age is checked at most every
    /// 100 ms.
    Age(Duration),
}

impl Retention {
    /// The revision to compact at, if the history has more revisions than the limit and its margin.
    pub(crate) fn due_by_count(self, current: i64, compacted: i64) -> Option<i64> {
        let Retention::Revisions(count) = self else { return None };
        let oldest_kept = current.saturating_sub_unsigned(count);
        (oldest_kept > compacted.max(1).saturating_add_unsigned(count / PARTS)).then_some(oldest_kept)
    }
}
