//! Decodes WAL records, and tells a torn write from corruption.
//!
//! Segments are preallocated with zeros, so a length field of zero ends the log. If the machine stops during
//! a write, the disk may keep any subset of its 512-byte sectors. A **torn** record therefore has at least
//! one sector of zeros. Only bytes that were never reported as durable can be torn, so cutting them off is
//! safe. Any other damage is **corruption**, and cutting it off could lose acknowledged writes.
//!
//! etcd treats as torn any length that points beyond the file, and any invalid record with a sector of zeros.
//! A corrupt length field often looks like that, and all later records would then be cut off silently. But an
//! aligned length field cannot tear, and the record's header repeats the length. So this decoder requires the
//! zeros to begin at or before the first invalid byte, and otherwise reports corruption.
//!
//! One write holds many records, so intact records may follow a torn one, and are cut off with it. A disk
//! that zeroes a synced sector looks the same, and so does damage to a record whose own data has a sector of
//! zeros. etcd's format does not mark where a sync ended, and etcd cuts the log off at such a sector. But
//! [later records can prove a sync](SegmentReader::finds_later_sync), and the server then refuses the log.
//! For the last few writes there is no such proof. The server refuses a log that ends before the applied
//! index, and otherwise relies on the leader's heartbeat to reveal the loss.
//!
//! Bytes that do not form a frame may have overwritten acknowledged records. They are cut off as **junk**
//! only if they follow a **seal**, and no record follows them. A seal is a checksum record that the server
//! writes at shutdown, and that its next startup removes. It shows that the log ended there at that shutdown,
//! but etcd may have appended since.

use std::path::{Path, PathBuf};

use prost::Message;
use prost::encoding::decode_varint;

use super::encode::{CRC, CRC_TAG, DATA_TAG, ENTRY, FRAME_BYTES, METADATA, SNAPSHOT, STATE, TYPE_TAG};
use super::error::{WalError, io_error};
use crate::disk::DiskFile;

/// The unit of atomic disk writes.
const SECTOR_BYTES: u64 = 512;
/// The checksum that a reader starts with if it has not read the previous segment. As in etcd, it is also the
/// checksum of an empty log.
pub(super) const UNKNOWN_CRC: u32 = 0;
/// Size of the read buffer.
const WINDOW_BYTES: usize = 1 << 20;

/// A record's parts.
#[derive(Debug)]
pub(crate) struct Record<'a> {
    pub(crate) kind: i64,
    pub(crate) data: &'a [u8],
    /// Where its frame begins in the segment.
    pub(crate) offset: u64,
    /// Where its frame ends.
    pub(crate) end: u64,
}

impl Record<'_> {
    /// The error for a record of the segment at `path` whose data do not fit its type.
    pub(super) fn wrong_type(&self, path: &Path) -> WalError {
        let reason = "the data of a record do not fit its type";
        WalError::Corrupt { path: path.to_owned(), offset: self.offset, reason }
    }
}

/// The next item in a segment.
#[derive(Debug)]
pub(crate) enum Next<'a> {
    Record(Record<'a>),
    /// The end of the file, or of its written part.
    End,
    /// Bytes that are safe to cut off: a record of which only a part reached the disk, or junk after a seal.
    /// That holds only in the last segment. The earlier ones were synced whole, so a scan refuses this result
    /// there.
    Torn,
}

/// Reads one segment from front to back.
pub(crate) struct SegmentReader {
    file: Box<dyn DiskFile>,
    path: PathBuf,
    /// The file offset at which reading ends.
    len: u64,
    /// The read buffer: the file's bytes from `window_start` on.
    window: Vec<u8>,
    window_start: u64,
    /// The rolling checksum after the last valid record.
    crc: u32,
    /// The file offset of the next frame.
    offset: u64,
    /// The file offset of the last valid record, if that record is a seal.
    seal: Option<u64>,
}

impl SegmentReader {
    /// Starts at the file's beginning, after records whose checksum is `crc`, which may be [`UNKNOWN_CRC`].
    pub(crate) fn new(file: Box<dyn DiskFile>, path: &Path, crc: u32) -> Result<SegmentReader, WalError> {
        let len = file.len().map_err(io_error("read", path))?;
        Ok(SegmentReader {
            file,
            path: path.to_owned(),
            len,
            window: Vec::new(),
            window_start: 0,
            crc,
            offset: 0,
            seal: None,
        })
    }

    /// Reads only `range` of the file, which begins at a record.
    pub(super) fn restrict(&mut self, range: std::ops::Range<u64>) {
        self.offset = range.start;
        self.len = self.len.min(range.end);
    }

