//! Text as editors and Windows save it: UTF-8 or UTF-16, with or without byte order marks.

use std::{
    cell::Cell,
    io::{self, BufReader, Cursor, ErrorKind, Read},
};

const UTF8_MARK: [u8; 3] = [0xef, 0xbb, 0xbf];

/// How far the parser has read, and may read.
#[derive(Default)]
pub(super) struct Position {
    /// The line of the last byte; 0 before the first.
    pub(super) line: Cell<u64>,
    /// The bytes that may still be read, line ends aside. The next is [`ErrorKind::FileTooLarge`].
    pub(super) allowance: Cell<usize>,
    /// The text so far is in UTF-16, or has a byte order mark or a carriage return.
    pub(super) is_from_windows: Cell<bool>,
}

/// Yields UTF-8 one byte at a time, as serde_json reads it, and counts lines. Undecodable input is
/// [`ErrorKind::InvalidData`].
pub(super) struct Text<'a> {
    bytes: io::Bytes<BufReader<Box<dyn Read + 'a>>>,
    line: &'a Cell<u64>,
    allowance: &'a Cell<usize>,
    is_from_windows: &'a Cell<bool>,
    is_line_start: bool,
}

impl<'a> Text<'a> {
    pub(super) fn new(
        mut input: impl Read + 'a,
        Position { line, allowance, is_from_windows }: &'a Position,
    ) -> io::Result<Self> {
        let mut head = Vec::new();
        input.by_ref().take(2).read_to_end(&mut head)?;
        let unit: Option<fn([u8; 2]) -> u16> = match head[..] {
            [0xff, 0xfe] | [1..=0xff, 0] => Some(u16::from_le_bytes),
            [0xfe, 0xff] | [0, 1..=0xff] => Some(u16::from_be_bytes),
            _ => None,
        };
        is_from_windows.set(unit.is_some() || head == UTF8_MARK[..2]);
        let input = Cursor::new(head).chain(input);
        let utf8: Box<dyn Read> = match unit {
            Some(unit) => Box::new(Utf16 { input: BufReader::new(input).bytes(), unit }),
            None => Box::new(input),
        };
        Ok(Text {
            bytes: BufReader::with_capacity(64 << 10, utf8).bytes(),
            line,
            allowance,
            is_from_windows,
            is_line_start: true,
        })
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

impl Read for Text<'_> {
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
        if byte == b'\r' {
            self.is_from_windows.set(true);
        } else if byte != b'\n' {
            self.allowance.set(self.allowance.get().checked_sub(1).ok_or(ErrorKind::FileTooLarge)?);
        }
        (*slot, self.is_line_start) = (byte, byte == b'\n');
        Ok(1)
    }
}

/// Transcodes one character per call, so that an error surfaces on its own line. Libraries replace invalid
/// input instead.
struct Utf16<R> {
    input: io::Bytes<BufReader<R>>,
    unit: fn([u8; 2]) -> u16,
}

impl<R: Read> Utf16<R> {
    fn next_unit(&mut self) -> io::Result<Option<u16>> {
        let Some(first) = self.input.next().transpose()? else { return Ok(None) };
        let second = self.input.next().ok_or(ErrorKind::InvalidData)??;
        Ok(Some((self.unit)([first, second])))
    }
}

impl<R: Read> Read for Utf16<R> {
    /// Reads one character as UTF-8. `buffer` comes from a `BufReader`, so the character always fits.
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let Some(first) = self.next_unit()? else { return Ok(0) };
        let second = if (0xd800..0xdc00).contains(&first) { self.next_unit()? } else { None };
        match char::decode_utf16([first].into_iter().chain(second)).next() {
            Some(Ok(character)) => Ok(character.encode_utf8(buffer).len()),
            _ => Err(ErrorKind::InvalidData.into()),
        }
    }
}
