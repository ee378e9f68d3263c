//! Opens a database: RocksDB's settings, and a check that comes before its recovery.
//!
//! RocksDB takes damage in its WAL, or at the end of its manifest, for the effect of a crash. It opens with
//! the data before the damage, and deletes the rest. So the database is first opened read-only, which deletes
//! nothing, and is refused if it lacks a commit that is known to have been synced.
//!
//! That check alone could miss a damaged manifest, because RocksDB notices a missing WAL file only if the
//! next one was written during the same open. So each open also stores a checksum of the manifest.

use crate::{
    Options,
    error::{from_io, from_rocksdb},
    space::COMPACTION_BYTES,
};
use oxetcd_storage::{
    Error, Result,
    internal::{SyncedMark, if_exists},
};
use rocksdb::{
    BlockBasedOptions, Cache, ColumnFamilyDescriptor, DB, DBCompressionType, DEFAULT_COLUMN_FAMILY_NAME,
    LogLevel,
};
use std::{fs, io, path::Path};

/// Holds the name, length and checksum of the manifest as of the last open.
const MANIFEST_SUM: &str = "manifest-sum";
/// A member reserves at least 150 descriptors for its log, its peers and its engine.
const OPEN_FILES: i32 = 64;
/// The block size. A block holds several Kubernetes objects, which compress much better together than alone.
const BLOCK_BYTES: usize = 16 << 10;

fn settings(path: &Path, options: &Options) -> Result<(rocksdb::Options, [ColumnFamilyDescriptor; 1])> {
    let mut table = BlockBasedOptions::default();
    table.set_block_cache(&Cache::new_lru_cache(options.cache_bytes));
    table.set_block_size(BLOCK_BYTES);
    table.set_bloom_filter(10.0, false);
    // `track_and_verify_wals` stops the replay at a missing WAL file. The bindings have no setter for this
    // option. Preallocation is off: RocksDB ignores a failed one, whose blocks stay with the file while it is
    // open.
    let config = rocksdb::Options::default()
        .get_options_from_string("track_and_verify_wals=true;allow_fallocate=false")
        .and_then(|config| with_few_rewrites(config, options));
    let mut config = config.map_err(|error| from_rocksdb(&error, path))?;
    config.set_block_based_table_factory(&table);
    config.set_compression_type(DBCompressionType::Lz4);
    config.set_write_buffer_size(options.write_buffer_bytes);
    config.set_max_write_buffer_number(2);
    config.set_max_total_wal_size(2 * options.write_buffer_bytes as u64);
    config.set_max_open_files(OPEN_FILES);
    // The limit is divided among the shards. With the default 64, two files of one shard would keep closing
    // each other.
    config.set_table_cache_num_shard_bits(0);
    config.set_max_compaction_bytes(COMPACTION_BYTES);
    config.set_log_level(LogLevel::Warn);
    config.set_stats_dump_period_sec(0);
    config.set_max_log_file_size(1 << 20);
    config.set_keep_log_file_num(2);
    config.set_max_manifest_file_size(4 << 20);
    // The only column family is named, because batched lookups need its handle.
    let family = ColumnFamilyDescriptor::new(DEFAULT_COLUMN_FAMILY_NAME, config.clone());
    Ok((config, [family]))
}

/// Makes RocksDB rewrite a new record about once, into a large file.
///
/// Each commit changes the first table and the last, so each flushed file overlaps all others, and a compaction
/// of level 0 rewrites the whole base level. RocksDB starts that compaction when level 0 is as large as the base
/// level may be. Its output therefore exceeds the base level's limit, and moves down at once. That limit is thus
/// also the size of most files. If it were much smaller, a large store would have more files than can stay open.
///
/// Level sizes remain dynamic: with fixed ones, deletions would not reach the last level of an existing database.
fn with_few_rewrites(
    mut config: rocksdb::Options,
    options: &Options,
) -> std::result::Result<rocksdb::Options, rocksdb::Error> {
    config.set_max_bytes_for_level_base(3 * options.write_buffer_bytes as u64);
    // The size must start the compaction before the number of files does, even if they compress to a fifth.
    config.set_level_zero_file_num_compaction_trigger(16);
    config.set_level_zero_slowdown_writes_trigger(32);
    config.set_level_zero_stop_writes_trigger(48);
    // Each output file holds one table. A file of new revisions then overlaps none below it, and moves down
    // without a copy.
    config.get_options_from_string("sst_partitioner_factory={id=SstPartitionerFixedPrefixFactory;length=1}")
}

