//! The operating system's files.

use std::cell::Cell;
use std::fs::{self, DirBuilder, File, OpenOptions};
use std::io;
use std::os::unix::fs::{DirBuilderExt, FileExt, OpenOptionsExt};
use std::path::Path;

use super::{Disk, DiskFile, Open, lock};

/// Mode of new files and directories: the owner's only, as the log may hold secrets.
const FILE_MODE: u32 = 0o600;
const DIR_MODE: u32 = 0o700;

/// The real file system.
#[derive(Clone, Copy, Debug, Default)]
pub struct OsDisk;

/// An open file. Dropping it releases its lock, if any.
enum OsFile {
    Reading { file: File, is_unread: Cell<bool> },
    Locked(lock::Locked),
}

impl OsFile {
    fn file(&self) -> &File {
        match self {
            OsFile::Reading { file, .. } => file,
            OsFile::Locked(file) => file,
        }
    }
}

/// Turns off the kernel's read-ahead, which queues megabytes on the disk in front of the WAL's next sync. A
/// failure is harmless.
fn stop_read_ahead(_file: &File) {
    #[cfg(target_os = "linux")]
    let _ = nix::fcntl::posix_fadvise(_file, 0, 0, nix::fcntl::PosixFadviseAdvice::POSIX_FADV_RANDOM);
}

impl Disk for OsDisk {
    fn open(&self, path: &Path, how: Open) -> io::Result<Box<dyn DiskFile>> {
        let mut options = OpenOptions::new();
        let file = match how {
            Open::Read => {
                OsFile::Reading { file: options.read(true).open(path)?, is_unread: Cell::new(true) }
            }
            Open::Write => OsFile::Locked(lock::take(options.read(true).write(true).open(path)?)?),
            Open::Create => {
                // The file is emptied only after it is locked, because another process may be writing it.
                let new = options.read(true).write(true).create(true).truncate(false).mode(FILE_MODE);
                let file = lock::take(new.open(path)?)?;
                file.set_len(0)?;
                OsFile::Locked(file)
            }
        };
        Ok(Box::new(file))
    }

    fn is_locked(&self, path: &Path) -> io::Result<bool> {
        lock::is_taken(File::open(path)?)
    }

    fn list(&self, dir: &Path) -> io::Result<Vec<String>> {
        fs::read_dir(dir)?.map(|entry| Ok(entry?.file_name().to_string_lossy().into_owned())).collect()
    }

    fn create_dir(&self, dir: &Path) -> io::Result<()> {
        DirBuilder::new().recursive(true).mode(DIR_MODE).create(dir)
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        fs::rename(from, to)
    }

    fn remove_file(&self, path: &Path) -> io::Result<()> {
        fs::remove_file(path)
    }

    fn remove_dir(&self, dir: &Path) -> io::Result<()> {
        match fs::remove_dir_all(dir) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
            other => other,
        }
    }

    fn sync_dir(&self, dir: &Path) -> io::Result<()> {
        File::open(dir)?.sync_all()
    }
}

impl DiskFile for OsFile {
    fn read_at(&self, buf: &mut [u8], offset: u64) -> io::Result<usize> {
        // A scan begins at offset 0, and profits from read-ahead. A reader that begins elsewhere wants only a
        // few entries.
        if let OsFile::Reading { file, is_unread } = self
            && is_unread.replace(false)
            && offset > 0
        {
            stop_read_ahead(file);
        }
        loop {
            match self.file().read_at(buf, offset) {
                Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                other => return other,
            }
        }
    }

    fn write_at(&mut self, bytes: &[u8], offset: u64) -> io::Result<()> {
        self.file().write_all_at(bytes, offset)
    }

    fn sync_data(&mut self) -> io::Result<()> {
        self.file().sync_data()
    }

    #[cfg(target_os = "linux")]
    fn settle(&mut self) -> io::Result<()> {
        let synced = self.sync_data();
        // After a failed sync, pages count as clean although the disk lacks them. Dropping the clean pages
        // makes later reads return what is really on disk. The argument of `and` is evaluated even if the
        // sync has failed. Other systems only sync, and lack this protection.
        let forget = nix::fcntl::PosixFadviseAdvice::POSIX_FADV_DONTNEED;
        synced.and(nix::fcntl::posix_fadvise(self.file(), 0, 0, forget).map_err(Into::into))
    }

    fn set_len(&mut self, len: u64) -> io::Result<()> {
        self.file().set_len(len)
    }

    fn allocate(&mut self, len: u64) -> io::Result<()> {
        oxetcd_fs::extend(self.file(), len)
    }

    fn check_spare(&self, len: u64) -> io::Result<()> {
        oxetcd_fs::check_spare(self.file(), 0, len)
    }

    fn len(&self) -> io::Result<u64> {
        Ok(self.file().metadata()?.len())
    }
}
