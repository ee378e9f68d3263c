//! Feeds a file to the JSON parser: counts its lines, limits each value, and joins concatenated files.

use std::{
    cell::Cell,
    io::{self, BufReader, ErrorKind, Read},
};

const UTF8_MARK: [u8; 3] = [0xef, 0xbb, 0xbf];

/// How far the parser has read, and may read.
#[derive(Default)]
pub(super) struct Position {
    /// The line of the last byte; 0 before the first.
    pub(super) line: Cell<u64>,
    /// The bytes that may still be read, line ends aside. The next is [`ErrorKind::FileTooLarge`].
    pub(super) allowance: Cell<usize>,
}

/// Yields UTF-8 one byte at a time, as serde_json reads it, and counts lines. Undecodable input is
/// [`ErrorKind::InvalidData`].
pub(super) struct Text<'a, R> {
    bytes: io::Bytes<BufReader<R>>,
    line: &'a Cell<u64>,
    allowance: &'a Cell<usize>,
    is_line_start: bool,
}

impl<'a, R: Read> Text<'a, R> {
    pub(super) fn new(utf8: R, Position { line, allowance }: &'a Position) -> Self {
        Text { bytes: BufReader::new(utf8).bytes(), line, allowance, is_line_start: true }
    }

    /// The first byte of a line, after a byte order mark. Concatenated files have one each.
    fn begin_line(&mut self, first: u8) -> io::Result<Option<u8>> {
        self.line.set(self.line.get() + 1);
        match first {
            0xef => match self.bytes.by_ref().take(2).collect::<io::Result<Vec<_>>>()? {
                rest if rest == UTF8_MARK[1..] => self.bytes.next().transpose(),
                _ => Err(ErrorKind::InvalidData.into()),
            },
            // Ctrl+Z, which `copy` appends on Windows.
            0x1a => self.bytes.next().transpose(),
            b'\t' | b'\n' | b'\r' | b' '.. => Ok(Some(first)),
            _ => Err(ErrorKind::InvalidData.into()),
        }
    }
}

impl<R: Read> Read for Text<'_, R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let [slot, ..] = buffer else { return Ok(0) };
        let byte = match self.bytes.next() {
            Some(Err(error)) => {
                self.line.set(self.line.get() + u64::from(self.is_line_start));
                return Err(error);
            }
            Some(Ok(first)) if self.is_line_start => self.begin_line(first)?,
            Some(Ok(byte)) => Some(byte),
            None => None,
        };
        let Some(byte) = byte else { return Ok(0) };
        if byte == 0 {
            // UTF-16 without a byte order mark.
            return Err(ErrorKind::InvalidData.into());
        } else if byte != b'\r' && byte != b'\n' {
            self.allowance.set(self.allowance.get().checked_sub(1).ok_or(ErrorKind::FileTooLarge)?);
        }
        (*slot, self.is_line_start) = (byte, byte == b'\n');
        Ok(1)
    }
}
