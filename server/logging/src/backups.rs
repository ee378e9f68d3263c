//! The rotated files of a log: their names, their compression, and their removal by count and age.

use crate::{LogStyle, Rotation, file::create_like, time::file_stamp};
use flate2::{Compression, write::GzEncoder};
use std::{
    collections::BTreeSet,
    fs::{self, File},
    io,
    path::{Path, PathBuf},
    time::{Duration, SystemTime},
};

/// The backups of `etcd.log` are named like `etcd-2026-11-22T17-00-00.000.log`, with `.gz` if they are
/// compressed.
#[derive(Clone)]
pub(super) struct Backups {
    directory: PathBuf,
    prefix: String,
    suffix: String,
    rule: Rotation,
    style: LogStyle,
}

impl Backups {
    pub(super) fn of(log: &Path, rule: Rotation, style: LogStyle) -> Backups {
        let directory =
            log.parent().filter(|directory| !directory.as_os_str().is_empty()).unwrap_or(Path::new("."));
        let prefix = format!("{}-", log.file_stem().unwrap_or_default().display());
        let suffix = log.extension().map_or(String::new(), |extension| format!(".{}", extension.display()));
        Backups { directory: directory.to_owned(), prefix, suffix, rule, style }
    }

    /// A path for the next backup, whose time is after `previous`: several rotations may happen within one
    /// millisecond.
    pub(super) fn next_path(&self, previous: &mut SystemTime) -> PathBuf {
        loop {
            *previous = SystemTime::now().max(*previous + Duration::from_millis(1));
            let path = self.path(&file_stamp(*previous, self.style.local_file_names));
            if !path.exists() && !compressed(&path).exists() {
                return path;
            }
        }
    }

    fn path(&self, stamp: &str) -> PathBuf {
        self.directory.join(format!("{}{stamp}{}", self.prefix, self.suffix))
    }

    /// The time in a backup's name; `None` for any other file.
    fn stamp(&self, name: &str) -> Option<String> {
        let rest = name.strip_prefix(&self.prefix)?;
        let stamp = rest.strip_suffix(&format!("{}.gz", self.suffix)).or(rest.strip_suffix(&self.suffix))?;
        let shape = stamp.replace(|c: char| c.is_ascii_digit(), "0");
        (shape == "0000-00-00T00-00-00.000").then(|| stamp.to_owned())
    }

    /// Removes the backups beyond the limits, and then compresses the others, including those that earlier
    /// attempts left.
    ///
    /// # Errors
    /// Returns the first failure, after processing the other backups too.
    pub(super) fn clean_up(&self) -> io::Result<()> {
        let names =
            fs::read_dir(&self.directory)?.filter_map(|entry| entry.ok()?.file_name().into_string().ok());
        let stamps: BTreeSet<String> = names.filter_map(|name| self.stamp(&name)).collect();
        let Rotation { max_age_days, max_backups, .. } = self.rule;
        let oldest = SystemTime::now().checked_sub(Duration::from_secs(max_age_days.saturating_mul(86_400)));
        let oldest = oldest.map_or(String::new(), |time| file_stamp(time, self.style.local_file_names));
        let mut outcome = Ok(());
        for (rank, stamp) in stamps.iter().rev().enumerate().rev() {
            let path = self.path(stamp);
            if (max_backups > 0 && rank >= max_backups) || (max_age_days > 0 && *stamp < oldest) {
                outcome = outcome.and(remove(&path)).and(remove(&compressed(&path)));
            } else if self.style.compress_rotated && path.is_file() {
                outcome = outcome.and(compress(&path));
            }
        }
        outcome
    }
}

fn remove(path: &Path) -> io::Result<()> {
    if path.is_file() { fs::remove_file(path) } else { Ok(()) }
}

fn compressed(path: &Path) -> PathBuf {
    let mut name = path.as_os_str().to_owned();
    name.push(".gz");
    name.into()
}

/// Replaces a file by its compressed copy. A copy that is there already is from an attempt that was
/// interrupted.
fn compress(path: &Path) -> io::Result<()> {
    let mut original = File::open(path)?;
    let target = compressed(path);
    remove(&target)?;
    let mut copy = GzEncoder::new(create_like(&target, Some(&original.metadata()?))?, Compression::fast());
    let copied = io::copy(&mut original, &mut copy).and_then(|_| copy.finish()?.sync_all());
    copied.inspect_err(|_| drop(fs::remove_file(&target)))?;
    fs::remove_file(path)
}

#[cfg(test)]
mod tests {
    use super::*;
    use oxetcd_testkit::syncs::{Trace, step};

    #[test]
    fn a_compressed_copy_is_synced_before_its_original_is_removed() {
        let trace = Trace::of(|root| {
            fs::write(root.join("old.log"), "line\n")?;
            step("compress");
            Ok(compress(&root.join("old.log"))?)
        });
        let Some(trace) = trace else { return };
        trace.assert_ends_with("compress", &["write old.log.gz", "sync old.log.gz", "remove old.log"]);
    }
}
