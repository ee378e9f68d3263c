//! The file of the index cache, format 1. It is a sequence of frames, with little-endian numbers:
//!
//! ```text
//!   frame    kind u8 | length u32 | payload | CRC-32C of the format's name and of all kinds, lengths and payloads so far
//!   kind 1   a block of versions, as `oxetcd_mvcc::internal::index_cache` encodes it
//!   kind 2   the end of a segment: token u128 | revision, compacted revision, bump marker or 0, versions: i64 each
//! ```
//!
//! Segments are appended. A reader stops at the one whose token the database holds, so a torn end does no
//! harm.

use bytes::Buf;
use crc32c::{crc32c, crc32c_append};
use oxetcd_fs::SyncPace;
use oxetcd_mvcc::internal::index_cache::{CachedIndex, Coverage};
use std::{
    fs::File,
    io::{self, BufReader, ErrorKind, Read},
    os::unix::fs::{FileExt, OpenOptionsExt},
    path::Path,
};

/// Begins the running checksum, so that a file of another format fails its first frame.
const FORMAT: &[u8] = b"oxetcd index cache 1";
const BLOCK: u8 = 1;
const SEGMENT_END: u8 = 2;
const SEGMENT_END_BYTES: usize = 48;
/// The largest payload, which bounds the allocation for a damaged length field. A block holds at most 256 KiB
/// plus one key.
const PAYLOAD_BYTES_MAX: usize = 16 << 20;
/// Free space that the cache leaves to the write-ahead log and the database.
pub(super) const SPARE_BYTES: u64 = 256 << 20;

/// A place between two frames.
#[derive(Clone, Copy, Debug)]
struct Position {
    offset: u64,
    crc: u32,
}

impl Position {
    fn start() -> Self {
        Position { offset: 0, crc: crc32c(FORMAT) }
    }

    fn pass(&mut self, header: &[u8], payload: &[u8]) {
        self.crc = crc32c_append(crc32c_append(self.crc, header), payload);
        self.offset += (header.len() + payload.len() + size_of::<u32>()) as u64;
    }
}

/// The end of a segment.
#[derive(Clone, Copy, Debug)]
pub(super) struct SegmentEnd {
    pub(super) token: u128,
    pub(super) coverage: Coverage,
    position: Position,
}

/// Reads the segments up to the one with `token`.
pub(super) fn read(path: &Path, token: u128) -> io::Result<(CachedIndex, SegmentEnd)> {
    let mut file = BufReader::new(File::open(path)?);
    let mut position = Position::start();
    let mut index = CachedIndex::default();
    loop {
        let frame = read_frame(&mut file, &mut position).map_err(|error| match error.kind() {
            ErrorKind::UnexpectedEof => {
                io::Error::other("it is incomplete, or was written for another database")
            }
            _ => error,
        })?;
        match frame {
            (BLOCK, block) if index.add(&block) => {}
            (SEGMENT_END, payload) if payload.len() == SEGMENT_END_BYTES => {
                let mut fields = &payload[..];
                if fields.get_u128_le() == token {
                    let coverage = Coverage {
                        revision: fields.get_i64_le(),
                        compacted: fields.get_i64_le(),
                        bump: Some(fields.get_i64_le()).filter(|revision| *revision != 0),
                        versions: fields.get_u64_le(),
                    };
                    return Ok((index, SegmentEnd { token, coverage, position }));
                }
            }
            _ => return Err(damaged()),
        }
    }
}

fn read_frame(file: &mut impl Read, position: &mut Position) -> io::Result<(u8, Vec<u8>)> {
    let mut header = [0; 5];
    file.read_exact(&mut header)?;
    let [kind, length @ ..] = header;
    let length = u32::from_le_bytes(length) as usize;
    if length > PAYLOAD_BYTES_MAX {
        return Err(damaged());
    }
    let mut payload = vec![0; length];
    let mut crc = [0; 4];
    file.read_exact(&mut payload)?;
    file.read_exact(&mut crc)?;
    position.pass(&header, &payload);
    if u32::from_le_bytes(crc) == position.crc { Ok((kind, payload)) } else { Err(damaged()) }
}

fn damaged() -> io::Error {
    io::Error::other("it is damaged, or of another format")
}

/// Writes one segment.
pub(super) struct SegmentWriter {
    file: File,
    position: Position,
    pace: SyncPace,
}

impl SegmentWriter {
    /// Begins a new file. It holds the names of all keys, so only the owner may read it.
    pub(super) fn create(path: &Path) -> io::Result<Self> {
        let file = File::options().write(true).create_new(true).mode(0o600).open(path)?;
        Ok(SegmentWriter { file, position: Position::start(), pace: SyncPace::default() })
    }

    /// Continues a file after `end`. Fails if it was deleted or replaced since.
    pub(super) fn append(path: &Path, end: &SegmentEnd) -> io::Result<Self> {
        let file = File::options().read(true).write(true).open(path)?;
        let mut crc = [0; 4];
        file.read_exact_at(&mut crc, end.position.offset - size_of::<u32>() as u64)?;
        if u32::from_le_bytes(crc) != end.position.crc {
            return Err(damaged());
        }
        file.set_len(end.position.offset)?;
        Ok(SegmentWriter { file, position: end.position, pace: SyncPace::default() })
    }

    /// Writes a block, unless that would eat into the engine's reserve, below which the engine stops the
    /// member.
    pub(super) fn block(&mut self, block: &[u8], engine_reserve_bytes: u64) -> io::Result<()> {
        let spare_bytes = SPARE_BYTES + engine_reserve_bytes;
        if oxetcd_fs::free_bytes_of(&self.file).is_some_and(|free| free < spare_bytes) {
            let message = format!("the disk has less than {} MiB free", spare_bytes >> 20);
            return Err(io::Error::new(ErrorKind::StorageFull, message));
        }
        self.frame(BLOCK, block)
    }

    /// Ends the segment with a new token, durably.
    pub(super) fn finish(mut self, coverage: Coverage) -> io::Result<SegmentEnd> {
        let token: u128 = rand::random();
        let numbers =
            [coverage.revision, coverage.compacted, coverage.bump.unwrap_or(0), coverage.versions as i64];
        self.frame(
            SEGMENT_END,
            &[&token.to_le_bytes(), numbers.map(i64::to_le_bytes).as_flattened()].concat(),
        )?;
        self.file.sync_data()?;
        Ok(SegmentEnd { token, coverage, position: self.position })
    }

    fn frame(&mut self, kind: u8, payload: &[u8]) -> io::Result<()> {
        let header = [&[kind][..], &(payload.len() as u32).to_le_bytes()].concat();
        let offset = self.position.offset;
        self.position.pass(&header, payload);
        let frame = [&header, payload, &self.position.crc.to_le_bytes()].concat();
        self.file.write_all_at(&frame, offset)?;
        self.pace.sync_if_due(frame.len(), || self.file.sync_data()).map(drop)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_segment_leaves_the_engine_its_reserve() {
        let dir = tempfile::tempdir().unwrap();
        let mut writer = SegmentWriter::create(&dir.path().join("cache")).unwrap();
        writer.block(b"fits", 0).unwrap();
        let free_bytes = oxetcd_fs::free_bytes_of(&writer.file).unwrap();
        assert_eq!(writer.block(b"does not", 2 * free_bytes).unwrap_err().kind(), ErrorKind::StorageFull);
    }
}
