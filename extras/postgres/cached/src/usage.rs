//! The bytes of the records that this member has not compacted, which is what the quota limits.
//!
//! The database keeps compacted records for as long as any member's snapshot needs them. Those must not
//! count, just as a local engine's old pages do not, because nothing that a client can do would free them.
//! Tombstones are left out too: a compaction takes the lengths of what it removes from the key index, which
//! has none for them.

/// A count that depends only on this member's own commits and compactions.
#[derive(Default)]
pub(crate) struct Usage {
    bytes: u64,
    /// The unfinished compaction that startup runs again, if there is one.
    resumed: Option<i64>,
    /// The part of `bytes` that this compaction may still remove.
    doubtful_bytes: u64,
}

impl Usage {
    pub(crate) fn resuming(compaction: Option<i64>) -> Usage {
        Usage { resumed: compaction, ..Usage::default() }
    }

    /// Counts a record of the main revision `main`.
    pub(crate) fn add(&mut self, main: i64, len: usize) {
        self.bytes += len as u64;
        if self.resumed.is_some_and(|revision| main <= revision) {
            self.doubtful_bytes += len as u64;
        }
    }

    /// An empty count, to be [merged](Usage::merge) into this one.
    pub(crate) fn part(&self) -> Usage {
        Usage::resuming(self.resumed)
    }

    pub(crate) fn merge(&mut self, part: &Usage) {
        self.bytes += part.bytes;
        self.doubtful_bytes += part.doubtful_bytes;
    }

    pub(crate) fn remove(&mut self, bytes: u64) {
        self.bytes = self.bytes.saturating_sub(bytes);
        self.doubtful_bytes = self.doubtful_bytes.saturating_sub(bytes);
    }

    /// The bytes that count against the quota, given the last finished compaction. While a resumed compaction
    /// runs, the records that it may remove are left out: a start loads all that the database still holds,
    /// and counting that could raise the `NOSPACE` alarm for every member.
    pub(crate) fn bytes(&self, compacted: i64) -> u64 {
        let is_resuming = self.resumed.is_some_and(|revision| compacted < revision);
        self.bytes - if is_resuming { self.doubtful_bytes } else { 0 }
    }
}
