//! A log file that follows its path: when it is moved, removed or replaced, the next lines go to the file at
//! the path.

use crate::line_writer::LineWriter;
use rustix::{
    fs::{OFlags, fcntl_getfl, fcntl_setfl},
    io::Errno,
};
use std::{
    fs::{self, File, Metadata, OpenOptions},
    io,
    os::unix::fs::{FileExt, FileTypeExt, MetadataExt, OpenOptionsExt, fchown},
    path::{Path, PathBuf},
};

/// A file or a named pipe that lines are appended to.
pub struct LogFile {
    path: PathBuf,
    writer: LineWriter<File>,
    /// Whether the last attempt to follow the path failed.
    is_astray: bool,
}

impl LogFile {
    /// Opens `path`, or creates it with `mode`.
    ///
    /// # Errors
    /// When it cannot be opened for appending.
    pub fn open(path: &Path, mode: u32) -> io::Result<LogFile> {
        let file = OpenOptions::new().append(true).create(true).mode(mode).open(path)?;
        Ok(LogFile::of(path, file))
    }

    /// As [`LogFile::open`], but `None` instead of waiting for the reader of a named pipe.
    ///
    /// # Errors
    /// As [`LogFile::open`].
    pub fn try_open(path: &Path, mode: u32) -> io::Result<Option<LogFile>> {
        match open_at_once(OpenOptions::new().append(true).create(true).mode(mode), path) {
            Ok(file) => Ok(Some(LogFile::of(path, file))),
            Err(error)
                if Errno::from_io_error(&error) == Some(Errno::NXIO)
                    && fs::metadata(path).is_ok_and(|file| file.file_type().is_fifo()) =>
            {
                Ok(None)
            }
            Err(error) => Err(error),
        }
    }

    fn of(path: &Path, file: File) -> LogFile {
        LogFile { path: path.to_owned(), writer: writer(path, file), is_astray: false }
    }

    /// Appends `lines` to the file that is at the path now, or to the previous one while that cannot be
    /// opened.
    ///
    /// # Errors
    /// When the write fails. `lines` then holds the lines that are lost.
    pub fn append(&mut self, lines: &mut &[u8]) -> io::Result<()> {
        self.follow();
        self.write(lines)
    }

    /// Appends to the open file, wherever it is.
    pub(super) fn write(&mut self, lines: &mut &[u8]) -> io::Result<()> {
        self.writer.write(lines)
    }

    /// The size of the open file; 0 for a pipe or a device.
    pub(super) fn size(&self) -> u64 {
        self.writer.size()
    }

    /// Switches to the file at the path, if that is another. A failure is logged once.
    pub(super) fn follow(&mut self) {
        let followed = self.reopen_if_moved();
        if let Err(error) = &followed
            && !self.is_astray
        {
            let file = self.path.display();
            tracing::warn!(%file, %error, "failed to reopen a log file; writing to the previous one");
        }
        self.is_astray = followed.is_err();
    }

    /// As [`LogFile::follow`]. A new file gets the mode and owner of the previous one.
    pub(super) fn reopen_if_moved(&mut self) -> io::Result<()> {
        let open = self.writer.file.metadata();
        let file = match (fs::metadata(&self.path), open) {
            (Ok(named), Ok(open)) if (named.dev(), named.ino()) == (open.dev(), open.ino()) => return Ok(()),
            (Ok(_), _) => open_at_once(OpenOptions::new().append(true), &self.path)?,
            // A pipe is for its reader to create.
            (Err(error), Ok(open)) if error.kind() != io::ErrorKind::NotFound || !open.is_file() => {
                return Err(error);
            }
            (Err(_), open) => {
                self.path.parent().map(fs::create_dir_all).transpose()?;
                create_like(&self.path, open.ok().as_ref())?
            }
        };
        // The last chance to complete a torn line.
        let _ = self.write(&mut &[][..]);
        self.writer = writer(&self.path, file);
        Ok(())
    }
}

