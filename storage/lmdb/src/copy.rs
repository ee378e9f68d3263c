//! Copying all records into a new file, in order, so that its pages are full and none is free.

use crate::{
    env::Env,
    part::Part,
    raw::{self, ReadTxn},
};
use lmdb::Error as Code;
use oxetcd_fs::SyncPace;
use oxetcd_storage::Result;

/// Bytes of records per write transaction. LMDB keeps the memory of its dirty pages until it is closed.
const CHUNK_BYTES: usize = 256 << 10;

/// Records in one contiguous buffer.
#[derive(Default)]
struct Chunk {
    bytes: Vec<u8>,
    /// Lengths of each record's key and value.
    lengths: Vec<(usize, usize)>,
}

/// Copies everything that `txn` sees in `old` to the empty `new`, and syncs it. The caller must sync later
/// commits to `new`. Buckets of long keys are copied as ordinary records.
pub(crate) fn copy(old: &Env, txn: &ReadTxn, new: &Env, map_limit_bytes: u64) -> Result<()> {
    // The copy's commits need no sync: the file is not read before it is renamed into place.
    new.set_sync(false)?;
    let mut chunk = Chunk::default();
    let mut pace = SyncPace::default();
    for part in Part::all() {
        let mut records = old.walk(txn, part, b"")?;
        while let Some((key, value)) = records.next().map_err(|code| old.error(code))? {
            chunk.bytes.extend_from_slice(key);
            chunk.bytes.extend_from_slice(value);
            chunk.lengths.push((key.len(), value.len()));
            if chunk.bytes.len() >= CHUNK_BYTES {
                let bytes = chunk.bytes.len();
                chunk.write(new, part, map_limit_bytes)?;
                pace.sync_and_rest(bytes, || new.sync())?;
            }
        }
        chunk.write(new, part, map_limit_bytes)?;
    }
    new.sync()
}

impl Chunk {
    /// Appends the records to a part, and clears the chunk.
    fn write(&mut self, new: &Env, part: Part, map_limit_bytes: u64) -> Result<()> {
        loop {
            match self.try_write(new, part) {
                Err(Code::MapFull) if new.grow(map_limit_bytes)? => {}
                result => {
                    result.map_err(|code| new.error(code))?;
                    break;
                }
            }
        }
        new.touched_by_writer(self.bytes.len());
        self.bytes.clear();
        self.lengths.clear();
        Ok(())
    }

    fn try_write(&self, new: &Env, part: Part) -> raw::Result<()> {
        let dbi = new.dbis().part(part);
        new.write(|txn| {
            if part == Part::Rest && !self.lengths.is_empty() {
                new.dbis().note_pieces(txn)?;
            }
            let mut rest = &self.bytes[..];
            for &(key_len, value_len) in &self.lengths {
                let (key, behind) = rest.split_at(key_len);
                let (value, behind) = behind.split_at(value_len);
                if !txn.append(dbi, key, value)? {
                    return Err(Code::Corrupted);
                }
                rest = behind;
            }
            Ok(())
        })
    }
}
