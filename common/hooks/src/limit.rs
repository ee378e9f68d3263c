//! The limits, and their small values.

use crate::IS_ENABLED;
use std::{num::NonZeroU64, sync::LazyLock};

macro_rules! limits {
    ($($(#[$doc:meta])* $name:ident = $small:expr,)*) => {
        /// A threshold that tests can lower. Its name in `OXETCD_LIMITS` is in snake case, such as
        /// `batch_bytes`.
        #[derive(Clone, Copy, Debug)]
        #[non_exhaustive]
        pub enum Limit {
            $($(#[$doc])* $name,)*
        }

        pub(crate) const SMALL: &[(&str, u64)] = &[$((stringify!($name), $small),)*];
    };
}

limits! {
    /// A larger store has an index cache, and puts off costly checks.
    SmallStoreBytes = 4 << 10,
    /// The index cache is updated when it lags by this much.
    UncachedBytes = 4 << 10,
    /// The same in revisions.
    UncachedRevisions = 16,
    /// The time between two checks of that lag.
    CacheTickMs = 50,
    /// A block of the index cache.
    CacheBlockBytes = 128,
    /// The records that startup sorts and merges into the key index at once.
    LoadGroupRecords = 8,
    /// The deletions that a compaction collects at once.
    CompactionGroupRecords = 8,
    /// The records that a compaction removes under one lock.
    CompactionSliceRecords = 2,
    /// A compaction's batch with this many deletions is committed at once.
    CompactionCommitRecords = 1,
    /// The records that a hash reads per scan of the engine.
    HashRecords = 4,
    /// The same for a watcher that catches up.
    EventScanRecords = 4,
    /// A watcher whose lookup in the key index takes more work scans the engine instead.
    EventLookupWork = 16,
    /// A read with more work moves to a background thread.
    ShortReadRecords = 4,
    /// A response of several such parts is read as the client takes it, or spooled.
    ResponsePartBytes = 1 << 10,
    /// A write transaction's larger results are read after it is applied.
    DeferredBytes = 64,
    /// The entries that the apply loop applies as one step.
    BatchEntries = 2,
    /// The same in bytes.
    BatchBytes = 1 << 10,
    /// The applied entries after which the log is told. A log on a database delivers only as many ahead.
    NotifyEntries = 8,
    /// The apply loop waits for a commit when the write buffer is larger.
    WriteBufferBytes = 8 << 10,
    /// The log between two raft snapshots.
    SnapshotIntervalBytes = 32 << 10,
    /// The log in memory. Older entries are read back from the WAL.
    LogMemoryBytes = 1 << 10,
    /// A file of the WAL.
    WalSegmentBytes = 32 << 10,
    /// The step in which zeros are written ahead of the WAL's end.
    WalZeroedBytes = 8 << 10,
    /// The entries that are read back from the WAL together.
    WalRunBytes = 512,
    /// The write buffer for a received snapshot.
    ReceiveWriteBytes = 4 << 10,
    /// The bytes of a received snapshot between two syncs.
    ReceiveSyncBytes = 16 << 10,
    /// The records per commit when a database is copied into another engine.
    ImportBatchRecords = 32,
    /// The commits during a defragmentation that stay in memory. More go to a spool file.
    DefragBacklogBytes = 512,
    /// Those that are left for its final round, which blocks commits.
    DefragFinalBytes = 128,
    /// Those that bolt replays per commit.
    DefragReplayBytes = 512,
    /// A larger file is truncated gradually after it was replaced or removed.
    UnlinkedBytes = 16 << 10,
    /// One step of that truncation.
    UnlinkedStepBytes = 64 << 10,
    /// A batch of the log on a database.
    DatastoreBatchBytes = 256,
    /// A follower that has not acknowledged this much reads the entries from the database.
    DatastoreWindowBytes = 2 << 10,
    /// The records that one call to the database inserts or deletes.
    DatastorePieceRecords = 16,
    /// The records that one call lists or fetches.
    DatastorePageRecords = 16,
}

/// The names of the timers, in the order of their enum.
const TIMERS: &[&str] = &["PeerHealthyMs", "AutopilotRoundMs", "AutopilotStableMs"];

/// The values of this process, for each [`Limit`] and then each timer. A mistake ends the process, or a test
/// would pass without its limits.
pub(crate) static CAPS: LazyLock<Vec<Option<u64>>> = LazyLock::new(|| {
    let text = std::env::var_os("OXETCD_LIMITS").unwrap_or_default();
    parse_settings(&text.to_string_lossy(), SMALL, TIMERS).unwrap_or_else(|BadItem(item)| {
        eprintln!("OXETCD_LIMITS: {item:?} is not `small`, a seed, or a limit's name with `=default` or a positive number");
        std::process::exit(2)
    })
});

impl Limit {
    /// Returns `default`, or the lower value that a test has set, which is at least 1.
    #[inline]
    pub fn cap<T: Copy + Ord + TryFrom<u64>>(self, default: T) -> T {
        if !IS_ENABLED {
            return default;
        }
        match CAPS[self as usize].map(T::try_from) {
            Some(Ok(cap)) => cap.min(default),
            _ => default,
        }
    }
}

// The syntax of `OXETCD_LIMITS`.

/// An item that is not understood.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct BadItem<'a>(pub(crate) &'a str);

/// Returns a value for each of `limits`, which are names in camel case with their small values, and then for
/// each of `timers`. `None` stands for the default.
fn parse_settings<'a>(
    text: &'a str,
    limits: &[(&str, u64)],
    timers: &[&str],
) -> Result<Vec<Option<u64>>, BadItem<'a>> {
    let mut caps = vec![None; limits.len() + timers.len()];
    for item in text.split(',').filter(|item| !item.is_empty()) {
        if let Some((name, value)) = item.split_once('=') {
            let name = name.replace('_', "");
            let at = limits
                .iter()
                .map(|(known, _)| known)
                .chain(timers)
                .position(|known| known.eq_ignore_ascii_case(&name))
                .ok_or(BadItem(item))?;
            caps[at] = match value {
                "default" => None,
                _ => Some(value.parse::<NonZeroU64>().map_err(|_| BadItem(item))?.get()),
            };
        } else if item == "small" {
            for (cap, (_, small)) in caps.iter_mut().zip(limits) {
                *cap = Some(*small);
            }
        } else {
            let seed = item.parse().map_err(|_| BadItem(item))?;
            for (cap, (name, small)) in caps.iter_mut().zip(limits) {
                *cap = draw(seed, name, *small);
            }
        }
    }
    Ok(caps)
}

/// Draws up to 16 times the small value, or once in eight times the default. A new limit does not change the
/// draws of the others.
fn draw(seed: u64, name: &str, small: u64) -> Option<u64> {
    let mix = |hash: u64, byte| (hash.rotate_left(29) ^ u64::from(byte)).wrapping_mul(0x9e37_79b9_7f4a_7c15);
    let choice = name.bytes().fold(seed, mix) >> 61;
    [1, 1, 1, 2, 3, 5, 16].get(choice as usize).map(|factor| small * factor)
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeSet;

    const LIMITS: &[(&str, u64)] = &[("BatchBytes", 10), ("BatchEntries", 2)];

    #[test]
    fn later_items_override_earlier_ones() {
        assert_eq!(parse_settings("", LIMITS, &[]), Ok(vec![None, None]));
        assert_eq!(parse_settings("batch_bytes=7", LIMITS, &[]), Ok(vec![Some(7), None]));
        assert_eq!(parse_settings("small,batch_bytes=default", LIMITS, &[]), Ok(vec![None, Some(2)]));
    }

    #[test]
    fn timers_are_set_only_by_name() {
        for (text, expected) in
            [("small", None), ("7", None), ("wait_ms=5", Some(5)), ("wait_ms=5,small,7", Some(5))]
        {
            assert_eq!(parse_settings(text, LIMITS, &["WaitMs"]).map(|caps| caps[2]), Ok(expected), "{text}");
        }
    }

    #[test]
    fn mistakes_are_refused() {
        for item in ["tiny", "-1", "turn=1", "batch_bytes=0", "batch_bytes="] {
            assert_eq!(parse_settings(item, LIMITS, &[]), Err(BadItem(item)));
        }
    }

    #[test]
    fn seeds_draw_every_combination() {
        let drawn: BTreeSet<_> =
            (0..1000).map(|seed| parse_settings(&seed.to_string(), LIMITS, &[]).ok()).collect();
        assert_eq!(drawn.len(), 6 * 6);
    }
}