pub(crate) fn open(path: &Path, options: &Options, extra_files: u16, is_new: bool) -> Result<DB> {
    let (mut config, families) = settings(path, options)?;
    config.set_max_open_files(OPEN_FILES + i32::from(extra_files));
    config.create_if_missing(is_new);
    let db = DB::open_cf_descriptors(&config, path, families).map_err(|error| from_rocksdb(&error, path))?;
    // A manifest that RocksDB has just replaced has no sum.
    let sum =
        if_exists(manifest_sum(path, usize::MAX)).map_err(|error| from_io(&error, path))?.unwrap_or_default();
    fs::write(path.join(MANIFEST_SUM), sum).map_err(|error| from_io(&error, path))?;
    Ok(db)
}

/// Describes up to `limit_bytes` of the current manifest, to which RocksDB only appends.
fn manifest_sum(path: &Path, limit_bytes: usize) -> io::Result<String> {
    let name = fs::read(path.join("CURRENT"))?;
    // A damaged name is that of no manifest. RocksDB reports it.
    let name = String::from_utf8(name)
        .ok()
        .filter(|name| is_manifest(name.trim_end()))
        .ok_or(io::ErrorKind::NotFound)?;
    let file = fs::File::open(path.join(name.trim_end()))?;
    let mut bytes = fs::read(path.join(name.trim_end()))?;
    // A compaction may be appending.
    file.sync_all()?;
    bytes.truncate(limit_bytes);
    Ok(format!("{} {} {:08x}\n", name.trim_end(), bytes.len(), crc32c::crc32c(&bytes)))
}

fn is_manifest(name: &str) -> bool {
    name.strip_prefix("MANIFEST-").is_some_and(|number| number.parse::<u64>().is_ok())
}

fn check_manifest(path: &Path) -> Result<()> {
    let failed = |error| from_io(&error, path);
    let stated = if_exists(fs::read(path.join(MANIFEST_SUM))).map_err(failed)?.unwrap_or_default();
    let stated = String::from_utf8(stated).unwrap_or_default();
    let [name, length, _] = stated.split(' ').collect::<Vec<_>>()[..] else { return Ok(()) };
    let Ok(length) = length.parse() else { return Ok(()) };
    match if_exists(manifest_sum(path, length)).map_err(failed)? {
        Some(found) if found.starts_with(name) && stated.ends_with('\n') && found != stated => {
            Err(Error::Corrupt(format!(
                "{} differs from its checksum in {MANIFEST_SUM}",
                path.join(name).display()
            )))
        }
        _ => Ok(()),
    }
}

/// Checks that the database can be recovered with all synced commits. Does not write.
pub(crate) fn check(path: &Path, options: &Options) -> Result<()> {
    check_manifest(path)?;
    let (config, families) = settings(path, options)?;
    let recovered = match DB::open_cf_descriptors_read_only(&config, path, families, false) {
        Ok(db) => db.latest_sequence_number(),
        Err(error) if error.as_ref().contains(".sst") => return Err(from_rocksdb(&error, path)),
        Err(error) => {
            return Err(match from_rocksdb(&error, path) {
                Error::Corrupt(message) => {
                    Error::Corrupt(format!("{message}; {}", suspects(path, &[".log", ".sst"])))
                }
                error => error,
            });
        }
    };
    SyncedMark::check(path, recovered, || format!("{}: {}", path.display(), suspects(path, &[".log"])))
}

/// Names the manifest and the files with these suffixes. RocksDB blames its manifest for whatever it cannot
/// load.
fn suspects(path: &Path, suffixes: &[&str]) -> String {
    let names = fs::read_dir(path)
        .into_iter()
        .flatten()
        .flatten()
        .filter_map(|entry| entry.file_name().into_string().ok());
    let mut names: Vec<_> = names
        .filter(|name| name.starts_with("MANIFEST-") || suffixes.iter().any(|suffix| name.ends_with(suffix)))
        .collect();
    names.sort_unstable();
    format!("one of CURRENT, {} is damaged, or such a file is missing", names.join(", "))
}
