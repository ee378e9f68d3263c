//! Opens a data file: reserves address space, and validates the file and its format.

use crate::{
    Options,
    error::{engine, from_code, from_io},
    format::{FORMAT, FORMAT_KEY, FORMAT_TABLE, FORMAT_WITH_PIECES, GENERATION_KEY},
    os,
    pages::{Pages, Tree},
    part::Part,
    raw::{Dbis, WriteTxn},
};
use lmdb::{DatabaseFlags, Environment, EnvironmentFlags, Error as Code, Transaction};
use oxetcd_storage::{
    Error, Result,
    internal::{generations::Stamp, if_exists},
};
use std::{fs::File, os::unix::fs::FileExt, path::Path};

/// Map sizes are multiples of this; any page size divides it.
const MAP_STEP: u64 = 1 << 20;

/// Refuses a library whose pages [`crate::page`] cannot read. The build links the system's, if it finds one.
pub(crate) fn check_library(version: (i32, i32)) -> Result<()> {
    match version {
        (0, 9) => Ok(()),
        (major, minor) => {
            Err(engine(format!("this build links LMDB {major}.{minor}, but only 0.9 is supported")))
        }
    }
}

/// Refuses an operating system on which a power cut can corrupt an LMDB file. `os` is a value of
/// [`std::env::consts::OS`].
///
/// LMDB calls `fsync` between a commit's data pages and its meta page. On Apple's systems that leaves the
/// pages in the drive's cache, which may write them in any order, so the meta page can survive without them.
/// Only `F_FULLFSYNC` would prevent that, and LMDB does all three steps in one call, with no way to add it.
pub(crate) fn check_os(os: &str) -> Result<()> {
    if ["macos", "ios", "tvos", "watchos", "visionos"].contains(&os) {
        return Err(engine(format!(
            "not supported on {os}, where a power cut can corrupt an LMDB database; use the bolt engine"
        )));
    }
    Ok(())
}

/// `bytes` as a valid map size of at most `limit_bytes`.
pub(crate) fn map_size(bytes: u64, limit_bytes: u64) -> u64 {
    bytes.clamp(MAP_STEP, limit_bytes.max(MAP_STEP)).next_multiple_of(MAP_STEP)
}

/// Opens the environment with as much of the requested address space as is available.
pub(crate) fn open_reserved(path: &Path, options: &Options) -> Result<Environment> {
    let flags = EnvironmentFlags::NO_SUB_DIR | EnvironmentFlags::NO_TLS;
    let mut bytes = map_size(options.reserve_bytes, options.map_limit_bytes());
    while bytes > MAP_STEP && usize::try_from(bytes).map_or(true, |bytes| !os::can_map(bytes)) {
        bytes = map_size(bytes / 2, bytes);
    }
    let mut builder = Environment::new();
    builder.set_flags(flags).set_max_dbs(Part::COUNT as u32 + 1);
    builder.set_map_size(usize::try_from(bytes).unwrap_or(usize::MAX));
    // The mode applies only to a new data file. By default it would be readable by all.
    builder.open_with_permissions(path, 0o600).map_err(|code| from_code(code, path))
}

/// Reads the stamp of a file that may be a user's, and so neither changes it nor creates a lock file.
///
/// # Errors
/// I/O errors, which say nothing about the contents.
pub(crate) fn read_stamp(path: &Path) -> Result<Stamp> {
    let found = if_exists(path.metadata()).map_err(|error| from_io(&error, path))?;
    let Some(file) = found.filter(std::fs::Metadata::is_file) else { return Ok(Stamp::Unreadable) };
    let modified = file.modified().map_err(|error| from_io(&error, path))?;
    let read = || {
        let flags = EnvironmentFlags::NO_SUB_DIR | EnvironmentFlags::READ_ONLY | EnvironmentFlags::NO_LOCK;
        // LMDB raises the map's size to that of the data.
        let env =
            Environment::new().set_flags(flags).set_max_dbs(1).set_map_size(MAP_STEP as usize).open(path)?;
        let table = env.open_db(Some(FORMAT_TABLE))?;
        match env.begin_ro_txn()?.get(table, &GENERATION_KEY) {
            Err(Code::NotFound) => Ok(Stamp::Missing(modified)),
            number => Ok(number?.try_into().map(u64::from_be_bytes).map_or(Stamp::Unreadable, Stamp::Number)),
        }
    };
    match check_file(path).and_then(|()| read().map_err(|code| from_code(code, path))) {
        Err(Error::Corrupt(_) | Error::Engine { .. }) => Ok(Stamp::Unreadable),
        outcome => outcome,
    }
}

/// The fields of one of LMDB's two alternating meta pages.
struct MetaPage {
    /// Number of the commit.
    commit: u64,
    /// Number of the last page ever used.
    last_page: u64,
    /// The trees of free pages and of tables.
    trees: [[u8; 48]; 2],
}