/// Opens `path`, but fails with `ENXIO` instead of waiting for the reader of a named pipe. Writes block as
/// usual.
fn open_at_once(options: &mut OpenOptions, path: &Path) -> io::Result<File> {
    let file = options.custom_flags(OFlags::NONBLOCK.bits().cast_signed()).open(path)?;
    fcntl_setfl(&file, fcntl_getfl(&file)? - OFlags::NONBLOCK)?;
    Ok(file)
}

/// A writer that begins on a new line, even if an earlier process has left a torn one.
fn writer(path: &Path, file: File) -> LineWriter<File> {
    let mut writer = LineWriter::new(file);
    let mut last = [0];
    if let Some(offset) = writer.size().checked_sub(1)
        && File::open(path).and_then(|file| file.read_exact_at(&mut last, offset)).is_ok()
        && last != *b"\n"
    {
        writer.tear(b"\n");
    }
    writer
}

/// Opens or creates a file for appending, with the mode, group and owner of `model` as far as this process
/// may set them.
pub(super) fn create_like(path: &Path, model: Option<&Metadata>) -> io::Result<File> {
    let file = open_at_once(OpenOptions::new().append(true).create(true).mode(0o600), path)?;
    if let Some(model) = model {
        // Only root may give a file away, and some file systems have no modes. The log matters more.
        let _ = fchown(&file, None, Some(model.gid()));
        let _ = file.set_permissions(model.permissions());
        let _ = fchown(&file, Some(model.uid()), None);
    }
    Ok(file)
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::os::unix::fs::PermissionsExt;

    #[test]
    fn lines_follow_the_path_and_stay_in_the_old_file_while_it_is_blocked() -> io::Result<()> {
        let dir = tempfile::tempdir()?;
        let directory = dir.path().join("logs");
        let moved = dir.path().join("moved");
        let path = directory.join("log");
        fs::create_dir(&directory)?;
        fs::write(&path, "torn")?;
        fs::set_permissions(&path, fs::Permissions::from_mode(0o640))?;
        let mut log = LogFile::open(&path, 0o600)?;
        log.append(&mut &b"1\n"[..])?;

        fs::rename(&directory, &moved)?;
        fs::write(&directory, "not a directory")?;
        log.append(&mut &b"2\n"[..])?;
        fs::remove_file(&directory)?;
        log.append(&mut &b"3\n"[..])?;
        assert_eq!(fs::read_to_string(moved.join("log"))?, "torn\n1\n2\n");
        assert_eq!(fs::read_to_string(&path)?, "3\n");
        assert_eq!(fs::metadata(&path)?.mode() & 0o777, 0o640);

        fs::remove_file(&path)?;
        fs::write(&path, "")?;
        log.append(&mut &b"4\n"[..])?;
        assert_eq!(fs::read_to_string(&path)?, "4\n");
        Ok(())
    }

    #[test]
    fn a_new_pipe_gets_the_lines_once_it_has_a_reader() -> io::Result<()> {
        let dir = tempfile::tempdir()?;
        let path = dir.path().join("log");
        let moved = dir.path().join("moved");
        let mut log = LogFile::open(&path, 0o600)?;
        fs::rename(&path, &moved)?;
        assert!(std::process::Command::new("mkfifo").arg(&path).status()?.success());
        log.append(&mut &b"1\n"[..])?;
        assert_eq!(fs::read_to_string(&moved)?, "1\n");

        let mut reader = open_at_once(OpenOptions::new().read(true), &path)?;
        log.append(&mut &b"2\n"[..])?;
        let mut line = [0; 2];
        io::Read::read_exact(&mut reader, &mut line)?;
        assert_eq!(line, *b"2\n");
        assert!(!fcntl_getfl(&log.writer.file)?.contains(OFlags::NONBLOCK));
        Ok(())
    }
}
