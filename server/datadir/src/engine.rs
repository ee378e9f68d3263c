//! The table of built-in storage engines. Cargo features decide which of them are compiled in.

use crate::DatadirError;
use oxetcd_fs::DataDir;
use oxetcd_storage::{Engine, Memory, Result};
use oxetcd_storage_bolt::Bolt;
use std::{path::Path, sync::Arc};

/// Selects the engine of an existing data directory, or [`BOLT`] for a new one.
pub(crate) const AUTO: &str = "auto";
/// The engine that works on `member/snap/db` in place.
pub(crate) const BOLT: &str = "bolt";
/// The file of [`BOLT`].
pub(crate) const DATABASE: &str = DataDir::DATABASE;
/// The engine that keeps nothing on disk.
pub(crate) const MEMORY: &str = "memory";

/// The size of the next segment of the write-ahead log, which a start preallocates.
const WAL_SEGMENT_BYTES: u64 = 64 << 20;

/// Options common to all engines.
#[derive(Clone, Copy, Debug)]
pub struct EngineOptions {
    /// Maximum size of the data in bytes; `None` for no limit.
    pub max_bytes: Option<u64>,
}

/// What a member, unlike an offline command, tells its engine.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Tuning {
    /// The most memory for the engine's cache; `usize::MAX` if there is no budget.
    pub(crate) cache_limit_bytes: usize,
    /// The file descriptors that it may use beyond its share of a member's fixed reserve.
    #[cfg_attr(not(feature = "rocksdb"), allow(dead_code))]
    pub(crate) extra_files: u16,
    /// Whether the engine keeps the token of the index cache, and leaves reading its records until later.
    pub(crate) is_resuming: bool,
}

impl Default for Tuning {
    fn default() -> Self {
        Tuning { cache_limit_bytes: usize::MAX, extra_files: 0, is_resuming: false }
    }
}

/// A row of [`ENGINES`].
struct BuiltIn {
    /// The value of `--backend`. An optional engine's cargo feature has the same name.
    name: &'static str,
    layout: Layout,
    /// Opens the engine; `None` if it is not compiled in.
    open: Option<Open>,
    /// Estimates the disk space of a record, from its length with its header.
    record_footprint: fn(bytes: u64) -> u64,
    /// Estimates the free disk space that a member needs, from the size of the engine's files.
    reserve_bytes: fn(data_bytes: u64) -> u64,
}

type Open = fn(path: &Path, options: EngineOptions, tuning: Tuning) -> Result<Arc<dyn Engine>>;

/// Where an engine keeps its data.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Layout {
    /// In etcd's file, `member/snap/db`.
    EtcdFile,
    /// In a directory of its own under `member/snap`.
    Directory,
    /// Only in memory.
    Volatile,
}

/// All built-in engines, in the order in which messages list them. An engine that is not compiled in keeps
/// its row, so that its name and its directory are still recognized.
const ENGINES: &[BuiltIn] = &[
    BuiltIn {
        name: BOLT,
        layout: Layout::EtcdFile,
        open: Some(open_bolt),
        record_footprint: |bytes| bytes,
        reserve_bytes: |_| 0,
    },
    BuiltIn {
        name: MEMORY,
        layout: Layout::Volatile,
        open: Some(open_memory),
        record_footprint: |bytes| bytes,
        reserve_bytes: |_| 0,
    },
    BuiltIn {
        name: "lmdb",
        layout: Layout::Directory,
        #[cfg(feature = "lmdb")]
        open: Some(open_lmdb),
        #[cfg(not(feature = "lmdb"))]
        open: None,
        record_footprint: lmdb_footprint,
        reserve_bytes: |_| 0,
    },
    BuiltIn {
        name: "sled",
        layout: Layout::Directory,
        #[cfg(feature = "sled")]
        open: Some(open_sled),
        #[cfg(not(feature = "sled"))]
        open: None,
        // A record is in the journal and in sled's log, where each split of its node writes it again.
        record_footprint: |bytes| bytes * 7 / 2,
        reserve_bytes: |_| WAL_SEGMENT_BYTES + (16 << 20),
    },
    BuiltIn {
        name: "rocksdb",
        layout: Layout::Directory,
        #[cfg(feature = "rocksdb")]
        open: Some(open_rocksdb),
        #[cfg(not(feature = "rocksdb"))]
        open: None,
        record_footprint: |bytes| bytes,
        reserve_bytes: |data_bytes| WAL_SEGMENT_BYTES + (52 << 20) + data_bytes.min(512 << 20),
    },
];

fn find(name: &str) -> Option<&'static BuiltIn> {
    ENGINES.iter().find(|engine| engine.name == name)
}

fn names_where(has_layout: impl Fn(Layout) -> bool) -> Vec<&'static str> {
    ENGINES.iter().filter(|engine| has_layout(engine.layout)).map(|engine| engine.name).collect()
}

/// The values of `--backend`: [`AUTO`], and the name of every engine.
pub(crate) fn known_names() -> Vec<&'static str> {
    std::iter::once(AUTO).chain(ENGINES.iter().map(|engine| engine.name)).collect()
}

/// The names of the engines that have their own directory.
pub(crate) fn directory_engines() -> Vec<&'static str> {
    names_where(|layout| layout == Layout::Directory)
}

/// Lists the persistent engines for a message, as "a, b or c".
pub(crate) fn persistent_choices() -> String {
    let mut names = names_where(|layout| layout != Layout::Volatile);
    let last = names.pop().unwrap_or_default();
    format!("{} or {last}", names.join(", "))
}

/// Whether `name` is a built-in engine whose cargo feature is off.
pub(crate) fn is_compiled_out(name: &str) -> bool {
    find(name).is_some_and(|engine| engine.open.is_none())
}

