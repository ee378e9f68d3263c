//! The filter in front of h2. The first byte of the input is the size of each read; the rest follows the
//! preface.
//!
//! If an independent decoder accepts the input, it must find the same in the output, except for invalid
//! authorities.

use crate::MemoryBound;
use http::uri::Authority;
use oxetcd_transport::Filter;
use std::collections::BTreeMap;

/// The heap limit.
pub const MEMORY: MemoryBound = MemoryBound { factor: 16, constant_kib: 16 };

const PREFACE: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";

/// Runs the target; true if the input was a sequence of well-formed frames.
pub fn run(input: &[u8]) -> bool {
    let Some((&read_bytes, frames)) = input.split_first() else { return false };
    let read_bytes = if read_bytes == 0 { usize::MAX } else { usize::from(read_bytes) };
    let output = MEMORY.check(frames, |frames| {
        let mut filter = Filter::default();
        let mut output = Vec::new();
        for read in [PREFACE, frames].concat().chunks(read_bytes) {
            let mut buffer = Vec::new();
            let unchanged = filter.push(read, &mut buffer);
            output.extend(read[..unchanged].iter().chain(&buffer));
        }
        output
    });
    let output = output.strip_prefix(PREFACE).expect("the preface passes");
    let Some(mut expected) = decode(frames) else { return false };
    for event in expected.values_mut().flatten() {
        let Event::Headers { fields, .. } = event else { continue };
        let mut replaced = 0;
        fields.retain_mut(|(name, value)| {
            if name != b":authority" || Authority::try_from(&value[..]).is_ok() {
                return true;
            }
            *value = b"invalid,authority".to_vec();
            replaced += 1;
            replaced <= 2
        });
    }
    assert_eq!(decode(output), Some(expected));
    true
}

#[derive(Debug, PartialEq)]
enum Event {
    Headers { ends_stream: bool, fields: Vec<(Vec<u8>, Vec<u8>)> },
    Byte(u8),
    Other { kind: u8, flags: u8, payload: Vec<u8> },
}

/// Type, flags, stream and payload of the next frame.
fn frame<'a>(rest: &mut &'a [u8]) -> Option<(u8, u8, u32, &'a [u8])> {
    let [high, middle, low, kind, flags, stream @ ..] = *rest.split_off(..9)?.first_chunk::<9>()?;
    let length =
        Some(u32::from_be_bytes([0, high, middle, low]) as usize).filter(|length| *length <= 1 << 14)?;
    Some((kind, flags, u32::from_be_bytes(stream) & !(1 << 31), rest.split_off(..length)?))
}

/// Decodes frames into the events of each stream.
fn decode(mut rest: &[u8]) -> Option<BTreeMap<u32, Vec<Event>>> {
    let mut streams = BTreeMap::<u32, Vec<Event>>::new();
    let mut decoder = loona_hpack::Decoder::new();
    decoder.set_max_allowed_table_size(4096);
    while !rest.is_empty() {
        let (kind, mut flags, stream, mut payload) = frame(&mut rest)?;
        let events = streams.entry(stream).or_default();
        match kind {
            0 if flags == 0 => events.extend(payload.iter().copied().map(Event::Byte)),
            1 => {
                let padding = if flags & 0x8 == 0 { 0 } else { usize::from(*payload.split_off_first()?) };
                let range = if flags & 0x20 == 0 { 0 } else { 5 }..payload.len().checked_sub(padding)?;
                let ends_stream = flags & 0x1 != 0;
                let mut block = payload.get(range)?.to_vec();
                while flags & 0x4 == 0 {
                    let next = frame(&mut rest).filter(|next| (next.0, next.2) == (9, stream))?;
                    block.extend(next.3);
                    flags = next.1;
                }
                events.push(Event::Headers { ends_stream, fields: decoder.decode(&block).ok()? });
            }
            _ => events.push(Event::Other { kind, flags, payload: payload.to_vec() }),
        }
    }
    streams.retain(|_, events| !events.is_empty());
    Some(streams)
}
