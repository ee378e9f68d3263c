#![doc = include_str!("../README.md")]
#![warn(missing_debug_implementations)]

mod copy;
mod engine;
mod env;
mod error;
mod files;
mod format;
mod long_keys;
mod lookup;
mod open;
mod os;
mod page;
mod pages;
mod part;
mod raw;
mod reader;
mod resident;
mod rest;
mod scan;
mod space;

pub use engine::Lmdb;

/// How to open the engine.
#[derive(Clone, Debug)]
pub struct Options {
    /// Address space to reserve for the file's map. It costs neither memory nor disk. Less is reserved if
    /// less is available; a file that outgrows it is remapped.
    pub reserve_bytes: u64,
    /// Size of the data file at which writes fail with [`Error::Full`](oxetcd_storage::Error::Full). A batch
    /// that deletes, and writes at most 64 KiB, may exceed it by 1/64, within 1 to 64 MiB. `None` for no
    /// limit.
    pub max_bytes: Option<u64>,
    /// Resident size of the mapped file above which its pages are released from this process. They stay in
    /// the page cache. Linux only.
    pub resident_bytes: usize,
}

impl Default for Options {
    fn default() -> Self {
        // 1 TiB, or what a 32-bit process can spare.
        let reserve_bytes = if usize::BITS >= 64 { 1 << 40 } else { 1 << 29 };
        Options { reserve_bytes, max_bytes: None, resident_bytes: 24 << 20 }
    }
}

impl Options {
    /// Largest size of the map.
    fn map_limit_bytes(&self) -> u64 {
        self.max_bytes.map_or(u64::MAX >> 1, |max| max.saturating_add(space::spare_bytes(max)))
    }
}
