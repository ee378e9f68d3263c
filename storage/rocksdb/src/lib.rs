//! The RocksDB engine: a log-structured merge tree in C++, which compresses its data.
//!
//! # Building
//! Only with the feature `engine` (the server's feature `rocksdb` turns it on), which needs libclang (Debian:
//! `libclang-dev`). It links the RocksDB 11.8 in the directory `ROCKSDB_LIB_DIR`; without that variable it compiles
//! RocksDB, which needs C++20 and some 12 minutes on two cores. Without the feature this crate is empty.
//!
//! # What it does
//! * **All tables share one key space**, distinguished by the key's first byte: ten column families would need ten
//!   memtables.
//! * **Views** are RocksDB's iterators and snapshots.
//! * **Durability**: `Synced` commits sync the WAL, `Buffered` ones only write it. After a power cut RocksDB replays
//!   the WAL up to the first damaged record; if synced commits would be lost, the open fails instead.
//! * **Compression**: LZ4, in blocks of 16 KiB.
//! * **A full disk**: RocksDB stops writing when a background job runs out of space. So free space is checked before
//!   each batch, for the batch and for compactions, which delete their input only when done: the database's size again,
//!   up to 512 MiB.
//! * **Defragmentation** compacts everything. Deletions free no space until then, or until RocksDB compacts by itself.
//!   Records that a checkpoint still sees are kept.
//! * **The bytes in use** are the live records' share of the compressed files; see `size`.
//! * **A member's index cache** is valid until another program opens the database for writing; see `token`.

#[cfg(feature = "engine")]
mod checkpoint;
#[cfg(feature = "engine")]
mod engine;
#[cfg(feature = "engine")]
mod error;
#[cfg(feature = "engine")]
mod files;
#[cfg(feature = "engine")]
mod malloc;
#[cfg(feature = "engine")]
mod open;
#[cfg(feature = "engine")]
mod shared;
#[cfg(feature = "engine")]
mod size;
#[cfg(feature = "engine")]
mod space;
#[cfg(feature = "engine")]
mod token;

#[cfg(feature = "engine")]
pub use engine::RocksDb;
#[cfg(feature = "engine")]
pub use malloc::configure_malloc;

/// How to open the engine.
#[cfg(feature = "engine")]
#[derive(Clone, Debug)]
pub struct Options {
    /// Size of the block cache.
    pub cache_bytes: usize,
    /// Size of a memtable. Two can exist during a flush.
    pub write_buffer_bytes: usize,
    /// Size of the files at which writes fail with [`Error::Full`](oxetcd_storage::Error::Full). Deletions may exceed
    /// it slightly. `None` for no limit.
    pub max_bytes: Option<u64>,
}

#[cfg(feature = "engine")]
impl Default for Options {
    fn default() -> Self {
        Options { cache_bytes: 32 << 20, write_buffer_bytes: 16 << 20, max_bytes: None }
    }
}

/// What only a member sets.
#[cfg(feature = "engine")]
#[derive(Clone, Copy, Debug, Default)]
#[doc(hidden)]
pub struct MemberOptions {
    /// Whether the token of the index cache stays valid. The caller must then follow the cache's rules, and call
    /// [`finish_open`](oxetcd_storage::Resumable::finish_open) soon: until then, removed records keep their space.
    pub keeps_token: bool,
    /// How many files may stay open beyond the usual 64.
    pub extra_files: u16,
}
