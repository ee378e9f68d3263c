//! Writes and verifies the SHA-256 that ends a saved snapshot.
//!
//! Only a file's length says whether it has one: a database fills whole sectors, and a snapshot has 32 bytes
//! more.

use ring::digest::{Context, SHA256};
use std::{
    fs::File,
    io::{self, BufRead, BufReader, Write},
    path::Path,
};

/// Length of the checksum (SHA-256 of the preceding bytes) that ends a snapshot saved by etcdctl.
pub const TRAILER_BYTES: u64 = 32;
const SECTOR_BYTES: u64 = 512;
const READ_BYTES: usize = 1 << 20;

/// Whether a file of this length ends with a checksum: the pages before it fill whole disk sectors.
pub fn has_trailer(file_bytes: u64) -> bool {
    file_bytes % SECTOR_BYTES == TRAILER_BYTES
}

/// The result of verifying a file or a stream.
#[derive(Debug, PartialEq, Eq)]
#[must_use]
pub enum Verdict {
    /// The checksum matches.
    Valid,
    /// There is no checksum, as in a member's database.
    Absent,
    /// Neither a database nor a snapshot has this many bytes.
    BadLength(u64),
    /// The checksum does not match.
    Mismatch {
        /// The stored checksum.
        expected: Vec<u8>,
        /// The computed checksum.
        actual: Vec<u8>,
    },
}

impl Verdict {
    /// The verdict, if the length alone decides it.
    fn of_length(bytes: u64) -> Option<Verdict> {
        match bytes % SECTOR_BYTES {
            TRAILER_BYTES => None,
            0 => Some(Verdict::Absent),
            _ => Some(Verdict::BadLength(bytes)),
        }
    }
}

/// ring's SHA-256 uses vector instructions on a CPU that has none for SHA, where `sha2` has only portable
/// code.
struct Sha256(Context);

impl Default for Sha256 {
    fn default() -> Self {
        Sha256(Context::new(&SHA256))
    }
}

/// Passes a database on to a writer, and appends its checksum.
pub struct Appender<W> {
    out: W,
    sha: Sha256,
}

impl<W> std::fmt::Debug for Appender<W> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Appender").finish_non_exhaustive()
    }
}

impl<W: Write> Appender<W> {
    /// Wraps `out`.
    pub fn new(out: W) -> Self {
        Appender { out, sha: Sha256::default() }
    }

    /// Writes the checksum, flushes, and returns the writer.
    ///
    /// # Errors
    /// When the writer fails.
    pub fn finish(mut self) -> io::Result<W> {
        self.out.write_all(self.sha.0.finish().as_ref())?;
        self.out.flush()?;
        Ok(self.out)
    }
}

impl<W: Write> Write for Appender<W> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.out.write(bytes).inspect(|written| self.sha.0.update(&bytes[..*written]))
    }

    fn flush(&mut self) -> io::Result<()> {
        self.out.flush()
    }
}

/// Verifies a snapshot that arrives in chunks of any size.
#[derive(Default)]
pub struct Verifier {
    sha: Sha256,
    /// The last bytes, which are not hashed yet because they may be the checksum.
    tail: Vec<u8>,
    bytes: u64,
}

impl std::fmt::Debug for Verifier {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Verifier").field("bytes", &self.bytes).finish_non_exhaustive()
    }
}

impl Verifier {
    /// Takes the next chunk.
    pub fn update(&mut self, chunk: &[u8]) {
        self.bytes += chunk.len() as u64;
        self.tail.extend_from_slice(chunk);
        let content_bytes = self.tail.len().saturating_sub(TRAILER_BYTES as usize);
        self.sha.0.update(self.tail.drain(..content_bytes).as_slice());
    }

    /// Ends the stream.
    pub fn finish(self) -> Verdict {
        let actual = self.sha.0.finish().as_ref().to_vec();
        match Verdict::of_length(self.bytes) {
            Some(verdict) => verdict,
            None if actual == self.tail => Verdict::Valid,
            None => Verdict::Mismatch { expected: self.tail, actual },
        }
    }
}

/// Verifies a file; one without a checksum is not read. `progress` receives the size of each read.
///
/// # Errors
/// When the file cannot be read.
pub fn verify(path: &Path, progress: &mut dyn FnMut(u64)) -> io::Result<Verdict> {
    let file = File::open(path)?;
    if let Some(verdict) = Verdict::of_length(file.metadata()?.len()) {
        return Ok(verdict);
    }
    let mut reader = BufReader::with_capacity(READ_BYTES, file);
    let mut verifier = Verifier::default();
    while let read @ 1.. = reader.fill_buf()?.len() {
        verifier.update(reader.buffer());
        reader.consume(read);
        progress(read as u64);
    }
    Ok(verifier.finish())
}

/// Turns a snapshot into a plain database by removing its checksum.
///
/// # Errors
/// When the file cannot be truncated.
pub fn strip(file: &File) -> io::Result<()> {
    file.set_len(file.metadata()?.len().saturating_sub(TRAILER_BYTES))
}
