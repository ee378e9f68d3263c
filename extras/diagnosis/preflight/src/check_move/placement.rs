//! Checks that a restart would find the data that the member serves. The copy does not show that, since its
//! database comes from a call.

use super::{copy::MemberDirs, process::Process, report::Report, scratch::is_same_file};
use crate::check_config::is_segment;
use oxetcd_config::Config;
use oxetcd_datadir::EngineDir;
use oxetcd_diagnosis::Severity;
use std::{
    fs::{self, File},
    os::fd::AsRawFd as _,
    path::{Path, PathBuf},
};

/// Linux's number for the file system of a container's layers.
const OVERLAY_MAGIC: i128 = 0x794c_7630;

pub(super) fn examine(member: &MemberDirs, config: &Config, process: Option<&Process>, report: &mut Report) {
    let mut add = |summary: String, step: &str| {
        report.needs_repair = true;
        report.findings.add(Severity::Warning, "data", summary).step(step);
    };
    if let Some(path) = missing_database(member, config).or_else(|| replaced_data(member, process?)) {
        add(
            format!("a restart would not find the running member's data at {}", path.display()),
            "Do not restart the member, and save a backup. Correct its settings if they have changed. If its files were deleted, replace it: see docs/operations.md.",
        );
    }
    // The copy is opened on another file system, so it shows nothing of this.
    if let Some(dir) = [&member.snap_dir, &member.wal_dir].into_iter().find(|dir| oxetcd_fs::is_on_smb(dir)) {
        add(
            format!(
                "{} is on an SMB share, where oxetcd does not start with the usual mount options",
                dir.display()
            ),
            "Stop the member, and move its data to a local file system or NFS: see docs/engines.md.",
        );
    }
    if let Some(process) = process
        && let Some(dir) =
            [&member.snap_dir, &member.wal_dir].into_iter().find(|dir| is_in_container_layer(dir, process))
    {
        add(
            format!("{} is on no volume, so recreating the container deletes it", dir.display()),
            "Save a backup. Stop the container without removing it, copy its data to a volume, and mount that in their place.",
        );
    }
}

fn missing_database(member: &MemberDirs, config: &Config) -> Option<PathBuf> {
    let is_needed = member.is_in_use()
        && config.member.backend != "memory"
        && EngineDir::found_in(&member.snap_dir).is_none();
    Some(member.database()).filter(|path| is_needed && matches!(path.try_exists(), Ok(false)))
}

/// The log's directory or the database, if `process` has other files open than are there.
fn replaced_data(member: &MemberDirs, process: &Process) -> Option<PathBuf> {
    let open_files = process.open_files().ok()?;
    let differs = |dir: &Path, is_wanted: fn(&Path) -> bool| {
        let mut files = open_files.iter().filter(|file| is_wanted(&file.path)).peekable();
        files.peek().is_some()
            && !files
                .any(|file| is_same_file(&file.link, &dir.join(file.path.file_name().unwrap_or_default())))
    };
    if differs(&member.wal_dir, is_segment) {
        return Some(member.wal_dir.clone());
    }
    differs(&member.snap_dir, |path| path.ends_with("snap/db")).then(|| member.database())
}

/// Whether `dir` is on the root mount of another container than the dry run's. Its own root may be a whole
/// machine's.
fn is_in_container_layer(dir: &Path, process: &Process) -> bool {
    let root = &process.root;
    let is_container = root.join(".dockerenv").exists()
        || rustix::fs::statfs(root).is_ok_and(|found| i128::from(found.f_type) == OVERLAY_MAGIC);
    is_container
        && !is_same_file(root, Path::new("/"))
        && mount_id(dir).is_some_and(|id| Some(id) == mount_id(root) && Some(id) != mount_id(Path::new("/")))
}

/// Device numbers would not tell a bind mount from its surroundings.
fn mount_id(dir: &Path) -> Option<u64> {
    let dir = File::open(dir).ok()?;
    let info = fs::read_to_string(format!("/proc/self/fdinfo/{}", dir.as_raw_fd())).ok()?;
    info.lines().find_map(|line| line.strip_prefix("mnt_id:")?.trim().parse().ok())
}
