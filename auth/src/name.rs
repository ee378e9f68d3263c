//! Names of users and roles that are not UTF-8.
//!
//! etcd 3.6 and older accept any bytes as a name, and log them. A member that skipped such an entry, or
//! merged two such names, would judge later requests differently from its peers. So in memory each invalid
//! byte is escaped, as U+FFFF and two hex digits, and the database keeps the original bytes. Unicode reserves
//! U+FFFF for such internal use.

use std::{borrow::Cow, fmt::Write};

const ESCAPE: char = '\u{ffff}';

/// The name in memory. Valid UTF-8 is unchanged.
pub fn from_bytes(bytes: &[u8]) -> Cow<'_, str> {
    if let Ok(name) = std::str::from_utf8(bytes) {
        return name.into();
    }
    let mut name = String::new();
    let escape = |name: &mut String, bytes: &[u8]| {
        // Writing to a string cannot fail.
        let _ = bytes.iter().try_for_each(|byte| write!(name, "{ESCAPE}{byte:02x}"));
    };
    for chunk in bytes.utf8_chunks() {
        for character in chunk.valid().chars() {
            match character {
                ESCAPE => escape(&mut name, ESCAPE.encode_utf8(&mut [0; 4]).as_bytes()),
                _ => name.push(character),
            }
        }
        escape(&mut name, chunk.invalid());
    }
    name.into()
}

/// The inverse of [`from_bytes`].
pub fn to_bytes(name: &str) -> Vec<u8> {
    let unescaped = || {
        let mut parts = name.split(ESCAPE);
        let mut bytes = parts.next()?.as_bytes().to_vec();
        for part in parts {
            let (hex, rest) = part.split_at_checked(2)?;
            bytes.push(u8::from_str_radix(hex, 16).ok()?);
            bytes.extend_from_slice(rest.as_bytes());
        }
        Some(bytes)
    };
    // A valid name may contain U+FFFF too, and then stands for itself.
    unescaped().filter(|bytes| from_bytes(bytes) == name).unwrap_or_else(|| name.into())
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    proptest! {
        #[test]
        fn invalid_names_keep_their_bytes(
            parts in prop::collection::vec(prop::sample::select(vec![&b"\xe9"[..], b"e9", b"\xef\xbf\xbf", b"\xc3"]), 0..6)
        ) {
            let bytes = [&parts.concat()[..], b"\xff"].concat();
            prop_assert_eq!(to_bytes(&from_bytes(&bytes)), bytes);
        }
    }

    #[test]
    fn valid_names_are_unchanged() {
        for name in ["", "café", "a\u{ffff}", "a\u{ffff}41", "\u{ffff}c3\u{ffff}a9"] {
            assert_eq!((&*from_bytes(name.as_bytes()), &to_bytes(name)[..]), (name, name.as_bytes()));
        }
    }
}
