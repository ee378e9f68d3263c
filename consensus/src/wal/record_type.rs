//! Tells a hard state from an entry without data after a bit of the record's type has flipped.
//!
//! In etcd's format, no checksum covers a record's type. The types of these two records differ in one bit,
//! and each record decodes as the other:
//!
//! | Field number | Hard state | Entry |
//! |---|---|---|
//! | 1 | term | type |
//! | 2 | vote | term |
//! | 3 | commit index | index |
//!
//! Either mistake would lose data in silence, so replay refuses a record whose values make sense only as the
//! other type.

use crate::pb::raftpb::{Entry, HardState};

/// Whether `entry` is really the hard state that follows `previous`, in a log that ends at `last_index`.
/// Taken as an entry, it would replace the entry at the commit index, and discard all later ones.
///
/// Read as a hard state, the entry's type is a term, which is at least 1 and never goes back. Its index is a
/// commit index, which lies within the log. A real entry meets both conditions only if it is a membership
/// change without data that replaces another entry, on a member whose term is at most 2, the highest type.
pub(super) fn is_misread_hard_state(entry: &Entry, previous: &HardState, last_index: u64) -> bool {
    let term = u64::try_from(entry.r#type.unwrap_or(0)).unwrap_or(u64::MAX);
    entry.data.is_none() && term >= previous.term().max(1) && entry.index() <= last_index
}

/// Whether `state` is really an ordinary entry without data, such as a new leader's first one. Taken as a
/// hard state, it would lose that entry and the member's vote.
///
/// Such an entry has the type 0, a term and an index. Nothing is committed in term 0, so no real hard state
/// has these values.
pub(super) fn is_misread_entry(state: &HardState) -> bool {
    state.term() == 0 && state.vote() != 0 && state.commit() != 0
}
