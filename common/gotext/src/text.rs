//! Text files as editors and shells save them: UTF-8, or UTF-16 with a byte order mark, as PowerShell writes it.
//!
//! Nothing is guessed and nothing is replaced. Any other content is an error.

use encoding_rs::{Decoder, DecoderResult, UTF_8};
use std::io::{self, BufRead, BufReader, ErrorKind, Read};

/// The bytes of a file are not text.
#[derive(Debug, thiserror::Error)]
#[error("the file is not text in UTF-8, or in UTF-16 with a byte order mark; save it as UTF-8")]
pub struct NotText;

/// Decodes a whole file, without its byte order mark.
///
/// # Errors
/// When it is invalid, or has a zero byte, as UTF-16 without a mark does.
pub fn decode(bytes: &[u8]) -> Result<String, NotText> {
    io::read_to_string(reader(bytes)).ok().filter(|text| !text.contains('\0')).ok_or(NotText)
}

/// Decodes a file of any size to UTF-8. Invalid input is [`ErrorKind::InvalidData`], after the text before it.
pub fn reader(input: impl Read) -> impl BufRead {
    // The outer buffer always has room for a whole character.
    BufReader::new(Decoding { input: BufReader::new(input), decoder: UTF_8.new_decoder(), end: None })
}

struct Decoding<R> {
    input: BufReader<R>,
    decoder: Decoder,
    /// How the input has ended, once it has.
    end: Option<Result<usize, ErrorKind>>,
}

impl<R: Read> Read for Decoding<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        loop {
            if let Some(end) = self.end {
                return Ok(end?);
            }
            let bytes = self.input.fill_buf()?;
            let is_last = bytes.is_empty();
            let (result, read, written) =
                self.decoder.decode_to_utf8_without_replacement(bytes, buffer, is_last);
            self.input.consume(read);
            self.end = match result {
                DecoderResult::Malformed(..) => Some(Err(ErrorKind::InvalidData)),
                _ => is_last.then_some(Ok(0)),
            };
            if written > 0 {
                return Ok(written);
            }
        }
    }
}

/// The line of a password file that is not blank, with its spaces. `None` unless there is exactly one.
pub fn only_line(text: &str) -> Option<&str> {
    let mut lines = text.split(['\r', '\n']).filter(|line| !line.trim().is_empty());
    lines.next().filter(|_| lines.next().is_none())
}

#[cfg(test)]
mod tests {
    use super::*;

    proptest::proptest! {
        /// A pipe can end a read in the middle of a character or of the mark.
        #[test]
        fn text_is_the_same_however_it_is_saved_and_split(text: String, split in 0..8usize) {
            let marked = format!("\u{feff}{text}");
            let utf16 = |unit: fn(u16) -> [u8; 2]| marked.encode_utf16().flat_map(unit).collect::<Vec<_>>();
            for bytes in [utf16(u16::to_le_bytes), utf16(u16::to_be_bytes), marked.clone().into_bytes()] {
                let (head, tail) = bytes.split_at(split.min(bytes.len()));
                proptest::prop_assert_eq!(&io::read_to_string(reader(head.chain(tail)))?, &text);
            }
        }
    }

    #[test]
    fn other_content_is_an_error() {
        for bytes in [&b"caf\xe9"[..], b"a\0b\0", b"\xff\xfea", b"\xff\xfe\0\xdc", b"\xef\xbb"] {
            assert!(decode(bytes).is_err(), "{bytes:?}");
        }
    }
}
