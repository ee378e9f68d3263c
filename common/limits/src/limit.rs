//! The limits, and their small values.

use crate::{IS_ENABLED, settings};
use std::sync::LazyLock;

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
    settings::parse(&text.to_string_lossy(), SMALL, TIMERS).unwrap_or_else(|settings::BadItem(item)| {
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
