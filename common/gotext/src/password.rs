//! Password files, as editors and shells save them.

/// Decodes a file by its byte order mark, or as UTF-8 without one. `None` if it is not text.
pub fn decode(bytes: &[u8]) -> Option<String> {
    let utf16 = |bytes: &[u8], unit: fn([u8; 2]) -> u16| {
        let units: Vec<u16> = bytes.as_chunks().0.iter().copied().map(unit).collect();
        String::from_utf16(&units).ok()
    };
    let text = match bytes {
        [0xff, 0xfe, text @ ..] => utf16(text, u16::from_le_bytes),
        [0xfe, 0xff, text @ ..] => utf16(text, u16::from_be_bytes),
        [0xef, 0xbb, 0xbf, text @ ..] | text => String::from_utf8(text.to_vec()).ok(),
    };
    text.filter(|text| !text.contains('\0'))
}

/// The line that is not blank, with its spaces. `None` unless there is exactly one.
pub fn only_line(text: &str) -> Option<&str> {
    let mut lines = text.split(['\r', '\n']).filter(|line| !line.trim().is_empty());
    lines.next().filter(|_| lines.next().is_none())
}
