//! Failure messages that fit a screen: tables and values run to megabytes.

use std::fmt::Debug;

/// The first characters of a value's debug form.
pub(super) fn brief(value: impl Debug) -> String {
    const SHOWN: usize = 100;
    let text = format!("{value:?}");
    match text.char_indices().nth(SHOWN) {
        Some((end, _)) => format!("{}... ({} more characters)", &text[..end], text.len() - end),
        None => text,
    }
}

/// Compares two sequences, and describes the first difference only.
pub(super) fn same<T: Debug + PartialEq>(
    what: &str,
    found: impl IntoIterator<Item = T>,
    wanted: impl IntoIterator<Item = T>,
) -> Result<(), String> {
    let (mut found, mut wanted, mut at) = (found.into_iter(), wanted.into_iter(), 0);
    loop {
        match (found.next(), wanted.next()) {
            (None, None) => return Ok(()),
            (found, wanted) if found == wanted => at += 1,
            (found, wanted) => {
                let [found, wanted] = [found, wanted].map(|item| item.map_or("nothing".to_owned(), brief));
                return Err(format!("{what} differs at item {at}\n   found: {found}\n  wanted: {wanted}"));
            }
        }
    }
}
