//! Splits one level of a protobuf message into its fields.

use crate::Error;
use prost::encoding::{WireType, decode_key, decode_varint};

/// A field's value, without its type.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Wire<'a> {
    Varint(u64),
    Fixed(u64),
    Bytes(&'a [u8]),
}

/// One occurrence of a field, with its number.
pub(crate) type Entry<'a> = (u32, Wire<'a>);

/// The fields of a message, sorted by number; those of one number keep their order.
pub(crate) struct Fields<'a>(Vec<Entry<'a>>);

impl<'a> Fields<'a> {
    pub(crate) fn parse(mut rest: &'a [u8]) -> Result<Self, Error> {
        let mut entries = Vec::new();
        while !rest.is_empty() {
            entries.push(next(&mut rest).ok_or(Error::Protobuf)?);
        }
        entries.sort_by_key(|(number, _)| *number);
        Ok(Fields(entries))
    }

    /// Each number with its occurrences, of which there is at least one.
    pub(crate) fn groups(&self) -> impl Iterator<Item = (u32, &[Entry<'a>])> {
        self.0.chunk_by(|a, b| a.0 == b.0).map(|group| (group[0].0, group))
    }

    /// The occurrences of one field.
    pub(crate) fn all(&self, number: u32) -> &[Entry<'a>] {
        let from = &self.0[self.0.partition_point(|entry| entry.0 < number)..];
        &from[..from.partition_point(|entry| entry.0 == number)]
    }

    pub(crate) fn last(&self, number: u32) -> Option<Wire<'a>> {
        self.all(number).last().map(|(_, wire)| *wire)
    }

    pub(crate) fn bytes(&self, number: u32) -> Option<&'a [u8]> {
        if let Some(Wire::Bytes(bytes)) = self.last(number) { Some(bytes) } else { None }
    }

    /// A signed integer; 0 if absent.
    pub(crate) fn int(&self, number: u32) -> i64 {
        if let Some(Wire::Varint(value)) = self.last(number) { value.cast_signed() } else { 0 }
    }
}

fn next<'a>(rest: &mut &'a [u8]) -> Option<Entry<'a>> {
    let (number, wire_type) = decode_key(rest).ok()?;
    let little_endian = |bytes: &[u8]| bytes.iter().rfold(0, |sum, byte| (sum << 8) | u64::from(*byte));
    let wire = match wire_type {
        WireType::Varint => Wire::Varint(decode_varint(rest).ok()?),
        WireType::ThirtyTwoBit => Wire::Fixed(little_endian(rest.split_off(..4)?)),
        WireType::SixtyFourBit => Wire::Fixed(little_endian(rest.split_off(..8)?)),
        WireType::LengthDelimited => {
            let length = usize::try_from(decode_varint(rest).ok()?).ok()?;
            Wire::Bytes(rest.split_off(..length)?)
        }
        WireType::StartGroup | WireType::EndGroup => return None,
    };
    Some((number, wire))
}
