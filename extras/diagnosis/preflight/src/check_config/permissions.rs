//! Finds the files and directories of an existing member that this user cannot read and write.

use oxetcd_config::Config;
use oxetcd_fs::DataDir;
use rustix::{
    fs::{Access, AtFlags, CWD, accessat},
    io::Errno,
};
use std::path::{Path, PathBuf};

/// A path without full access.
pub(super) struct Denied {
    pub(super) message: String,
    /// Otherwise the member may start, and fail only at a later snapshot, purge or new segment.
    pub(super) prevents_start: bool,
}

/// `is_in_place` says whether the engine works on etcd's `db` file.
pub(super) fn denied(config: &Config, is_in_place: bool) -> Vec<Denied> {
    let member_dir = config.member.dir().member();
    let snap_dir = member_dir.join(DataDir::SNAP);
    let wal_dir = config.member.wal_path();
    let mut segments: Vec<PathBuf> =
        wal_dir.read_dir().into_iter().flatten().flatten().map(|entry| entry.path()).collect();
    segments.retain(|path| is_segment(path));
    segments.sort();
    let read_write = Access::READ_OK | Access::WRITE_OK;
    let list = Access::READ_OK | Access::EXEC_OK;
    let database = snap_dir.join(DataDir::DATABASE);
    // Each path has the access without which startup always fails.
    let mut paths = vec![
        (member_dir, if snap_dir.exists() { Access::EXEC_OK } else { Access::EXEC_OK | Access::WRITE_OK }),
        (snap_dir, list),
        (wal_dir, if database.exists() { list } else { Access::EXISTS }),
        (database, if is_in_place { read_write } else { Access::EXISTS }),
    ];
    paths.extend(segments.pop().map(|newest| (newest, read_write)));
    paths.extend(segments.into_iter().map(|older| (older, Access::EXISTS)));
    let check = |(path, essential): (PathBuf, Access)| {
        let full = if path.metadata().ok()?.is_dir() { read_write | list } else { read_write };
        let cause = oxetcd_gotext::os::error_text(&denial(&path, full)?.into());
        Some(Denied {
            message: format!("{} must be readable and writable: {cause}", path.display()),
            prevents_start: denial(&path, essential).is_some(),
        })
    };
    paths.into_iter().filter_map(check).collect()
}

/// Whether `path` has the name of a segment of the log.
pub(crate) fn is_segment(path: &Path) -> bool {
    let numbers = path.file_name().and_then(|name| name.to_str()?.strip_suffix(".wal")?.split_once('-'));
    numbers.is_some_and(|(sequence, index)| {
        [sequence, index].iter().all(|hex| hex.len() == 16 && u64::from_str_radix(hex, 16).is_ok())
    })
}

/// Judges by the effective user and capabilities, as opening the path would.
fn denial(path: &Path, access: Access) -> Option<Errno> {
    accessat(CWD, path, access, AtFlags::EACCESS)
        .err()
        .filter(|error| [Errno::ACCESS, Errno::ROFS].contains(error))
}
