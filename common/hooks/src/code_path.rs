//! The code paths behind the limits, and the report of those that were taken.

use crate::IS_ENABLED;
use std::{
    fs::File,
    path::{Path, PathBuf},
    sync::Once,
};

macro_rules! code_paths {
    ($($(#[$doc:meta])* $name:ident,)*) => {
        /// Code that runs only beyond a [`Limit`](crate::Limit). `server/tests/failures/code_paths.rs` fails
        /// unless it reaches each.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        #[non_exhaustive]
        pub enum CodePath {
            $($(#[$doc])* $name,)*
        }

        impl CodePath {
            /// All paths.
            pub const ALL: &[CodePath] = &[$(CodePath::$name,)*];
        }
    };
}

code_paths! {
    /// The index cache was written anew.
    CacheWritten,
    /// A segment was appended to it.
    CacheAppended,
    /// A segment had several blocks.
    CacheBlockFull,
    /// Startup used the cache.
    CacheLoaded,
    /// The database was compared with the cache.
    CacheChecked,
    /// Startup built the key index from several groups.
    LoadInGroups,
    /// A compaction had several groups.
    CompactionInGroups,
    /// A compaction committed before its end.
    CompactionBatchCommitted,
    /// A compaction of a large store computed no hash.
    CompactionHashSkipped,
    /// A hash took several scans.
    HashInScans,
    /// A watcher's history took several scans.
    EventsInScans,
    /// A read ran on a background thread.
    LongRead,
    /// A response was read as the client took it.
    ResponseInParts,
    /// The rest of a response went to a spool file.
    ResponseSpooled,
    /// A write transaction's result was too large to read while applying it.
    ResultDeferred,
    /// Committed entries did not fit into one batch.
    SeveralBatches,
    /// The apply loop waited for a commit.
    ApplyThrottled,
    /// The log's size made a raft snapshot due.
    SnapshotByBytes,
    /// An entry was read back from the WAL.
    LogReadBack,
    /// The WAL began a new segment.
    WalCut,
    /// Zeros were written ahead of the WAL's end.
    WalZeroedAhead,
    /// A snapshot was synced while it was being received.
    ReceiveSyncedEarly,
    /// A copy into another engine took several commits.
    ImportInBatches,
    /// Commits during a defragmentation went to a spool file.
    DefragSpooled,
    /// They were replayed in several rounds.
    DefragInRounds,
    /// Bolt replayed them in several commits.
    DefragReplayCommitted,
    /// A replaced or removed file was truncated gradually.
    UnlinkedTruncated,
    /// Bolt compared its free pages with its trees.
    PagesAudited,
    /// A batch of the log on a database was full.
    DatastoreBatchFull,
    /// Delivery waited for the apply loop.
    DatastoreBacklogFull,
    /// A follower got a position instead of entries.
    DatastoreWindowFull,
    /// A deletion of records took several calls.
    DatastoreInPieces,
    /// A list of records filled its page.
    DatastoreInPages,
}

static REPORTED: [Once; CodePath::ALL.len()] = [const { Once::new() }; CodePath::ALL.len()];

impl CodePath {
    /// Reports that this path is being taken.
    #[inline]
    pub fn taken(self) {
        if IS_ENABLED {
            REPORTED[self as usize].call_once(|| {
                // If this fails, the test finds the path missing.
                let _ = std::env::var_os("OXETCD_PATHS").map(|dir| File::create(self.file_in(dir.as_ref())));
            });
        }
    }

    /// Reports this path if `condition` holds, and returns `condition`.
    #[inline]
    pub fn taken_if(self, condition: bool) -> bool {
        if condition {
            self.taken();
        }
        condition
    }

    /// Whether a process whose `OXETCD_PATHS` is `dir` has taken this path.
    pub fn is_reported_in(self, dir: &Path) -> bool {
        self.file_in(dir).exists()
    }

    fn file_in(self, dir: &Path) -> PathBuf {
        dir.join(format!("{self:?}"))
    }
}
