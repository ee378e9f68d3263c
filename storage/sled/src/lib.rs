//! The sled engine: a log-structured tree in pure Rust.
//!
//! sled offers atomic batches on one tree, but no snapshots, no defragmentation and no recovery from a full disk. This
//! crate adds what the `Engine` trait requires:
//!
//! * **All tables share one tree**, distinguished by the key's first byte: a batch over several trees would need a
//!   transaction, which is expensive in sled.
//! * **Views**: a scan or a checkpoint sees the tables as of its start. While any is open, each commit saves the values
//!   that it overwrites; see `undo`.
//! * **Durability**: sled's files do not survive a power cut. Every batch is also synced to a journal, from which they
//!   are rebuilt after a crash. That costs up to twice the data's size in disk space, and a slower start after a crash.
//!   After a clean close either of the two is rebuilt from the other if it is damaged.
//! * **A full disk**: sled's background threads stop permanently at the first failed write, so free space is checked
//!   before each batch.
//! * **Defragmentation** copies one view into a new database. Concurrent commits are replayed on the copy, and block
//!   only while the last few are.
//!
//! sled keeps what it read in memory, up to [`Options::cache_bytes`]. Large values and an index of all its pages do not
//! count, so it needs more memory than the other engines. While a batch is applied, readers wait (sled's own rule).

mod blobs;
mod copy;
mod durable;
mod engine;
mod error;
mod files;
mod journal;
mod space;
mod store;
mod undo;

pub use engine::Sled;

/// How to open the engine.
#[derive(Clone, Debug)]
pub struct Options {
    /// Size of the page cache.
    pub cache_bytes: u64,
    /// Size of the files at which writes fail with [`Error::Full`](oxetcd_storage::Error::Full). Deletions may exceed
    /// it slightly. `None` for no limit.
    pub max_bytes: Option<u64>,
}

impl Default for Options {
    fn default() -> Self {
        Options { cache_bytes: 64 << 20, max_bytes: None }
    }
}
