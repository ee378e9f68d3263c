//! bbolt files through the reader and its consistency check, with repaired checksums.

use crate::MemoryBound;
use oxetcd_storage_bolt::Reader;
use std::ops::ControlFlow;

/// The heap limit.
pub const MEMORY: MemoryBound = MemoryBound { factor: 16, constant_kib: 256 };

/// Runs the target; true if the input was accepted.
pub fn run(input: &[u8]) -> bool {
    MEMORY.check(input, parse)
}

fn parse(input: &[u8]) -> bool {
    let _ = Reader::new(input);
    let Ok(reader) = Reader::new(repaired(input)) else { return false };
    let is_sound = reader.check().is_ok();
    let _ = reader.is_last_commit_ours();
    for bucket in reader.buckets().unwrap_or_default() {
        let _ = reader.scan(&bucket, b"", |key, value| {
            let found = reader.get(&bucket, key).ok().flatten();
            assert!(!is_sound || found.as_deref() == Some(value), "scan and lookup agree in a checked file");
            ControlFlow::Continue(())
        });
    }
    is_sound
}

/// Recomputes the FNV-1a checksum wherever a meta page may start.
pub(super) fn repaired(input: &[u8]) -> Vec<u8> {
    let mut file = input.to_vec();
    for meta in file.as_chunks_mut::<1024>().0.iter_mut().map(|page| &mut page[16..80]) {
        if meta.starts_with(&0xED0C_DAEDu32.to_le_bytes()) {
            let step = |sum: u64, byte: &u8| (sum ^ u64::from(*byte)).wrapping_mul(0x100_0000_01b3);
            let sum = meta[..56].iter().fold(0xcbf2_9ce4_8422_2325, step);
            meta[56..].copy_from_slice(&sum.to_le_bytes());
        }
    }
    file
}
