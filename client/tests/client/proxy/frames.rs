//! Finds the gRPC messages in one direction of an HTTP/2 connection.

use super::Direction;

const CLIENT_PREFACE_BYTES: usize = 24;
const DATA: u8 = 0;

/// The position within the current frame.
pub(super) struct Frames {
    header: Vec<u8>,
    skip_bytes: usize,
}

impl Frames {
    pub(super) fn new(direction: Direction) -> Self {
        let skip_bytes = if direction == Direction::Requests { CLIENT_PREFACE_BYTES } else { 0 };
        Frames { header: Vec::new(), skip_bytes }
    }

    /// Takes the next bytes, and returns the offsets at which the payloads of DATA frames begin.
    pub(super) fn messages(&mut self, bytes: &[u8]) -> Vec<usize> {
        let mut offset = 0;
        let mut starts = Vec::new();
        loop {
            let skipped = self.skip_bytes.min(bytes.len() - offset);
            self.skip_bytes -= skipped;
            offset += skipped;
            let Some(byte) = bytes.get(offset) else { return starts };
            self.header.push(*byte);
            offset += 1;
            if let [high, middle, low, kind, _flags, _, _, _, _] = self.header[..] {
                self.skip_bytes = u32::from_be_bytes([0, high, middle, low]) as usize;
                self.header.clear();
                if kind == DATA && self.skip_bytes > 0 {
                    starts.push(offset);
                }
            }
        }
    }
}
