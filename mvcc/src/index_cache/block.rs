//! The encoding of versions. Each is eight varints and the end of its key:
//!
//! ```text
//!   bytes shared with the previous key | other bytes | revision | sub-revision | version | create revision | 2 × length + leased | lease
//! ```
//!
//! A tombstone has version 0. The lease is given only for a key's newest version.

use crate::{
    index::version_log::{Entry, RecordInfo},
    open::load::{SANE, Version},
};
use prost::encoding::{decode_varint, encode_varint};

/// A block that is being written.
#[derive(Default)]
pub(super) struct Block {
    pub(super) bytes: Vec<u8>,
    previous_key: Vec<u8>,
}

impl Block {
    pub(super) fn push(&mut self, &Version { key, created, entry, lease }: &Version<'_>) {
        let shared = key.iter().zip(&self.previous_key).take_while(|(a, b)| a == b).count();
        let suffix = &key[shared..];
        let record = i64::from(entry.record.len()) * 2 + i64::from(entry.record.leased());
        for number in [
            shared as i64,
            suffix.len() as i64,
            entry.main,
            entry.sub.into(),
            entry.version,
            created,
            record,
            lease,
        ] {
            encode_varint(number as u64, &mut self.bytes);
        }
        self.bytes.extend_from_slice(suffix);
        self.previous_key.truncate(shared);
        self.previous_key.extend_from_slice(suffix);
    }
}

/// Passes the versions of a block to `visit`. `None` if it is malformed.
pub(super) fn decode(mut block: &[u8], mut visit: impl FnMut(&Version<'_>)) -> Option<()> {
    let mut key = Vec::new();
    while !block.is_empty() {
        let mut numbers = [0; 8];
        for number in &mut numbers {
            *number = decode_varint(&mut block).ok()? as i64;
        }
        let [shared, suffix, main, sub, version, created, record, lease] = numbers;
        key.truncate(usize::try_from(shared).ok().filter(|shared| *shared <= key.len())?);
        key.extend_from_slice(block.split_off(..usize::try_from(suffix).ok()?)?);
        if !SANE.contains(&main) || !(0..SANE.end).contains(&version) {
            return None;
        }
        let record = RecordInfo::new(usize::try_from(record / 2).ok()?, record % 2 == 1);
        let entry = Entry { main, version, sub: u32::try_from(sub).ok()?, record };
        visit(&Version { key: &key, created, entry, lease });
    }
    Some(())
}
