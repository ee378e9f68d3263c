//! Counts and keys within lines for people.

use crate::go::quote::quote;

/// `1 key`, `2 keys`.
pub(crate) fn counted(count: u64, noun: &str) -> String {
    format!("{count} {noun}{}", if count == 1 { "" } else { "s" })
}

/// `bytes` as they are, or quoted if they could break the line or control a terminal.
pub(crate) fn one_line(bytes: &[u8]) -> String {
    match str::from_utf8(bytes) {
        Ok(text)
            if oxetcd_kube::is_printable(text) && !text.contains(['\t', '\n']) && !text.starts_with('"') =>
        {
            text.to_owned()
        }
        _ => quote(bytes),
    }
}