    /// The checksum after the last good record.
    pub(crate) fn crc(&self) -> u32 {
        self.crc
    }

    /// Where the last valid record ends. A final seal is excluded, so that a writer that resumes here removes
    /// the seal.
    pub(crate) fn offset(&self) -> u64 {
        self.seal.unwrap_or(self.offset)
    }

    pub(crate) fn into_file(self) -> Box<dyn DiskFile> {
        self.file
    }

    /// An error that names this segment.
    pub(crate) fn corrupt(&self, offset: u64, reason: &'static str) -> WalError {
        WalError::Corrupt { path: self.path.clone(), offset, reason }
    }

    /// Reads and verifies the next record. Corruption is an error, whereas a torn record is not.
    pub(crate) fn next(&mut self) -> Result<Next<'_>, WalError> {
        let offset = self.offset;
        let field = self.bytes(offset, FRAME_BYTES)?;
        let Ok(field) = <[u8; FRAME_BYTES]>::try_from(&self.window[field]) else {
            return Ok(if offset == self.len { Next::End } else { Next::Torn });
        };
        let length = u64::from_le_bytes(field);
        if length == 0 {
            return self.end_of_records();
        }
        let Some((record_len, padded_len)) = split_length(length) else {
            return self.junk_or_corrupt("impossible record length");
        };
        self.read_record(record_len, padded_len)
    }

    /// Reads the record that follows a valid length field.
    fn read_record(&mut self, record_len: u64, padded_len: u64) -> Result<Next<'_>, WalError> {
        let offset = self.offset;
        let start = offset + FRAME_BYTES as u64;
        let available = padded_len.min(self.len.saturating_sub(start));
        let range = self.bytes(start, available as usize)?;
        let body = &self.window[range.clone()];
        let parsed = parse(&body[..body.len().min(record_len as usize)], record_len as usize);
        let cut_short = available < padded_len;
        let found = match parsed {
            Ok(found) if !cut_short => found,
            // The record's header is valid, but the file ends inside the frame, so the checksum is not
            // verified. A sync makes the file's length durable too, so the write of this record never
            // completed, unless something else has shortened the file.
            Ok(_) => return Ok(Next::Torn),
            // The record's header is incomplete because the file ends, or a blank sector explains its first
            // invalid byte.
            Err(at) if at >= body.len() && cut_short => return Ok(Next::Torn),
            Err(at) if is_torn_at(start, body, at) => return Ok(Next::Torn),
            // The length points beyond the file and the body is malformed, so it may not be a length at all.
            Err(_) if cut_short => return self.junk_or_corrupt("malformed record"),
            Err(_) => return Err(self.corrupt(offset, "malformed record")),
        };
        let data = range.start + found.data.start..range.start + found.data.end;
        if let Err(error) = self.verify_checksum(&found, data.clone()) {
            // A checksum does not say which byte is wrong, so any blank sector can explain the mismatch.
            // The range includes the padding, but padding alone never makes a blank sector: frames are
            // aligned to 8 bytes, so the padding shares its sector with the record's last byte.
            let torn = first_blank_sector(start, &self.window[range]).is_some();
            return if torn { Ok(Next::Torn) } else { Err(error) };
        }
        self.offset = start + padded_len;
        // The checksum record at offset 0 belongs to the segment's header.
        let is_seal = found.kind == CRC && offset > 0;
        self.seal = is_seal.then_some(offset);
        Ok(Next::Record(Record { kind: found.kind, data: &self.window[data], offset, end: self.offset }))
    }

    /// Verifies a record's checksum and advances the rolling CRC.
    fn verify_checksum(&mut self, found: &Parsed, data: std::ops::Range<usize>) -> Result<(), WalError> {
        if found.kind == CRC {
            if self.crc != UNKNOWN_CRC && self.crc != found.crc {
                return Err(self.corrupt(self.offset, "does not continue the previous segment"));
            }
            self.crc = found.crc;
            return Ok(());
        }
        let crc = crc32c::crc32c_append(self.crc, &self.window[data]);
        // The first record of a segment is normally a checksum record. But etcd appends to an empty segment
        // without writing that header, and such a first record can be verified only by a reader that has read
        // the previous segment.
        let is_verifiable = self.offset > 0 || self.crc != UNKNOWN_CRC;
        if is_verifiable && crc != found.crc {
            return Err(self.corrupt(self.offset, "checksum mismatch"));
        }
        self.crc = found.crc;
        Ok(())
    }

    /// Handles a length of zero. It marks the end of the log only if the rest of its sector is zero too.
    /// Sectors are written atomically, so other bytes there mean that the length was overwritten.
    ///
    /// Later sectors are not examined. They may hold parts of an incomplete write, which opening the log for
    /// writing removes.
    fn end_of_records(&mut self) -> Result<Next<'_>, WalError> {
        let rest = SECTOR_BYTES - self.offset % SECTOR_BYTES;
        let range = self.bytes(self.offset, rest as usize)?;
        match self.window[range].iter().all(|&byte| byte == 0) {
            true => Ok(Next::End),
            false => self.junk_or_corrupt("a record without a length"),
        }
    }

    /// Handles bytes that do not form a frame. They are junk only if a seal precedes them and no record
    /// follows them.
    ///
    /// The seal alone is no proof, because etcd appends after a seal without removing it.
    fn junk_or_corrupt(&mut self, reason: &'static str) -> Result<Next<'_>, WalError> {
        let is_junk = self.seal.is_some() && !self.has_later_record()?;
        if is_junk { Ok(Next::Torn) } else { Err(self.corrupt(self.offset, reason)) }
    }

    /// Whether records after `end`, where the valid records end, prove that the damage there had been synced.
    ///
    /// The writer must sync each append that has entries before it begins the next. An append is its entries
    /// and then its hard state. So if an entry, a hard state and one more record follow the damage, that last
    /// record belongs to a later append, and all before it was durable. A commit index alone proves nothing,
    /// because a follower writes entries together with the commit index that covers them.
    pub(super) fn finds_later_sync(&mut self, end: u64) -> Result<bool, WalError> {
        const FRAME: u64 = FRAME_BYTES as u64;
        let mut at = end + FRAME;
        let mut blank_bytes = 0;
        // The unused rest of the segment is zeros, and would take long to read.
        while at < self.len && blank_bytes < WINDOW_BYTES {
            let range = self.bytes(at, SECTOR_BYTES as usize)?;
            let ahead = &self.window[range];
            if ahead == [0; SECTOR_BYTES as usize] {
                at += SECTOR_BYTES;
                blank_bytes += ahead.len();
                continue;
            }
            blank_bytes = 0;
            let length = ahead.first_chunk().and_then(|field| split_length(u64::from_le_bytes(*field)));
            let body = ahead.get(FRAME_BYTES..).filter(|body| looks_like_record(body));
            at += FRAME;
            // This record cannot be verified without its predecessor, but its checksum verifies the next ones.
            if let Some(((_, padded_len), (crc, _))) =
                length.zip(body.and_then(|body| get_varint(&body[3..]).ok()))
            {
                self.offset = at + padded_len;
                self.crc = crc as u32;
                let mut expected = &[ENTRY, STATE][..];
                while let Ok(Next::Record(record)) = self.next() {
                    match expected.split_first() {
                        Some((kind, rest)) if *kind == record.kind => expected = rest,
                        Some(_) => {}
                        None => return Ok(true),
                    }
                    at = record.end;
                }
            }
        }
        Ok(false)
    }

    /// Whether a record seems to begin at any aligned offset in the rest of the segment.
    fn has_later_record(&mut self) -> Result<bool, WalError> {
        for at in (self.offset + FRAME_BYTES as u64..self.len).step_by(FRAME_BYTES) {
            let range = self.bytes(at, 2 * FRAME_BYTES)?;
            if looks_like_record(&self.window[range]) {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Buffers up to `len` bytes at `offset`, and returns their range in the window.
    fn bytes(&mut self, offset: u64, len: usize) -> Result<std::ops::Range<usize>, WalError> {
        let remaining = usize::try_from(self.len.saturating_sub(offset)).unwrap_or(usize::MAX);
        let wanted = len.min(remaining);
        let window_end = self.window_start + self.window.len() as u64;
        let is_buffered = offset >= self.window_start && offset + wanted as u64 <= window_end;
        if !is_buffered {
            let read_ahead = remaining.min(WINDOW_BYTES);
            self.fill_window(offset, wanted.max(read_ahead))?;
        }
        let start = (offset - self.window_start) as usize;
        Ok(start..(start + wanted).min(self.window.len()))
    }

    /// Replaces the window by `len` bytes at `offset`, or by fewer if the file ends before.
    fn fill_window(&mut self, offset: u64, len: usize) -> Result<(), WalError> {
        self.window.resize(len, 0);
        self.window_start = offset;
        let mut filled = 0;
        while filled < len {
            let read = self.file.read_at(&mut self.window[filled..], offset + filled as u64);
            match read.map_err(io_error("read", &self.path))? {
                0 => break,
                count => filled += count,
            }
        }
        self.window.truncate(filled);
        Ok(())
    }
}

/// Decodes a record's message, which must span all of the record's data. No checksum covers the record's
/// type, so this check has to catch a type that was changed by a flipped bit.
///
/// It cannot tell a hard state from an entry without data, because both consist of three varints. Replay
/// tells those apart by their values.
pub(super) fn decode<M: Message + Default>(record: &Record<'_>, path: &Path) -> Result<M, WalError> {
    match M::decode(record.data) {
        Ok(message) if message.encoded_len() == record.data.len() => Ok(message),
        _ => Err(record.wrong_type(path)),
    }
}

/// Splits a length field into the record's length and its padded length; `None` if it is invalid.
fn split_length(field: u64) -> Option<(u64, u64)> {
    let record_len = field & ((1 << 56) - 1);
    let padding = record_len.wrapping_neg() % FRAME_BYTES as u64;
    let top = if padding == 0 { 0 } else { 0x80 | padding };
    (record_len > 0 && field >> 56 == top).then_some((record_len, record_len + padding))
}

/// Whether `bytes` begin like a record: with a known type, a checksum, and the tag of the data.
fn looks_like_record(bytes: &[u8]) -> bool {
    let [TYPE_TAG, kind, CRC_TAG, rest @ ..] = bytes else { return false };
    let Ok((_, crc_len)) = get_varint(rest) else { return false };
    (METADATA..=SNAPSHOT).contains(&i64::from(*kind)) && rest.get(crc_len) == Some(&DATA_TAG)
}

/// The fields of a record whose checksum is not verified yet. `data` is a range within the record.
struct Parsed {
    kind: i64,
    crc: u32,
    data: std::ops::Range<usize>,
}

/// Parses a record of `record_len` bytes, of which `bytes` are available. The error is the position of the
/// first invalid byte, or `bytes.len()` if the record is only truncated.
fn parse(bytes: &[u8], record_len: usize) -> Result<Parsed, usize> {
    let mut at = 0;
    let mut field = |tag: u8| -> Result<Option<u64>, usize> {
        if bytes.get(at) != Some(&tag) {
            return Ok(None);
        }
        let (value, len) = get_varint(&bytes[at + 1..]).map_err(|bad| at + 1 + bad)?;
        at += 1 + len;
        Ok(Some(value))
    };
    let kind = field(TYPE_TAG)?.unwrap_or(0).cast_signed();
    // Zeros cannot enlarge a varint, so an oversized checksum is never a torn write. Position 1 lies in the
    // sector of the first tag, which is not blank, so `is_torn_at` rejects it.
    let crc = u32::try_from(field(CRC_TAG)?.unwrap_or(0)).map_err(|_| 1usize)?;
    let data_len = field(DATA_TAG)?;
    let end = at.checked_add(usize::try_from(data_len.unwrap_or(0)).unwrap_or(usize::MAX));
    match (end == Some(record_len), data_len) {
        (true, _) => Ok(Parsed { kind, crc, data: at..record_len }),
        // The data's length contradicts the frame's length. The last byte of the data's length counts as the
        // invalid byte.
        (false, Some(_)) => Err(at - 1),
        // The data field is missing, or another field is in its place.
        (false, None) => Err(at),
    }
}

/// Returns a varint and its length. The error is the position of the invalid byte.
fn get_varint(bytes: &[u8]) -> Result<(u64, usize), usize> {
    let mut rest = bytes;
    decode_varint(&mut rest).map(|value| (value, bytes.len() - rest.len())).map_err(|_| {
        let longest = &bytes[..bytes.len().min(10)];
        longest.iter().position(|&byte| byte < 0x80).unwrap_or(longest.len())
    })
}

/// The position in `body`, which is at file offset `start`, of the first all-zero sector. Only the part of a
/// sector within `body` counts, because the rest belongs to other frames.
fn first_blank_sector(start: u64, body: &[u8]) -> Option<usize> {
    let mut at = 0;
    while at < body.len() {
        let left = (SECTOR_BYTES - (start + at as u64) % SECTOR_BYTES) as usize;
        let end = (at + left).min(body.len());
        if body[at..end].iter().all(|&byte| byte == 0) {
            return Some(at);
        }
        at = end;
    }
    None
}

/// Whether a torn write explains the invalid byte at position `invalid` of `body`: a blank sector begins at
/// or before it.
fn is_torn_at(start: u64, body: &[u8], invalid: usize) -> bool {
    first_blank_sector(start, body).is_some_and(|blank| blank <= invalid)
}
