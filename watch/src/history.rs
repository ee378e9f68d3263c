//! The hub's interface to the store: past events.

use bytes::Bytes;
use oxetcd_api::{Event, KeyRange};

/// How much of the history one read may return. Both limits are checked between revisions only: a revision is
/// never split, so a read may exceed them by one revision.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ReadLimit {
    /// Revisions that hold at least one event of the range.
    pub revisions: usize,
    /// Bytes of keys and encoded records.
    pub size_bytes: usize,
}

/// Why a part of the history cannot be read.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum HistoryError {
    /// The first revision asked for is older than this compacted revision, or became so during the read.
    #[error("history is compacted up to revision {0}")]
    Compacted(i64),
    /// The store cannot be read now. The watchers keep waiting and lose nothing.
    #[error("history cannot be read: {0}")]
    Unavailable(String),
    /// That part of the history is lost for good. The hub cancels the watchers that need it.
    #[error("history cannot be read: events were lost: {0}")]
    Lost(String),
}

/// The store's committed history: [`MemoryHistory`](crate::MemoryHistory), or your own.
///
/// The two revision getters are called with the hub's lock held: they must be quick (an atomic load) and must
/// not call the hub. The other methods are called without it and may read from disk.
pub trait History: Send + Sync {
    /// The latest applied revision. It may be ahead of the last one published to the hub, never behind.
    fn current_revision(&self) -> i64;

    /// The revision of the latest compaction: events from this very revision on can be read, older ones
    /// cannot. 0 or less before the first compaction.
    fn compacted_revision(&self) -> i64;

    /// Passes the events of `range` with `from_rev <= revision <= to_rev` to `visit`, in revision order, and
    /// returns the first revision not read: `to_rev + 1` when all were. It reads at least one revision, may
    /// stop between any two, and must stop once `limit` is reached. It may include events outside `range`;
    /// the hub drops them.
    ///
    /// # Errors
    /// [`HistoryError::Compacted`] when `from_rev` is below the compacted revision *after* the read; the
    /// visited events are then discarded. [`HistoryError::Unavailable`] when reading fails.
    fn events(
        &self,
        range: &KeyRange,
        from_rev: i64,
        to_rev: i64,
        limit: ReadLimit,
        visit: &mut dyn FnMut(Event),
    ) -> Result<i64, HistoryError>;

    /// As [`History::events`], if the store can find the events of `range` without scanning those of other
    /// keys. Otherwise it returns `None` and visits nothing, and the hub shares one scan among all such
    /// watchers.
    fn indexed_events(
        &self,
        _range: &KeyRange,
        _from_rev: i64,
        _to_rev: i64,
        _limit: ReadLimit,
        _visit: &mut dyn FnMut(Event),
    ) -> Option<Result<i64, HistoryError>> {
        None
    }

    /// The encoded `KeyValue` that `key` had just before revision `mod_rev`. `None` when it had none or when
    /// it is compacted.
    fn previous(&self, key: &[u8], mod_rev: i64) -> Option<Bytes>;

    /// As [`History::previous`]. The crate calls only this one: implement it if reading can fail, so that a
    /// failure does not pass for an absent value.
    ///
    /// # Errors
    /// [`HistoryError::Unavailable`] when reading fails.
    fn try_previous(&self, key: &[u8], mod_rev: i64) -> Result<Option<Bytes>, HistoryError> {
        Ok(self.previous(key, mod_rev))
    }
}
