//! Go's strings are bytes, which need not be UTF-8.

/// `bytes` as Go's JSON encoder shows them: each invalid byte becomes U+FFFD. [`String::from_utf8_lossy`]
/// replaces a truncated sequence of several bytes by one such character.
pub fn replace_invalid(bytes: &[u8]) -> String {
    let mut text = String::with_capacity(bytes.len());
    for chunk in bytes.utf8_chunks() {
        text.push_str(chunk.valid());
        text.extend(chunk.invalid().iter().map(|_| char::REPLACEMENT_CHARACTER));
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_invalid_byte_is_replaced() {
        assert_eq!(replace_invalid("café".as_bytes()), "café");
        assert_eq!(replace_invalid(b"caf\xe9\xa9!"), "caf\u{fffd}\u{fffd}!");
    }
}
