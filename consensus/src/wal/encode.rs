//! Encodes WAL records.
//!
//! A record is stored as a *frame*: a length field of eight bytes, a `walpb.Record`, and zeros up to the next
//! multiple of eight. The field's lower 56 bits hold the record's length. Its top byte is zero, or 0x80 plus
//! the number of padding bytes. Because of this alignment, a length field never spans two sectors, so it
//! reaches the disk completely or not at all.
//!
//! A record's checksum covers the data of all records since the log was created, so a record is valid only
//! after its predecessors. Entries are encoded by hand, straight into the batch's buffer, so that an entry
//! needs no allocation and its payload is copied only once.

use bytes::{BufMut, Bytes};
use prost::Message;
use prost::encoding::encode_varint;

use crate::pb::{raftpb, walpb};

/// Type numbers of records.
pub(crate) const METADATA: i64 = 1;
pub(crate) const ENTRY: i64 = 2;
pub(crate) const STATE: i64 = 3;
pub(crate) const CRC: i64 = 4;
pub(crate) const SNAPSHOT: i64 = 5;

/// The protobuf tags of a `walpb.Record`'s fields.
pub(super) const TYPE_TAG: u8 = 0x08;
pub(super) const CRC_TAG: u8 = 0x10;
pub(super) const DATA_TAG: u8 = 0x1a;

/// The protobuf tags of a `raftpb.Entry`'s fields.
const ENTRY_TYPE_TAG: u8 = 0x08;
const ENTRY_TERM_TAG: u8 = 0x10;
const ENTRY_INDEX_TAG: u8 = 0x18;
const ENTRY_DATA_TAG: u8 = 0x22;

/// Bytes of a frame's length field.
pub(crate) const FRAME_BYTES: usize = 8;

/// Longest encoding of an entry's fields before its payload: four tags, four numbers.
const ENTRY_HEAD_BYTES: usize = 4 * (1 + 10);

/// Longest encoding of a record before its data: the type, the checksum and the data's length, each with its
/// tag.
const RECORD_HEADER_BYTES: usize = 2 + (1 + 5) + (1 + 10);

/// The buffer shrinks to this capacity after a burst.
const KEEP_BUFFER_BYTES: usize = 4 << 20;

/// Collects the frames of a batch.
pub(crate) struct Encoder {
    buffer: Vec<u8>,
    crc: u32,
}

impl Encoder {
    /// Continues a log whose last record had this checksum.
    pub(crate) fn new(crc: u32) -> Encoder {
        Encoder { buffer: Vec::with_capacity(128 << 10), crc }
    }

    /// The frames since the last [`Encoder::clear`].
    pub(crate) fn pending(&self) -> &[u8] {
        &self.buffer
    }

    /// The rolling checksum after the last frame.
    pub(crate) fn crc(&self) -> u32 {
        self.crc
    }

    pub(crate) fn clear(&mut self) {
        self.buffer.clear();
        if self.buffer.capacity() > KEEP_BUFFER_BYTES {
            self.buffer.shrink_to(KEEP_BUFFER_BYTES);
        }
    }

    /// Appends a record that holds the rolling checksum. Such a record begins each segment, and seals the log
    /// at shutdown. It has no data, so it leaves the checksum unchanged, and a seal can be removed without
    /// breaking the chain.
    pub(crate) fn crc_record(&mut self) {
        self.frame(CRC, &[], &[]);
    }

    pub(crate) fn metadata(&mut self, metadata: &[u8]) {
        self.frame(METADATA, metadata, &[]);
    }

    pub(crate) fn hard_state(&mut self, state: &raftpb::HardState) {
        self.frame(STATE, &state.encode_to_vec(), &[]);
    }

    pub(crate) fn snapshot(&mut self, snapshot: &walpb::Snapshot) {
        self.frame(SNAPSHOT, &snapshot.encode_to_vec(), &[]);
    }

    pub(crate) fn entry(&mut self, entry: &raftpb::Entry) {
        let mut head = [0; ENTRY_HEAD_BYTES];
        let mut free = &mut head[..];
        if let Some(kind @ 1..) = entry.r#type {
            put_field(&mut free, ENTRY_TYPE_TAG, kind.unsigned_abs().into());
        }
        if let Some(term) = entry.term {
            put_field(&mut free, ENTRY_TERM_TAG, term);
        }
        if let Some(index) = entry.index {
            put_field(&mut free, ENTRY_INDEX_TAG, index);
        }
        if let Some(data) = &entry.data {
            put_field(&mut free, ENTRY_DATA_TAG, data.len() as u64);
        }
        let head_len = ENTRY_HEAD_BYTES - free.len();
        self.frame(ENTRY, &head[..head_len], entry.data.as_ref().map_or(&[], Bytes::as_ref));
    }

    /// Appends a record whose data is `head` followed by `tail`. Empty data omits the field.
    fn frame(&mut self, kind: i64, head: &[u8], tail: &[u8]) {
        self.crc = crc32c::crc32c_append(crc32c::crc32c_append(self.crc, head), tail);
        let data_len = head.len() + tail.len();
        let mut header = [0; RECORD_HEADER_BYTES];
        let mut free = &mut header[..];
        put_field(&mut free, TYPE_TAG, kind.cast_unsigned());
        put_field(&mut free, CRC_TAG, self.crc.into());
        if data_len > 0 {
            put_field(&mut free, DATA_TAG, data_len as u64);
        }
        let header_len = RECORD_HEADER_BYTES - free.len();
        let record_len = header_len + data_len;
        let padding = record_len.wrapping_neg() % FRAME_BYTES;
        let mut length = record_len as u64;
        if padding != 0 {
            length |= (0x80 | padding as u64) << 56;
        }
        self.buffer.reserve(FRAME_BYTES + record_len + padding);
        self.buffer.extend_from_slice(&length.to_le_bytes());
        self.buffer.extend_from_slice(&header[..header_len]);
        self.buffer.extend_from_slice(head);
        self.buffer.extend_from_slice(tail);
        self.buffer.extend_from_slice(&[0; FRAME_BYTES][..padding]);
    }
}

/// Writes a one-byte protobuf tag and a varint, and advances `free` past them.
fn put_field(free: &mut &mut [u8], tag: u8, value: u64) {
    free.put_u8(tag);
    encode_varint(value, free);
}
