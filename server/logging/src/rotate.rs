//! Log file rotation by size.
//!
//! While a rotation fails, lines go to the file that is open. A thread of its own cleans up the [`Backups`],
//! at startup and after each rotation, so that no line waits for a compression.

use crate::{
    LogStyle, Rotation,
    file::{LogFile, create_like},
    sink::Target,
    time::file_stamp,
};
use crossbeam_channel::{Receiver, Sender, bounded};
use flate2::{Compression, write::GzEncoder};
use std::{
    collections::BTreeSet,
    fs::{self, File},
    io,
    path::{Path, PathBuf},
    thread::JoinHandle,
    time::{Duration, SystemTime, UNIX_EPOCH},
};

/// As in etcd, the first file is readable only by its owner.
const MODE: u32 = 0o600;

/// The current log file and its rotation limits.
pub(super) struct RotatingFile {
    path: PathBuf,
    max_bytes: u64,
    file: LogFile,
    backups: Backups,
    /// The time in the name of the last backup.
    rotated_at: SystemTime,
    /// Whether the last rotation failed.
    is_failing: bool,
    /// The thread that cleans up, and the channel that wakes it.
    cleaner: Option<(Sender<()>, JoinHandle<()>)>,
}

impl RotatingFile {
    /// Opens `path`, which may hold lines already. A file that this user may not write is rotated first.
    pub(super) fn open(path: PathBuf, rule: Rotation, style: LogStyle) -> io::Result<Self> {
        path.parent().map(fs::create_dir_all).transpose()?;
        let max_bytes = rule.max_bytes;
        let mut rotated_at = UNIX_EPOCH;
        let backups = Backups::of(&path, rule, style);
        let file = match LogFile::open(&path, MODE) {
            Err(error) if error.kind() == io::ErrorKind::PermissionDenied && path.is_file() => {
                fs::rename(&path, backups.next_path(&mut rotated_at)).map_err(|_| error)?;
                LogFile::open(&path, MODE)?
            }
            opened => opened?,
        };
        let (wake, wakes) = bounded(1);
        let cleaned = backups.clone();
        let thread = std::thread::Builder::new().name("log-backups".into());
        let cleaner = Some((wake, thread.spawn(move || clean_up(&cleaned, &wakes))?));
        Ok(RotatingFile { path, max_bytes, file, backups, rotated_at, is_failing: false, cleaner })
    }

    /// Begins a new file. A failure is logged once.
    fn rotate(&mut self) {
        let rotated = match fs::rename(&self.path, self.backups.next_path(&mut self.rotated_at)) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => Err(error),
            _ => self.file.reopen_if_moved(),
        };
        match (&rotated, &self.cleaner) {
            // If the channel is full, the thread is about to wake anyway.
            (Ok(()), Some((wake, _))) => _ = wake.try_send(()),
            (Err(error), _) if !self.is_failing => {
                let file = self.path.display();
                tracing::warn!(%file, %error, "failed to rotate the log file; it grows until a rotation succeeds");
            }
            _ => {}
        }
        self.is_failing = rotated.is_err();
    }
}

/// Cleans up now and after each wake. A lasting failure is logged once.
fn clean_up(backups: &Backups, wakes: &Receiver<()>) {
    let mut is_failing = false;
    for () in std::iter::once(()).chain(wakes) {
        let cleaned = backups.clean_up();
        if let Err(error) = &cleaned
            && !is_failing
        {
            tracing::warn!(%error, "failed to remove or compress rotated log files; retrying at each rotation");
        }
        is_failing = cleaned.is_err();
    }
}

impl Target for RotatingFile {
    fn write(&mut self, lines: &[u8]) -> io::Result<()> {
        self.file.follow();
        // A failed rotation is retried once per batch.
        let mut may_rotate = true;
        for mut line in lines.split_inclusive(|byte| *byte == b'\n') {
            let bytes = self.file.size();
            if may_rotate && bytes > 0 && bytes + line.len() as u64 > self.max_bytes {
                self.rotate();
                may_rotate = !self.is_failing;
            }
            self.file.write(&mut line)?;
        }
        Ok(())
    }
}

/// Runs on the output's thread, which an exiting process does not wait for.
impl Drop for RotatingFile {
    fn drop(&mut self) {
        if let Some((wake, thread)) = self.cleaner.take() {
            drop(wake);
            let _ = thread.join();
        }
    }
}

