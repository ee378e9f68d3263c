//! The configuration file as text: its encoding, and stray characters from editors and web pages.

/// Why a file's bytes are not text.
#[derive(Debug, thiserror::Error)]
pub(super) enum EncodingError {
    #[error("invalid UTF-16")]
    Utf16(#[source] std::string::FromUtf16Error),
    #[error("invalid UTF-8: {0}")]
    Utf8(#[source] std::str::Utf8Error),
}

/// Decodes a file by its byte order mark, or as UTF-8 without one. PowerShell writes UTF-16.
pub(super) fn decoded(bytes: &[u8]) -> Result<String, EncodingError> {
    let wide = |bytes: &[u8], unit: fn([u8; 2]) -> u16| {
        let units = bytes.chunks(2).map(|pair| unit([pair[0], pair.get(1).copied().unwrap_or(0)]));
        String::from_utf16(&units.collect::<Vec<_>>()).map_err(EncodingError::Utf16)
    };
    match bytes {
        [0xff, 0xfe, text @ ..] => wide(text, u16::from_le_bytes),
        [0xfe, 0xff, text @ ..] => wide(text, u16::from_be_bytes),
        [0xef, 0xbb, 0xbf, text @ ..] | text => {
            let text = std::str::from_utf8(text);
            text.map(str::to_owned).map_err(EncodingError::Utf8)
        }
    }
}

/// A hint to append to an error in line `number` (from 1), for causes that the parser's message does not
/// name.
pub(super) fn hint(text: &str, number: u64) -> &'static str {
    let line_at =
        |back| (number as usize).checked_sub(back).and_then(|at| text.lines().nth(at)).unwrap_or_default();
    let line = line_at(1);
    if line.trim_start_matches(' ').starts_with('\t') {
        " (indent with spaces, not tabs)"
    } else if line.contains('\u{a0}') {
        " (the line has a no-break space, U+00A0)"
    } else if line_at(2).contains(":\u{a0}") {
        " (the previous line has a no-break space, U+00A0)"
    } else if line.starts_with("```") {
        " (remove the Markdown fence)"
    } else {
        ""
    }
}
