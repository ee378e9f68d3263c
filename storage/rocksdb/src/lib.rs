#![doc = include_str!("../README.md")]
#![warn(missing_debug_implementations)]

#[cfg(feature = "engine")]
mod checkpoint;
#[cfg(feature = "engine")]
mod engine;
#[cfg(feature = "engine")]
mod error;
#[cfg(feature = "engine")]
mod files;
#[cfg(feature = "engine")]
mod lookup;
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
    /// Size of the files at which writes fail with [`Error::Full`](oxetcd_storage::Error::Full). Deletions
    /// may exceed it slightly. `None` for no limit.
    pub max_bytes: Option<u64>,
    /// Whether the token of the index cache stays valid. The caller must then follow the cache's rules, and
    /// call `Resumable::finish_open` soon: until then, removed records keep
    /// their space.
    #[doc(hidden)]
    pub keeps_token: bool,
    /// How many files may stay open beyond the usual 64.
    pub extra_files: u16,
}

#[cfg(feature = "engine")]
impl Default for Options {
    fn default() -> Self {
        Options {
            cache_bytes: 32 << 20,
            write_buffer_bytes: 16 << 20,
            max_bytes: None,
            keeps_token: false,
            extra_files: 0,
        }
    }
}