/// Validates a file before LMDB, which trusts it, opens it: the header, the length, and the few pages of the
/// trees that LMDB reads at open.
pub(crate) fn check_file(path: &Path) -> Result<()> {
    let file = File::open(path).map_err(|error| from_io(&error, path))?;
    let length = file.metadata().map_err(|error| from_io(&error, path))?.len();
    let failed = |code| from_code(code, path);
    let mut header = [0; 64];
    file.read_exact_at(&mut header, 0).map_err(|error| match error.kind() {
        std::io::ErrorKind::UnexpectedEof => failed(Code::Invalid),
        _ => from_io(&error, path),
    })?;
    // The page size is stored in the first tree's record.
    let page_bytes =
        u32_at(&header, 40).filter(|bytes| bytes.is_power_of_two() && (4096..=65536).contains(bytes));
    let page_bytes = page_bytes.ok_or_else(|| failed(Code::Invalid))?;
    let pages = Pages::new(file, page_bytes as usize);
    let metas = [read_meta(&pages, 0).map_err(failed)?, read_meta(&pages, 1).map_err(failed)?];
    let newest = if metas[0].commit > metas[1].commit { &metas[0] } else { &metas[1] };
    // Reading beyond the end of the file through the map would kill the process with SIGBUS.
    let needed = newest.last_page.saturating_add(1).saturating_mul(page_bytes.into());
    if length < needed {
        let path = path.display();
        return Err(Error::Corrupt(format!("{path}: truncated: {length} bytes of at least {needed}")));
    }
    let check = |record: &[u8; 48]| pages.check(Tree::parse(0, record)?);
    newest.trees.iter().try_for_each(check).map_err(failed)
}

/// Makes the kernel's page cache match the disk. `has_failed` says that a commit is known to have failed.
///
/// After a failed sync, the cache may hold pages that the disk lacks, such as the last meta page. A commit on
/// top of those would overwrite pages that the last durable commit needs.
pub(crate) fn settle(path: &Path, has_failed: bool) -> Result<()> {
    let file = File::open(path).map_err(|error| from_io(&error, path))?;
    // An unreported write error is returned by the next sync. Reads then see the same as after a power cut.
    if file.sync_all().is_err() || has_failed {
        oxetcd_storage::fs::drop_page_cache(&file, 0, 0).map_err(|error| from_io(&error, path))?;
    }
    Ok(())
}

fn u32_at(bytes: &[u8], at: usize) -> Option<u32> {
    bytes.get(at..)?.first_chunk().map(|word| u32::from_ne_bytes(*word))
}

fn u64_at(bytes: &[u8], at: usize) -> Option<u64> {
    bytes.get(at..)?.first_chunk().map(|word| u64::from_ne_bytes(*word))
}

fn read_meta(pages: &Pages, number: u64) -> std::result::Result<MetaPage, Code> {
    let mut page = vec![0; pages.page_bytes()];
    pages.read(number, &mut page)?;
    // After the page's header: magic (4), version (4), address (8), map size (8), trees (48 each), last page
    // (8), commit (8).
    match (u32_at(&page, 16), u32_at(&page, 20)) {
        (Some(0xbeef_c0de), Some(1)) => {}
        (Some(0xbeef_c0de), _) => return Err(Code::VersionMismatch),
        _ => return Err(Code::Invalid),
    }
    let tree = |at: usize| page.get(at..)?.first_chunk().copied();
    let meta = || {
        Some(MetaPage {
            commit: u64_at(&page, 144)?,
            last_page: u64_at(&page, 136)?,
            trees: [tree(40)?, tree(88)?],
        })
    };
    meta().ok_or(Code::Corrupted)
}

/// Opens every table. In an empty file, creates them and writes the format version and `new_generation`.
pub(crate) fn open_tables(env: &Environment, path: &Path, new_generation: Option<u64>) -> Result<Dbis> {
    let corrupt = |what: String| Error::Corrupt(format!("{}: {what}", path.display()));
    let failed = |code| from_code(code, path);
    let entries = env.stat().map_err(failed)?.entries();
    if entries > 0 {
        match env.open_db(Some(FORMAT_TABLE)) {
            Ok(_) => {}
            Err(Code::NotFound | Code::Incompatible) => {
                return Err(corrupt("an LMDB file, but not of oxetcd".into()));
            }
            Err(code) => return Err(failed(code)),
        }
    } else {
        env.create_db(Some(FORMAT_TABLE), DatabaseFlags::empty()).map_err(failed)?;
    }
    let mut txn = WriteTxn::begin(env).map_err(failed)?;
    let format = txn.open(FORMAT_TABLE).map_err(failed)?;
    match txn.get(format, FORMAT_KEY).map_err(failed)? {
        Some(version) if [FORMAT, FORMAT_WITH_PIECES].contains(&&version[..]) => {}
        Some(version) => {
            let version = String::from_utf8_lossy(&version).into_owned();
            return Err(corrupt(format!("has format {version}, this program reads formats 1 and 2")));
        }
        None if entries == 0 => txn.put(format, FORMAT_KEY, FORMAT).map_err(failed)?,
        None => return Err(corrupt("has no format version".into())),
    }
    if let Some(number) = new_generation {
        txn.put(format, GENERATION_KEY, &number.to_be_bytes()).map_err(failed)?;
    }
    let mut parts = [format; Part::COUNT];
    for part in Part::all() {
        parts[part.index()] = txn.open(part.name()).map_err(failed)?;
    }
    txn.commit().map_err(failed)?;
    Ok(Dbis { parts, format })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_library_with_other_pages_is_refused() {
        assert!(check_library((1, 0)).is_err_and(|error| error.to_string().contains("LMDB 1.0")));
        check_library(crate::raw::version()).expect("this build's library");
    }

    #[test]
    fn lmdb_is_refused_where_fsync_does_not_order_writes() {
        for os in ["macos", "ios"] {
            let error = check_os(os).expect_err("a power cut could corrupt the file").to_string();
            assert!(error.contains(os) && error.contains("use the bolt engine"), "{error}");
        }
        check_os("linux").expect("fdatasync flushes the drive");
    }
}