/// Estimates the disk space that a record of `bytes` takes in a new directory of the engine `name`.
pub fn record_footprint(name: &str, bytes: u64) -> u64 {
    const HEADER_BYTES: u64 = 16;
    let bytes = bytes + HEADER_BYTES;
    find(name).map_or(bytes, |engine| (engine.record_footprint)(bytes))
}

/// Estimates the free disk space that a member on the engine `name` needs beside `data_bytes` of its files.
/// sled and RocksDB cannot survive a failed write, so they refuse writes before the disk is full.
pub fn reserve_bytes(name: &str, data_bytes: u64) -> u64 {
    find(name).map_or(0, |engine| (engine.reserve_bytes)(data_bytes))
}

/// Opens the engine `name` at `path`; `None` when it was not compiled in.
pub(crate) fn open_compiled(
    name: &str,
    path: &Path,
    options: EngineOptions,
    tuning: Tuning,
) -> Option<Result<Arc<dyn Engine>>> {
    let open = find(name)?.open?;
    Some(open(path, options, tuning))
}

fn open_bolt(path: &Path, _: EngineOptions, tuning: Tuning) -> Result<Arc<dyn Engine>> {
    let engine = if tuning.is_resuming { Bolt::resume(path) } else { Bolt::open(path) }?;
    Ok(Arc::new(engine.with_cache_limit(tuning.cache_limit_bytes as u64)))
}

fn open_memory(_: &Path, _: EngineOptions, _: Tuning) -> Result<Arc<dyn Engine>> {
    Ok(Arc::new(Memory::new()))
}

#[cfg(feature = "lmdb")]
fn open_lmdb(path: &Path, options: EngineOptions, _: Tuning) -> Result<Arc<dyn Engine>> {
    // Little of the map stays resident, because commits mostly revisit the end of the file.
    let resident_bytes = 8 << 20;
    let max_bytes = options.max_bytes;
    let options = oxetcd_storage_lmdb::Options { max_bytes, resident_bytes, ..Default::default() };
    Ok(Arc::new(oxetcd_storage_lmdb::Lmdb::open(path, options)?))
}

/// A record's share of LMDB's pages. A page holds several whole records, or a piece of one.
fn lmdb_footprint(bytes: u64) -> u64 {
    const PAGE_BYTES: u64 = 4096;
    if bytes <= PAGE_BYTES / 2 {
        PAGE_BYTES / (PAGE_BYTES / bytes)
    } else {
        bytes.next_multiple_of(PAGE_BYTES)
    }
}

#[cfg(feature = "sled")]
fn open_sled(path: &Path, _: EngineOptions, tuning: Tuning) -> Result<Arc<dyn Engine>> {
    let mut options = oxetcd_storage_sled::Options::default();
    options.cache_bytes = options.cache_bytes.min(tuning.cache_limit_bytes as u64);
    Ok(Arc::new(oxetcd_storage_sled::Sled::open(path, options)?))
}

#[cfg(feature = "rocksdb")]
fn open_rocksdb(path: &Path, _: EngineOptions, tuning: Tuning) -> Result<Arc<dyn Engine>> {
    let options = rocksdb_options(tuning);
    Ok(Arc::new(oxetcd_storage_rocksdb::RocksDb::open(path, options)?))
}

#[cfg(feature = "rocksdb")]
fn rocksdb_options(tuning: Tuning) -> oxetcd_storage_rocksdb::Options {
    /// An open file keeps its index and filter in memory: about half of this, if it holds 64 MiB of pods.
    const BYTES_PER_FILE: usize = 1 << 20;
    let mut options = oxetcd_storage_rocksdb::Options::default();
    let limit_bytes = tuning.cache_limit_bytes;
    // The block cache grows slowly with a large budget, because the page cache holds the same data
    // compressed.
    if limit_bytes != usize::MAX {
        options.cache_bytes = options.cache_bytes.max(limit_bytes / 32);
    }
    // A quarter each for the block cache, two memtables, and the buffers of compactions.
    options.cache_bytes = options.cache_bytes.min(limit_bytes / 4);
    options.write_buffer_bytes = options.write_buffer_bytes.min(limit_bytes / 4);
    let spare_bytes = limit_bytes - options.cache_bytes - 3 * options.write_buffer_bytes;
    let extra_files = tuning.extra_files.min(u16::try_from(spare_bytes / BYTES_PER_FILE).unwrap_or(u16::MAX));
    oxetcd_storage_rocksdb::Options { keeps_token: tuning.is_resuming, extra_files, ..options }
}

/// Rejects an unknown engine name.
pub(crate) fn check_known(name: &str) -> std::result::Result<(), DatadirError> {
    let known = known_names();
    if known.contains(&name) {
        Ok(())
    } else {
        Err(DatadirError::UnknownEngine { name: name.to_owned(), known })
    }
}

/// Checks that `name` is an engine that this binary was built with.
///
/// # Errors
/// When the name is unknown or the engine was not compiled in.
pub fn validate_engine(name: &str) -> std::result::Result<(), DatadirError> {
    check_known(name)?;
    if is_compiled_out(name) {
        return Err(DatadirError::EngineNotCompiled { name: name.to_owned() });
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lists_of_engines_do_not_depend_on_cargo_features() {
        assert_eq!(known_names(), ["auto", "bolt", "memory", "lmdb", "sled", "rocksdb"]);
        assert_eq!(directory_engines(), ["lmdb", "sled", "rocksdb"]);
        assert_eq!(persistent_choices(), "bolt, lmdb, sled or rocksdb");
    }
}
