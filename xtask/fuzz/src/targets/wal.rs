//! The write-ahead log. The input is its segments, concatenated; it is read as it is and with repaired
//! checksums.

use crate::MemoryBound;
use oxetcd_consensus::{
    Disk, Wal, WalOptions,
    disk::{MemDisk, Open},
    raftpb, walpb,
};
use prost::Message;
use std::{path::Path, sync::Arc};

/// The heap limit. The reader has a window of 1 MiB.
pub const MEMORY: MemoryBound = MemoryBound { factor: 64, constant_kib: 4096 };

const ENTRY: i64 = 2;
const CRC: i64 = 4;
/// Small, so that an append to a longer input starts a new segment.
const OPTIONS: WalOptions = WalOptions { segment_bytes: 256, fsync: true, keeps_entries_on_disk: false };

/// The first index and the content of a segment.
type Segment = (u64, Vec<u8>);

/// Runs the target; true if the input was accepted.
pub fn run(input: &[u8]) -> bool {
    MEMORY.check(input, |input| replay(&[(0, input.to_vec())]) | replay(&repaired(input)))
}

fn replay(segments: &[Segment]) -> bool {
    let disk = Arc::new(MemDisk::new());
    let dir = Path::new("/wal");
    disk.create_dir(dir).expect("the disk is healthy");
    for (sequence, (index, bytes)) in segments.iter().enumerate() {
        let file = disk.open(&dir.join(format!("{sequence:016x}-{index:016x}.wal")), Open::Create);
        file.and_then(|mut file| file.write_at(bytes, 0)).expect("the disk is healthy");
    }
    let read = Wal::read_newest(&*disk, dir).ok().map(|replay| replay.entries);
    let opened = Wal::open_newest(disk.clone(), dir, OPTIONS).ok();
    assert_eq!(read.as_ref(), opened.as_ref().map(|(_, replay)| &replay.entries), "reader and owner agree");
    let Some((wal, first)) = opened else { return false };
    wal.close().expect("the disk is healthy");
    let (mut wal, second) = Wal::open_newest(disk, dir, OPTIONS).expect("a repaired log opens again");
    assert_eq!(
        (first.entries, first.hard_state, false),
        (second.entries, second.hard_state, second.repaired)
    );
    wal.append(&[], Some(&second.hard_state), true).is_ok()
}

/// Recomputes the checksums up to the first malformed record. Each checksum record starts a segment.
fn repaired(mut input: &[u8]) -> Vec<Segment> {
    let mut segments = Vec::new();
    let mut last = Segment::default();
    let mut crc = 0;
    let mut index = 0u64;
    while let Some((mut record, rest)) = next_record(input) {
        input = rest;
        if record.r#type() == CRC && !last.1.is_empty() {
            segments.push(std::mem::replace(&mut last, (index.saturating_add(1), Vec::new())));
        } else if record.r#type() == ENTRY {
            index = raftpb::Entry::decode(record.data()).map_or(index, |entry| entry.index());
        }
        crc = crc32c::crc32c_append(crc, record.data());
        record.crc = Some(crc);
        let length = record.encoded_len() as u64;
        let padding = length.wrapping_neg() % 8;
        last.1.extend((length | if padding == 0 { 0 } else { (0x80 | padding) << 56 }).to_le_bytes());
        last.1.extend(record.encode_to_vec());
        last.1.extend(&[0; 8][..padding as usize]);
    }
    last.1.extend(input);
    segments.push(last);
    segments
}

fn next_record(input: &[u8]) -> Option<(walpb::Record, &[u8])> {
    let (frame, rest) = input.split_first_chunk()?;
    let length = usize::try_from(u64::from_le_bytes(*frame) << 8 >> 8).ok().filter(|length| *length > 0)?;
    Some((walpb::Record::decode(rest.get(..length)?).ok()?, rest.get(length.next_multiple_of(8)..)?))
}
