//! Writes a [`Frame`] in pieces, so that a large message is never copied whole for each of its watchers.

use crate::Frame;
use bytes::{BufMut, Bytes};

/// Records from this size on are not copied.
const LARGE_BYTES: usize = 16 << 10;

/// The position within a frame that is being written.
#[derive(Debug)]
pub struct FrameWriter {
    frame: Frame,
    /// 0 for the fields before the events, and then two steps per event: its record, and its previous record.
    step: usize,
}

impl Frame {
    /// A writer whose pieces add up to what [`Frame::encode`] writes.
    pub fn into_writer(self) -> FrameWriter {
        FrameWriter { frame: self, step: 0 }
    }
}

impl FrameWriter {
    /// Whether the whole message was written.
    pub fn is_done(&self) -> bool {
        self.step > 2 * self.frame.event_count()
    }

    /// Appends the next piece to `out`, which must be growable. A large record is returned instead of being copied: it
    /// follows what was appended.
    pub fn write_next(&mut self, out: &mut impl BufMut) -> Option<Bytes> {
        if self.is_done() {
            return None;
        }
        self.step += 1;
        let record = self.frame.encode_step(self.step - 1, out)?;
        if record.len() >= LARGE_BYTES {
            return Some(record.clone());
        }
        out.put_slice(record);
        None
    }
}
