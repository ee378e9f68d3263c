//! The frame header of RFC 9113, section 4.1.

pub(super) const HEAD_BYTES: usize = 9;

pub(super) const DATA: u8 = 0;
pub(super) const HEADERS: u8 = 1;
pub(super) const RST_STREAM: u8 = 3;
pub(super) const GOAWAY: u8 = 7;
pub(super) const CONTINUATION: u8 = 9;

pub(super) const END_STREAM: u8 = 0x1;
pub(super) const END_HEADERS: u8 = 0x4;
const PADDED: u8 = 0x8;
const PRIORITY: u8 = 0x20;

#[derive(Clone, Copy)]
pub(super) struct Head {
    /// The length of the payload.
    pub(super) length: usize,
    pub(super) kind: u8,
    pub(super) flags: u8,
    pub(super) stream: u32,
}

impl Head {
    /// The header at the start of `bytes`, if it is complete.
    pub(super) fn parse(bytes: &[u8]) -> Option<Head> {
        let [high, middle, low, kind, flags, stream @ ..] = *bytes.first_chunk::<HEAD_BYTES>()?;
        let length = u32::from_be_bytes([0, high, middle, low]) as usize;
        Some(Head { length, kind, flags, stream: u32::from_be_bytes(stream) & !(1 << 31) })
    }

    pub(super) fn write(self, out: &mut Vec<u8>) {
        let mut bytes = [0; HEAD_BYTES];
        bytes[..3].copy_from_slice(&(self.length as u32).to_be_bytes()[1..]);
        bytes[3] = self.kind;
        bytes[4] = self.flags;
        bytes[5..].copy_from_slice(&self.stream.to_be_bytes());
        out.extend_from_slice(&bytes);
    }

    /// The payload of a HEADERS frame without padding and priority; `None` if they do not fit into it.
    pub(super) fn fragment(self, mut payload: &[u8]) -> Option<&[u8]> {
        if self.flags & PADDED != 0 {
            let (padding, rest) = payload.split_first()?;
            payload = &rest[..rest.len().checked_sub(usize::from(*padding))?];
        }
        payload.get(if self.flags & PRIORITY != 0 { 5 } else { 0 }..)
    }
}
