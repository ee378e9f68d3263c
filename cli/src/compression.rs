//! Compressed backups, in the formats of `zstd` and `gzip`.
//!
//! A backup is written in the format that its name asks for, and read in the format that its content shows. A database
//! is read in random order, so a compressed one is first unpacked to a temporary file.

use crate::{args::Failure, exit, go::os_error, progress};
use flate2::{bufread::MultiGzDecoder, write::GzEncoder};
use indicatif::ProgressFinish;
use oxetcd_storage_bolt::{Error as BoltError, Reader};
use std::{
    fs::File,
    io::{self, BufRead, BufReader, Read, Seek as _, Write},
    os::fd::AsRawFd as _,
    path::{Path, PathBuf},
};

/// The unit of unpacking. The first piece holds both meta pages of any database.
const PIECE_BYTES: usize = 1 << 20;
/// The largest window that `zstd --long` can use, which is 2 GiB.
const WINDOW_LOG: u32 = 31;

/// Writes a backup.
pub(crate) enum Packer<W: Write> {
    Plain(W),
    Zstd(zstd::Encoder<'static, W>),
    Gzip(GzEncoder<W>),
}

impl<W: Write> Packer<W> {
    /// Compresses if `name` ends in `.zst` or `.gz`.
    pub(crate) fn new(name: &Path, output: W) -> io::Result<Self> {
        let extension = name.extension().unwrap_or_default();
        if extension.eq_ignore_ascii_case("zst") {
            let mut encoder = zstd::Encoder::new(output, zstd::DEFAULT_COMPRESSION_LEVEL)?;
            encoder.include_checksum(true)?;
            Ok(Packer::Zstd(encoder))
        } else if extension.eq_ignore_ascii_case("gz") {
            // The member cannot reuse free pages until the download ends, and gzip's default level is slow.
            Ok(Packer::Gzip(GzEncoder::new(output, flate2::Compression::fast())))
        } else {
            Ok(Packer::Plain(output))
        }
    }

    pub(crate) fn write_all(&mut self, bytes: &[u8]) -> io::Result<()> {
        match self {
            Packer::Plain(output) => output.write_all(bytes),
            Packer::Zstd(encoder) => encoder.write_all(bytes),
            Packer::Gzip(encoder) => encoder.write_all(bytes),
        }
    }

    /// Writes what the compressor still holds. The backup is incomplete without this.
    pub(crate) fn finish(self) -> io::Result<W> {
        match self {
            Packer::Plain(output) => Ok(output),
            Packer::Zstd(encoder) => encoder.finish(),
            Packer::Gzip(encoder) => encoder.finish(),
        }
    }
}

/// Replaces a plain backup by a compressed one, if its name asks for that.
#[cfg(feature = "archive")]
pub(crate) fn pack_in_place(path: &Path) -> io::Result<()> {
    if matches!(Packer::new(path, io::sink())?, Packer::Plain(_)) {
        return Ok(());
    }
    let packed = oxetcd_fs::Replacement::begin_backup(path)?;
    let mut packer = Packer::new(path, packed.file())?;
    let mut plain = BufReader::with_capacity(PIECE_BYTES, File::open(path)?);
    while let piece @ [_, ..] = plain.fill_buf()? {
        let length = piece.len();
        packer.write_all(piece)?;
        plain.consume(length);
    }
    packer.finish()?;
    Ok(packed.commit()?)
}

#[derive(Debug, thiserror::Error)]
enum UnpackError {
    #[error("cannot decompress {}, which may be damaged or truncated: {}", .path.display(), os_error(.source))]
    Read { path: PathBuf, source: io::Error },
    #[error(
        "cannot unpack {} to a temporary file in {}: {}. Set TMPDIR to a directory with room for the database",
        .path.display(), .dir.display(), os_error(.source)
    )]
    Write { path: PathBuf, dir: PathBuf, source: io::Error },
}

/// Runs `work` on the uncompressed form of `path`, which may be any file or directory.
///
/// A compressed file is unpacked in `$TMPDIR`. Without that variable, it is unpacked on the file system of `target` if
/// there is one, because `/tmp` is often small or read-only.
pub(crate) async fn with_unpacked<T>(
    path: &Path,
    target: Option<&Path>,
    work: impl AsyncFnOnce(&Path) -> Result<T, Failure>,
) -> Result<T, Failure> {
    let dir = match target.map(std::path::absolute) {
        Some(Ok(target)) if std::env::var_os("TMPDIR").is_none() => {
            target.ancestors().find(|dir| dir.is_dir()).unwrap_or(&target).to_owned()
        }
        _ => std::env::temp_dir(),
    };
    let Some(file) = unpack(path, &dir).map_err(|error| Failure::new(exit::ERROR, error))? else {
        return work(path).await;
    };
    let (alias, name) = (alias(&file), path.display().to_string());
    let outcome = work(Path::new(&alias)).await;
    outcome.map_err(|failure| failure.reworded(|message| message.replace(&alias, &name)))
}

/// The path that opens `file` again.
fn alias(file: &File) -> String {
    format!("/dev/fd/{}", file.as_raw_fd())
}

/// Returns `None` unless `path` is a compressed file. The copy has no name, so that not even a killed process leaves
/// the backup's secrets behind.
fn unpack(path: &Path, dir: &Path) -> Result<Option<File>, UnpackError> {
    let unreadable = |source| UnpackError::Read { path: path.to_owned(), source };
    let unwritable = |source| UnpackError::Write { path: path.to_owned(), dir: dir.to_owned(), source };
    // The command itself reports a file that is missing, or is a pipe.
    if !path.is_file() {
        return Ok(None);
    }
    let Ok(file) = File::open(path) else { return Ok(None) };
    let bar = progress::known_bytes(file.metadata().map_err(unreadable)?.len());
    let bar = bar.with_finish(ProgressFinish::AndClear);
    let mut input = BufReader::with_capacity(PIECE_BYTES, bar.wrap_read(file));
    let mut decoder: Box<dyn Read> = match input.fill_buf().map_err(unreadable)? {
        // The second form is a skippable frame, with which `pzstd` begins.
        [0x28, 0xb5, 0x2f, 0xfd, ..] | [0x50..=0x5f, 0x2a, 0x4d, 0x18, ..] => {
            let mut decoder = zstd::Decoder::with_buffer(input).map_err(unreadable)?;
            decoder.window_log_max(WINDOW_LOG).map_err(unreadable)?;
            Box::new(decoder)
        }
        [0x1f, 0x8b, ..] => Box::new(MultiGzDecoder::new(input)),
        _ => return Ok(None),
    };
    let mut copy = tempfile::tempfile_in(dir).map_err(unwritable)?;
    let mut piece = Vec::with_capacity(PIECE_BYTES);
    for number in 0_u64.. {
        piece.clear();
        if decoder.by_ref().take(PIECE_BYTES as u64).read_to_end(&mut piece).map_err(unreadable)? == 0 {
            break;
        }
        copy.write_all(&piece).map_err(unwritable)?;
        // A large archive of something else must not fill the disk first. The command says what it is.
        if number == 0 && matches!(Reader::open(alias(&copy)), Err(BoltError::NotBolt)) {
            break;
        }
    }
    copy.rewind().map_err(unwritable)?;
    Ok(Some(copy))
}
