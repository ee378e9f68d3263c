#![doc = include_str!("../README.md")]
#![warn(missing_debug_implementations)]

mod cleaner;
mod durable;
mod engine;
mod error;
mod files;
mod journal;
mod space;
mod store;
mod undo;
mod values;

pub use engine::Sled;

/// How to open the engine.
#[derive(Clone, Debug)]
pub struct Options {
    /// Size of the page cache.
    pub cache_bytes: u64,
    /// Size of the files at which writes fail with [`Error::Full`](oxetcd_storage::Error::Full). Deletions
    /// may exceed it slightly. `None` for no limit.
    pub max_bytes: Option<u64>,
}

impl Default for Options {
    fn default() -> Self {
        Options { cache_bytes: 64 << 20, max_bytes: None }
    }
}
