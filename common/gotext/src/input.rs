//! Reads files and standard input into memory, up to a limit.
//!
//! A wrong path or an endless pipe must cause an error, and not use up the memory. `docs/limits.md` lists the
//! limits for users.

use std::{
    fs::File,
    io::{self, BufRead, ErrorKind, Read},
    path::Path,
};

/// The most that is read of one input, in MiB.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Limit {
    /// Settings, passwords and secret keys. Parsed YAML takes about 50 times its size.
    Settings = 1,
    /// Certificates and revocation lists.
    Certificates = 64,
    /// A value or a transaction: the largest request that a cluster can replicate.
    Request = 480,
}

impl Limit {
    fn bytes(self) -> u64 {
        (self as u64) << 20
    }

    /// Checks the `length` of what was read.
    ///
    /// # Errors
    /// [`ErrorKind::FileTooLarge`] if it exceeds the limit.
    pub fn check(self, length: usize) -> io::Result<()> {
        if length as u64 <= self.bytes() {
            return Ok(());
        }
        Err(io::Error::new(ErrorKind::FileTooLarge, format!("larger than the limit of {} MiB", self as u64)))
    }

    /// Reads `input` to its end.
    ///
    /// # Errors
    /// When reading fails, or the input exceeds the limit.
    pub fn read(self, input: impl Read) -> io::Result<Vec<u8>> {
        let mut bytes = Vec::new();
        self.check(input.take(self.bytes() + 1).read_to_end(&mut bytes)?)?;
        Ok(bytes)
    }

    /// Reads a file, which may be a pipe or a device.
    ///
    /// # Errors
    /// As [`Limit::read`].
    pub fn read_file(self, path: &Path) -> io::Result<Vec<u8>> {
        self.read(File::open(path)?)
    }

    /// Reads a text file, and [decodes](crate::text::decode) it.
    ///
    /// # Errors
    /// As [`Limit::read`], and when it is not text.
    pub fn read_text(self, path: &Path) -> io::Result<String> {
        crate::text::decode(&self.read_file(path)?).map_err(io::Error::other)
    }

    /// Reads a line, with its line feed unless the input ends first.
    ///
    /// # Errors
    /// As [`Limit::read`].
    pub fn read_line(self, input: impl BufRead) -> io::Result<Vec<u8>> {
        let mut line = Vec::new();
        self.check(input.take(self.bytes() + 1).read_until(b'\n', &mut line)?)?;
        Ok(line)
    }
}
