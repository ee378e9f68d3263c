//! Finds the headers of HTTP/2 frames in one direction of a connection (RFC 9113, 4.1).

pub(super) const HEADER_BYTES: usize = 9;
/// The size of the text that precedes a client's frames.
pub(super) const CLIENT_PREFACE_BYTES: usize = 24;

pub(super) const DATA: u8 = 0;
pub(super) const HEADERS: u8 = 1;
pub(super) const RST_STREAM: u8 = 3;
pub(super) const SETTINGS: u8 = 4;
pub(super) const PING: u8 = 6;
/// The flag of a ping's response.
pub(super) const ACK: u8 = 1;

pub(super) struct Header {
    pub(super) payload_bytes: u32,
    pub(super) kind: u8,
    pub(super) flags: u8,
    pub(super) stream: u32,
}

pub(super) struct Frames {
    /// The bytes before the next header.
    skip_bytes: usize,
    partial: Vec<u8>,
}

impl Frames {
    pub(super) fn after(skip_bytes: usize) -> Self {
        Frames { skip_bytes, partial: Vec::with_capacity(HEADER_BYTES) }
    }

    /// Consumes `bytes` up to the end of the next header, or all of them.
    pub(super) fn next_header(&mut self, bytes: &mut &[u8]) -> Option<Header> {
        let mut take = |count: usize| bytes.split_off(..count.min(bytes.len())).unwrap_or_default();
        self.skip_bytes -= take(self.skip_bytes).len();
        self.partial.extend(take(HEADER_BYTES - self.partial.len()));
        let [high, middle, low, kind, flags, stream @ ..] = *self.partial.first_chunk::<HEADER_BYTES>()?;
        let payload_bytes = u32::from_be_bytes([0, high, middle, low]);
        self.partial.clear();
        self.skip_bytes = payload_bytes as usize;
        Some(Header { payload_bytes, kind, flags, stream: u32::from_be_bytes(stream) })
    }
}
