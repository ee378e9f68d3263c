//! Selects the storage engine by name. Cargo features decide which engines are compiled in.

use crate::DatadirError;
use oxetcd_storage::{Engine, Memory};
use std::{path::Path, sync::Arc};

/// Selects the engine of an existing data directory, or [`BOLT`] for a new one.
pub(crate) const AUTO: &str = "auto";
/// The engine that works on `member/snap/db` in place.
pub(crate) const BOLT: &str = "bolt";
/// The engine that keeps nothing on disk.
pub(crate) const MEMORY: &str = "memory";
/// The engines that have their own directory. Each is enabled by the cargo feature of the same name.
pub(crate) const IN_FOLDERS: [&str; 3] = ["lmdb", "sled", "rocksdb"];

/// Rejects an unknown engine name.
pub(crate) fn check_known(name: &str) -> Result<(), DatadirError> {
    let known = [[AUTO, BOLT, MEMORY], IN_FOLDERS].concat();
    if known.contains(&name) {
        Ok(())
    } else {
        Err(DatadirError::UnknownEngine { name: name.to_owned(), known })
    }
}

/// Checks that `name` is an engine that this program was built with.
///
/// # Errors
/// When the name is unknown or the engine was not compiled in.
pub fn validate_engine(name: &str) -> Result<(), DatadirError> {
    check_known(name)?;
    let compiled = match name {
        "lmdb" => cfg!(feature = "lmdb"),
        "sled" => cfg!(feature = "sled"),
        "rocksdb" => cfg!(feature = "rocksdb"),
        _ => true,
    };
    if compiled { Ok(()) } else { Err(DatadirError::EngineNotCompiled { name: name.to_owned() }) }
}

/// About the disk space that a record of `bytes` takes in a new directory of the engine `name`.
pub(crate) fn record_footprint(name: &str, bytes: u64) -> u64 {
    const PAGE_BYTES: u64 = 4096;
    // With its header.
    let bytes = bytes + 16;
    match name {
        // A page holds several whole records, or a piece of one.
        "lmdb" if bytes <= PAGE_BYTES / 2 => PAGE_BYTES / (PAGE_BYTES / bytes),
        "lmdb" => bytes.next_multiple_of(PAGE_BYTES),
        // The journal, and sled's log, in which splitting a node rewrites it.
        "sled" => bytes * 7 / 2,
        _ => bytes,
    }
}

/// About the free disk space that a member on the engine `name` needs beside `data_bytes` of its files. sled and RocksDB
/// cannot survive a failed write, so they refuse one early.
pub(crate) fn reserve_bytes(name: &str, data_bytes: u64) -> u64 {
    /// The next segment of the write-ahead log, which a start preallocates.
    const SEGMENT_BYTES: u64 = 64 << 20;
    match name {
        "sled" => SEGMENT_BYTES + (16 << 20),
        "rocksdb" => SEGMENT_BYTES + (52 << 20) + data_bytes.min(512 << 20),
        _ => 0,
    }
}

/// Options common to all engines.
#[derive(Clone, Copy, Debug)]
pub struct EngineOptions {
    /// Maximum size of the data in bytes; `None` for no limit.
    pub max_bytes: Option<u64>,
}

/// Opens the engine `name` at `path`; `None` when it was not compiled in. Its cache has the default size, up to `cache_limit_bytes`.
#[allow(unused_variables)]
pub(crate) fn open_compiled(
    name: &str,
    path: &Path,
    options: EngineOptions,
    cache_limit_bytes: usize,
) -> Option<oxetcd_storage::Result<Arc<dyn Engine>>> {
    match name {
        MEMORY => Some(Ok(Arc::new(Memory::new()))),
        BOLT => Some(
            oxetcd_storage_bolt::Bolt::open(path)
                .map(|engine| Arc::new(engine.with_cache_limit(cache_limit_bytes as u64)) as _),
        ),
        #[cfg(feature = "lmdb")]
        "lmdb" => {
            // Small, because commits mostly revisit the end of the file.
            let resident_bytes = 8 << 20;
            let max_bytes = options.max_bytes;
            let options = oxetcd_storage_lmdb::Options { max_bytes, resident_bytes, ..Default::default() };
            Some(oxetcd_storage_lmdb::Lmdb::open(path, options).map(|engine| Arc::new(engine) as _))
        }
        #[cfg(feature = "sled")]
        "sled" => {
            let mut options = oxetcd_storage_sled::Options::default();
            options.cache_bytes = options.cache_bytes.min(cache_limit_bytes as u64);
            Some(oxetcd_storage_sled::Sled::open(path, options).map(|engine| Arc::new(engine) as _))
        }
        #[cfg(feature = "rocksdb")]
        "rocksdb" => {
            let mut options = oxetcd_storage_rocksdb::Options::default();
            options.cache_bytes = options.cache_bytes.min(cache_limit_bytes);
            Some(oxetcd_storage_rocksdb::RocksDb::open(path, options).map(|engine| Arc::new(engine) as _))
        }
        _ => None,
    }
}
