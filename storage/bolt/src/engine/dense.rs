//! Writes files without free pages: an empty database, or a defragmented copy.

use crate::{LockedFile, Reader, Result, SeekWriter};
use oxetcd_fs::SyncPace;
use oxetcd_storage::Table;
use std::{
    collections::BTreeSet,
    fs::{self, File, OpenOptions},
    io::{self, Seek, SeekFrom, Write},
    ops::ControlFlow,
    os::unix::fs::OpenOptionsExt,
    path::Path,
};

/// Maximum size of one write. The sync pace is checked between writes.
const WRITE_BYTES: usize = 256 << 10;

/// Writes every table and all buckets of `source`, those of other programs included, to `path`, durably.
///
/// The file is complete and synced on return, so it may be renamed over the database. The caller syncs the
/// directory after that rename. The meta pages have neither a signature nor a token.
pub(super) fn write(path: &Path, source: Option<&Reader<&LockedFile>>) -> Result<LockedFile> {
    let file = create(path)?;
    let mut writer = SeekWriter::new(Paced { file: &file, pace: SyncPace::default() })?;
    let found = source.map(Reader::buckets).transpose()?.unwrap_or_default();
    let tables = Table::ALL.map(|table| table.name().as_bytes());
    for name in found.iter().map(Vec::as_slice).chain(tables).collect::<BTreeSet<_>>() {
        writer.bucket(name)?;
        let Some(source) = source.filter(|_| found.iter().any(|bucket| bucket == name)) else { continue };
        let mut written = Ok(());
        source.scan(name, b"", |key, value| {
            written = writer.put(key, value);
            if written.is_ok() { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
        })?;
        written?;
    }
    writer.finish()?;
    file.sync_all()?;
    LockedFile::open_alone(path)
}

/// Copies the file `from` to `path` byte by byte, durably.
pub(super) fn copy(from: &Path, path: &Path) -> io::Result<()> {
    let file = create(path)?;
    let mut source = io::BufReader::with_capacity(WRITE_BYTES, File::open(from)?);
    io::copy(&mut source, &mut Paced { file: &file, pace: SyncPace::default() })?;
    file.sync_all()
}

/// Creates an empty file. A leftover at `path` is unlinked and not truncated, because it may be open
/// elsewhere, or be a link to another file.
fn create(path: &Path) -> io::Result<File> {
    let _ = fs::remove_file(path);
    OpenOptions::new().write(true).create_new(true).mode(0o600).open(path)
}

/// A file that is synced in small increments, using the disk at most half of the time.
struct Paced<'a> {
    file: &'a File,
    pace: SyncPace,
}

impl Write for Paced<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let written = self.file.write(&bytes[..bytes.len().min(WRITE_BYTES)])?;
        self.pace.sync_and_rest(written, || self.file.sync_data())?;
        Ok(written)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl Seek for Paced<'_> {
    fn seek(&mut self, to: SeekFrom) -> io::Result<u64> {
        self.file.seek(to)
    }
}
