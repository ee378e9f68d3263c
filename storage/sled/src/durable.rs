//! Decides at open whether to trust sled's files, the journal, or both.
//!
//! sled does not sync its files reliably, so they are valid only after a clean close. That close syncs them,
//! and then creates the file `closed`. Each open removes that file again, before sled writes anything. So
//! after a crash it is missing, and sled's files are rebuilt from the journal.
//!
//! `closed` holds a checksum of sled's files and one of the journal, so that whichever is damaged can be
//! rebuilt from the other. Earlier releases left the file empty.

use crate::{
    error::from_io,
    files::{FORMAT_FILE, has_journal, set_has_journal, sync_tree, wait_for_sled},
    journal::{JOURNAL, Journal},
};
use oxetcd_storage::{Error, Result, internal::SyncedMark};
use std::{
    fs::{self, File},
    io::{self, Read},
    path::{Path, PathBuf},
};

const CLOSED: &str = "closed";

/// Which files of a database hold valid data at open.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Found {
    /// sled's files and the journal agree.
    Both,
    /// sled's files have to be built from the journal, which is empty for a new database.
    Journal,
    /// The journal has to be written from sled's files, because it is damaged, or the database is of format 1
    /// and has none.
    Sled,
}

/// Prepares the database at `path` for sled to open it. Changes nothing unless it can be recovered.
pub(crate) fn prepare(path: &Path) -> Result<Found> {
    let failed = |error: io::Error| from_io(&error, path);
    let found = inspect(path).map_err(failed)?;
    if found != Found::Both {
        // After a failed sync the page cache may differ from the disk.
        sync_tree(path, &forget).map_err(failed)?;
    }
    let journal = path.join(JOURNAL);
    match found {
        // Until the new journal is complete, a crash must not bring the damaged one into use.
        Found::Sled => set_has_journal(path, false).map_err(failed)?,
        _ if !journal.try_exists().map_err(failed)? => {
            return Err(Error::Corrupt(format!("{}: is missing", journal.display())));
        }
        // Check the whole journal before sled's files are removed. They may be all that an operator has left.
        Found::Journal => Journal::open(journal)?.replay(|_| Ok(()))?,
        Found::Both => {}
    }
    // The removal must be durable before sled changes its files, or a power cut could leave them marked as
    // clean.
    match fs::remove_file(path.join(CLOSED)) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(failed(error)),
        _ => File::open(path).and_then(|dir| dir.sync_all()).map_err(failed)?,
    }
    if found == Found::Journal {
        let remove =
            |path: PathBuf| if path.is_dir() { fs::remove_dir_all(path) } else { fs::remove_file(path) };
        entries(path)
            .and_then(|files| files.into_iter().filter(|file| is_rebuilt(file)).try_for_each(remove))
            .map_err(failed)?;
    }
    Ok(found)
}

fn inspect(path: &Path) -> io::Result<Found> {
    if let Ok(log) = File::open(path.join("db")) {
        wait_for_sled(&log);
    }
    if !has_journal(path)? {
        return Ok(Found::Sled);
    }
    let mark = match fs::read(path.join(CLOSED)) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Found::Journal),
        mark => mark?,
    };
    if mark.is_empty() {
        return Ok(Found::Both);
    }
    // A file that cannot be read is as good as damaged.
    let matches =
        |files: Vec<PathBuf>, stated| checksum(&files, 0).is_ok_and(|sum| sum.to_le_bytes() == stated);
    Ok(match mark.split_at_checked(4) {
        Some((sled, journal)) if matches(sled_files(path)?, sled) => {
            if matches(vec![path.join(JOURNAL)], journal) { Found::Both } else { Found::Sled }
        }
        _ => Found::Journal,
    })
}

/// Whether a recovery from the journal replaces this entry. Any other may be a user's, such as a copy of the
/// journal.
fn is_rebuilt(path: &Path) -> bool {
    let name = path.file_name().unwrap_or_default().to_string_lossy();
    ["blobs", "conf", "db", "journal.tmp"].contains(&&*name) || name.starts_with("snap.")
}

/// Lists the entries that the checksum of sled's files covers. As in earlier releases, that includes
/// `generation`.
fn sled_files(path: &Path) -> io::Result<Vec<PathBuf>> {
    let mut files = entries(path)?;
    files.retain(|file| {
        ![JOURNAL, FORMAT_FILE, CLOSED, SyncedMark::NAME].iter().any(|ours| file.ends_with(ours))
    });
    Ok(files)
}

fn entries(dir: &Path) -> io::Result<Vec<PathBuf>> {
    let mut paths = fs::read_dir(dir)?.map(|entry| Ok(entry?.path())).collect::<io::Result<Vec<_>>>()?;
    paths.sort_unstable();
    Ok(paths)
}

/// Continues the CRC-32C `sum` over the names and contents of files and directory trees.
fn checksum(paths: &[PathBuf], mut sum: u32) -> io::Result<u32> {
    let mut buffer = vec![0; 1 << 18];
    for path in paths {
        sum = crc32c::crc32c_append(sum, path.file_name().unwrap_or_default().as_encoded_bytes());
        if path.is_dir() {
            sum = checksum(&entries(path)?, sum)?;
            continue;
        }
        let mut file = File::open(path)?;
        while let read @ 1.. = file.read(&mut buffer)? {
            sum = crc32c::crc32c_append(sum, &buffer[..read]);
        }
    }
    Ok(sum)
}

fn mark_closed(path: &Path) -> io::Result<()> {
    sync_tree(path, &|_| {})?;
    let sums = [checksum(&sled_files(path)?, 0)?, checksum(&[path.join(JOURNAL)], 0)?];
    fs::write(path.join(CLOSED), sums.map(u32::to_le_bytes).concat())
}

/// Marks the database at a path as cleanly closed when dropped. Must be dropped after sled's handle.
#[derive(Default)]
pub(crate) struct Closing(pub(crate) Option<Box<Path>>);

impl Drop for Closing {
    fn drop(&mut self) {
        let Some(path) = &self.0 else { return };
        if File::open(path.join("db")).is_ok_and(|log| wait_for_sled(&log)) {
            // Without the mark the next open takes longer, and loses nothing.
            let _ = mark_closed(path);
        }
    }
}

/// Evicts a file's pages from the page cache, except those still in use.
fn forget(file: &File) {
    // Not every file system supports it.
    let _ = oxetcd_storage::fs::drop_page_cache(file, 0, 0);
}
