//! Keeps stored text from controlling a terminal.

use oxetcd_gotext::words::is_printable;
use std::{borrow::Cow, fmt::Write};

/// `bytes` with control characters, and whatever is not UTF-8, written as in Go's string literals. Tabs and
/// line ends stay.
pub(crate) fn escaped(bytes: &[u8]) -> Cow<'_, [u8]> {
    if str::from_utf8(bytes).is_ok_and(is_printable) {
        return bytes.into();
    }
    let mut text = String::with_capacity(bytes.len());
    for chunk in bytes.utf8_chunks() {
        let mut letters = chunk.valid().chars().peekable();
        while let Some(letter) = letters.next() {
            let ends_line = letter == '\r' && letters.peek() == Some(&'\n');
            let _ = match letter {
                _ if ends_line || is_printable(letter.encode_utf8(&mut [0; 4])) => text.write_char(letter),
                _ if letter.is_ascii() => write!(text, "\\x{:02x}", u32::from(letter)),
                _ => write!(text, "\\u{:04x}", u32::from(letter)),
            };
        }
        for byte in chunk.invalid() {
            let _ = write!(text, "\\x{byte:02x}");
        }
    }
    text.into_bytes().into()
}
