//! The configuration file as text: its encoding, and characters that editors and web pages bring in.

use oxetcd_gotext::number::parse_uint;

/// The text of a file, whichever encoding its first bytes name. PowerShell writes UTF-16.
pub(super) fn decoded(bytes: &[u8]) -> Result<String, String> {
    let wide = |bytes: &[u8], unit: fn([u8; 2]) -> u16| {
        let units = bytes.chunks(2).map(|pair| unit([pair[0], pair.get(1).copied().unwrap_or(0)]));
        String::from_utf16(&units.collect::<Vec<_>>()).map_err(|_| "it is no whole UTF-16 text".to_owned())
    };
    match bytes {
        [0xff, 0xfe, text @ ..] => wide(text, u16::from_le_bytes),
        [0xfe, 0xff, text @ ..] => wide(text, u16::from_be_bytes),
        [0xef, 0xbb, 0xbf, text @ ..] | text => {
            let text = std::str::from_utf8(text);
            text.map(str::to_owned).map_err(|error| format!("it is no UTF-8 text: {error}"))
        }
    }
}

/// What to append to a syntax error in `line`, where the parser's words do not name the cause.
pub(super) fn hint(line: &str) -> &'static str {
    if line.trim_start_matches(' ').starts_with('\t') {
        " (indent with spaces, not tabs)"
    } else if line.contains('\u{a0}') {
        " (the line has a no-break space, U+00A0)"
    } else if line.starts_with("```") {
        " (remove the Markdown fence)"
    } else {
        ""
    }
}

/// A number in a form that YAML 1.1, which etcd reads, has and this parser has not: `8_000_000_000`, `0644`.
pub(super) fn old_number(text: &str) -> Option<i128> {
    let digits = text.strip_prefix(['-', '+']).unwrap_or(text);
    let is_old = digits.contains('_') || (digits.len() > 1 && digits.starts_with('0'));
    let digits = digits.replace('_', "");
    let number =
        parse_uint(digits.as_bytes(), 0).ok().filter(|_| is_old && text.starts_with(|c: char| c != '_'))?;
    Some(if text.starts_with('-') { -i128::from(number) } else { i128::from(number) })
}
