//! A DER reader. Every method returns `None` for input that is truncated, not minimally encoded, or of
//! another type.
//!
//! Like Go, callers mostly ignore what follows the fields they know.

pub(super) const BOOLEAN: u8 = 0x01;
pub(super) const INTEGER: u8 = 0x02;
const BIT_STRING: u8 = 0x03;
pub(super) const OCTET_STRING: u8 = 0x04;
pub(super) const OID: u8 = 0x06;
pub(super) const SEQUENCE: u8 = 0x30;
pub(super) const SET: u8 = 0x31;
/// A whole NULL element.
pub(super) const NULL: &[u8] = &[0x05, 0x00];

/// The tag `[number]` of a primitive value.
pub(super) const fn primitive(number: u8) -> u8 {
    0x80 | number
}

/// The tag `[number]` of a constructed value.
pub(super) const fn constructed(number: u8) -> u8 {
    0xa0 | number
}

/// The unread part of the input.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Reader<'a>(pub(super) &'a [u8]);

impl<'a> Reader<'a> {
    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(super) fn is_at(&self, tag: u8) -> bool {
        self.0.first() == Some(&tag)
    }

    /// Tag and content of the next element.
    pub(super) fn any(&mut self) -> Option<(u8, &'a [u8])> {
        let (length, rest) = match self.0 {
            [tag, ..] if tag & 0x1f == 0x1f => return None,
            [_, short @ 0..=0x7f, rest @ ..] => (usize::from(*short), rest),
            [_, long @ 0x81..=0x84, rest @ ..] => {
                let (digits, rest) = rest.split_at_checked(usize::from(long & 0x7f))?;
                let length = digits.iter().fold(0, |sum, digit| sum << 8 | usize::from(*digit));
                (digits[0] != 0 && length >= 0x80).then_some((length, rest))?
            }
            _ => return None,
        };
        let tag = self.0[0];
        let (content, rest) = rest.split_at_checked(length)?;
        self.0 = rest;
        Some((tag, content))
    }

    /// The next element with its tag and length.
    pub(super) fn encoded(&mut self) -> Option<&'a [u8]> {
        let before = self.0;
        self.any()?;
        Some(&before[..before.len() - self.0.len()])
    }

    pub(super) fn content(&mut self, tag: u8) -> Option<&'a [u8]> {
        self.any().filter(|(found, _)| *found == tag).map(|(_, content)| content)
    }

    pub(super) fn nested(&mut self, tag: u8) -> Option<Reader<'a>> {
        self.content(tag).map(Reader)
    }

    pub(super) fn sequence(&mut self) -> Option<Reader<'a>> {
        self.nested(SEQUENCE)
    }

    /// Calls `read` if the next element has this tag; `Some(None)` if it has not.
    pub(super) fn optional<T>(
        &mut self,
        tag: u8,
        read: impl FnOnce(&mut Self, u8) -> Option<T>,
    ) -> Option<Option<T>> {
        if self.is_at(tag) { read(self, tag).map(Some) } else { Some(None) }
    }

    /// Calls `read` until the input is used up.
    pub(super) fn all<T>(mut self, mut read: impl FnMut(&mut Self) -> Option<T>) -> Option<Vec<T>> {
        std::iter::from_fn(|| (!self.is_empty()).then(|| read(&mut self))).collect()
    }

    /// A `BOOLEAN DEFAULT FALSE`.
    pub(super) fn flag(&mut self) -> Option<bool> {
        match self.optional(BOOLEAN, Self::content)? {
            None | Some([0x00]) => Some(false),
            Some([0xff]) => Some(true),
            Some(_) => None,
        }
    }

    /// An integer of any size, in two's complement.
    pub(super) fn big_integer(&mut self, tag: u8) -> Option<&'a [u8]> {
        self.content(tag)
            .filter(|digits| !matches!(digits, [] | [0x00, 0..0x80, ..] | [0xff, 0x80..=0xff, ..]))
    }

    pub(super) fn integer(&mut self, tag: u8) -> Option<i64> {
        let digits = self.big_integer(tag).filter(|digits| digits.len() <= 8)?;
        let sign = -i64::from(digits[0] >> 7);
        Some(digits.iter().fold(sign, |sum, digit| sum << 8 | i64::from(*digit)))
    }

    /// An integer above zero, without leading zeros.
    pub(super) fn positive(&mut self) -> Option<&'a [u8]> {
        let digits = self.big_integer(INTEGER).filter(|digits| digits[0] < 0x80)?;
        Some(digits.strip_prefix(&[0]).unwrap_or(digits)).filter(|digits| !digits.is_empty())
    }

    /// An object identifier with arcs of any size.
    pub(super) fn big_oid(&mut self) -> Option<&'a [u8]> {
        self.content(OID).filter(|oid| matches!(oid, [.., 0..0x80]) && arcs(oid).all(|arc| arc[0] != 0x80))
    }

    /// An object identifier with arcs of up to 31 bits.
    pub(super) fn oid(&mut self) -> Option<&'a [u8]> {
        self.big_oid().filter(|oid| arcs(oid).all(|arc| arc.len() < 5 || (arc.len() == 5 && arc[0] < 0x88)))
    }

    /// The bytes of a bit string, and how many bits of the last are unused.
    pub(super) fn bits(&mut self) -> Option<(&'a [u8], u8)> {
        let (unused, bytes) = self.content(BIT_STRING)?.split_first()?;
        let zeros = bytes.last().map_or(0, |last| last.trailing_zeros().min(7));
        (u32::from(*unused) <= zeros).then_some((bytes, *unused))
    }

    /// A bit string as a big-endian number: the form of keys and signatures.
    pub(super) fn bits_as_number(&mut self) -> Option<Vec<u8>> {
        let (bytes, unused) = self.bits()?;
        let pairs = [0].iter().chain(bytes).zip(bytes);
        Some(pairs.map(|(high, low)| (u16::from_be_bytes([*high, *low]) >> unused) as u8).collect())
    }
}

fn arcs(oid: &[u8]) -> impl Iterator<Item = &[u8]> {
    oid.split_inclusive(|byte| *byte < 0x80)
}

/// An IA5String's content.
pub(super) fn ascii(bytes: &[u8]) -> Option<&str> {
    str::from_utf8(bytes).ok().filter(|text| text.is_ascii())
}