// The rotated files of a log: their names, their compression, and their removal by count and age.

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
    use std::os::unix::fs::PermissionsExt;

    fn written(rule: Rotation, lines: usize) -> (tempfile::TempDir, Vec<String>) {
        let dir = tempfile::tempdir().expect("a temporary directory");
        let mut file = RotatingFile::open(dir.path().join("etcd.log"), rule, LogStyle::default())
            .expect("the directory is writable");
        let text: String = (0..lines).map(|number| format!("line {number:03}\n")).collect();
        file.write(text.as_bytes()).expect("the directory is writable");
        let mut names: Vec<String> = fs::read_dir(dir.path())
            .expect("the directory is there")
            .filter_map(|entry| entry.ok()?.file_name().into_string().ok())
            .collect();
        names.sort();
        (dir, names)
    }

    #[test]
    fn no_line_is_lost_or_cut_by_a_rotation() {
        let (dir, names) = written(Rotation { max_bytes: 30, max_age_days: 0, max_backups: 0 }, 10);
        assert_eq!(names.len(), 4, "three lines to a file: {names:?}");
        let text: String =
            names.iter().map(|name| fs::read_to_string(dir.path().join(name)).unwrap_or_default()).collect();
        let expected: String = (0..10).map(|number| format!("line {number:03}\n")).collect();
        assert_eq!(text, expected);
    }

    #[test]
    fn creates_directories_and_owner_only_files() {
        let dir = tempfile::tempdir().expect("a temporary directory");
        let path = dir.path().join("a").join("b").join("etcd.log");
        let rule = Rotation { max_bytes: 1, max_age_days: 0, max_backups: 0 };
        let mut file =
            RotatingFile::open(path.clone(), rule, LogStyle::default()).expect("the directory can be made");
        file.write(b"one\ntwo\n").expect("the directory is writable");
        for entry in fs::read_dir(path.parent().expect("a directory")).expect("it is there").flatten() {
            let mode = entry.metadata().expect("a file").permissions().mode();
            assert_eq!(mode & 0o777, 0o600, "{entry:?}");
        }
    }

    #[test]
    fn rotation_prunes_only_old_and_excess_backups() {
        let dir = tempfile::tempdir().expect("a temporary directory");
        fs::write(dir.path().join("etcd-notes.log"), "mine").expect("the directory is writable");
        let old = "etcd-2001-01-01T00-00-00.000.log";
        fs::write(dir.path().join(old), "old").expect("the directory is writable");
        let rule = Rotation { max_bytes: 9, max_age_days: 1, max_backups: 2 };
        let mut file = RotatingFile::open(dir.path().join("etcd.log"), rule, LogStyle::default())
            .expect("the directory is writable");
        file.write(b"line 001\nline 002\nline 003\nline 004\nline 005\n").expect("the directory is writable");
        drop(file);
        let names: Vec<String> = fs::read_dir(dir.path())
            .expect("the directory is there")
            .filter_map(|entry| entry.ok()?.file_name().into_string().ok())
            .collect();
        assert_eq!(names.len(), 4, "{names:?}");
        assert!(
            names.contains(&"etcd-notes.log".to_owned()) && !names.contains(&old.to_owned()),
            "{names:?}"
        );
        assert_eq!(fs::read_to_string(dir.path().join("etcd.log")).unwrap_or_default(), "line 005\n");
    }

    const SMALL: Rotation = Rotation { max_bytes: 4, max_age_days: 0, max_backups: 0 };

    #[test]
    fn a_moved_file_is_begun_again() -> io::Result<()> {
        let dir = tempfile::tempdir()?;
        let path = dir.path().join("etcd.log");
        let mut file = RotatingFile::open(path.clone(), SMALL, LogStyle::default())?;
        file.write(b"one\n")?;
        fs::rename(&path, dir.path().join("moved"))?;
        file.write(b"two\n")?;
        assert_eq!(fs::read_to_string(&path)?, "two\n");
        Ok(())
    }

    #[test]
    fn lines_are_kept_while_rotation_fails() -> io::Result<()> {
        let dir = tempfile::tempdir()?;
        // The name of a backup would be too long.
        let path = dir.path().join("x".repeat(250));
        RotatingFile::open(path.clone(), SMALL, LogStyle::default())?.write(b"one\ntwo\n")?;
        assert_eq!(fs::read_to_string(&path)?, "one\ntwo\n");
        Ok(())
    }

    #[test]
    fn new_and_compressed_files_keep_the_mode() -> io::Result<()> {
        let dir = tempfile::tempdir()?;
        let path = dir.path().join("etcd.log");
        fs::write(&path, "one\n")?;
        fs::set_permissions(&path, fs::Permissions::from_mode(0o664))?;
        let style = LogStyle { compress_rotated: true, ..LogStyle::default() };
        RotatingFile::open(path, SMALL, style)?.write(b"two\n")?;
        let mode = |entry: io::Result<fs::DirEntry>| Ok(entry?.metadata()?.permissions().mode() & 0o777);
        assert_eq!(fs::read_dir(&dir)?.map(mode).collect::<io::Result<Vec<_>>>()?, [0o664; 2]);
        Ok(())
    }

    #[test]
    fn the_start_prunes_and_finishes_an_interrupted_compression() -> io::Result<()> {
        let dir = tempfile::tempdir()?;
        let backup = |year, end| dir.path().join(format!("etcd-{year}-01-01T00-00-00.000.log{end}"));
        for (year, end) in [("2001", ""), ("2002", ""), ("2003", ""), ("2003", ".gz"), ("mine", "")] {
            fs::write(backup(year, end), year)?;
        }
        let style = LogStyle { compress_rotated: true, ..LogStyle::default() };
        drop(RotatingFile::open(dir.path().join("etcd.log"), Rotation { max_backups: 2, ..SMALL }, style)?);
        for year in ["2002", "2003"] {
            assert_eq!(
                io::read_to_string(flate2::read::GzDecoder::new(fs::File::open(backup(year, ".gz"))?))?,
                year
            );
        }
        assert!(backup("mine", "").exists());
        assert_eq!(fs::read_dir(&dir)?.count(), 4);
        Ok(())
    }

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
