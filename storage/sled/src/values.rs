//! Stores long values in pieces, so that sled's pages stay small.
//!
//! sled rewrites a whole page of up to 20 records at a time, and gives each page above 128 KiB a file of its
//! own (a blob). It removes obsolete blobs late or never, so whole values would take unbounded disk space.
//!
//! ```text
//!   key                    -> (empty)
//!   0xfe | key             -> id u64 | length u64        (big-endian)
//!   0xfd | id | index u32  -> piece
//! ```
//!
//! An empty record without such a pointer is an empty value. Any other record is a whole value, which may be
//! long if it dates from format 2. Nothing here is atomic: the caller keeps readers out while it writes.

use sled::{Db, IVec, Result};

/// Longer values are stored in pieces of this size. Twenty of them fit into a page that is not a blob.
const PIECE_BYTES: usize = 6000;
/// The first bytes of the keys of pointers and of pieces. No table has these numbers.
const POINTER_PREFIX: u8 = 0xfe;
const PIECE_PREFIX: u8 = 0xfd;

/// Identifies the pieces of one value.
struct Pointer {
    id: u64,
    value_bytes: usize,
}

impl Pointer {
    fn key(record_key: &[u8]) -> Vec<u8> {
        [&[POINTER_PREFIX], record_key].concat()
    }

    fn encode(&self) -> Vec<u8> {
        [self.id, self.value_bytes as u64].map(u64::to_be_bytes).concat()
    }

    fn decode(stored: &[u8]) -> Result<Self> {
        let (Some(id), Some(length), 16) = (stored.first_chunk(), stored.last_chunk(), stored.len()) else {
            return Err(damaged("the pointer to a long value is invalid"));
        };
        Ok(Pointer { id: u64::from_be_bytes(*id), value_bytes: u64::from_be_bytes(*length) as usize })
    }

    fn piece_keys(&self) -> impl Iterator<Item = Vec<u8>> {
        let count = self.value_bytes.div_ceil(PIECE_BYTES) as u32;
        (0..count).map(|index| [&[PIECE_PREFIX][..], &self.id.to_be_bytes(), &index.to_be_bytes()].concat())
    }
}

/// Whether `value` is stored in pieces.
pub(crate) fn is_long(value: &[u8]) -> bool {
    value.len() > PIECE_BYTES
}

/// The whole value of `key`.
pub(crate) fn get(db: &Db, key: &[u8]) -> Result<Option<IVec>> {
    db.get(key)?.map(|stored| assemble(db, key, stored)).transpose()
}

/// The whole value of `key`, whose record in sled holds `stored`.
pub(crate) fn assemble(db: &Db, key: &[u8], stored: IVec) -> Result<IVec> {
    if !stored.is_empty() {
        return Ok(stored);
    }
    let Some(pointer) = db.get(Pointer::key(key))? else { return Ok(stored) };
    let pointer = Pointer::decode(&pointer)?;
    let mut value = Vec::new();
    for piece_key in pointer.piece_keys() {
        value.extend_from_slice(&db.get(piece_key)?.ok_or_else(|| damaged("a long value lacks a piece"))?);
    }
    Ok(value.into())
}

/// The length of the value of `key` if it is stored in pieces, and otherwise 0.
pub(crate) fn bytes_in_pieces(db: &Db, key: &[u8]) -> Result<usize> {
    db.get(Pointer::key(key))?.map_or(Ok(0), |pointer| Ok(Pointer::decode(&pointer)?.value_bytes))
}

/// Sets `key` to `value`, or deletes it. Returns the length of the previous value, if there was one.
pub(crate) fn set(db: &Db, key: &[u8], value: Option<&[u8]>) -> Result<Option<usize>> {
    let old = match value {
        Some(value) if is_long(value) => db.insert(key, &[])?,
        Some(value) => db.insert(key, value)?,
        None => db.remove(key)?,
    };
    let old_bytes = match old {
        Some(old) if old.is_empty() => Some(remove_pieces(db, key)?),
        old => old.map(|old| old.len()),
    };
    if let Some(value) = value.filter(|value| is_long(value)) {
        let pointer = Pointer { id: db.generate_id()?, value_bytes: value.len() };
        db.insert(Pointer::key(key), pointer.encode())?;
        for (piece_key, piece) in pointer.piece_keys().zip(value.chunks(PIECE_BYTES)) {
            db.insert(piece_key, piece)?;
        }
    }
    Ok(old_bytes)
}

/// Removes the pointer and the pieces of `key`, if it has any. Returns their total length.
fn remove_pieces(db: &Db, key: &[u8]) -> Result<usize> {
    let Some(pointer) = db.remove(Pointer::key(key))? else { return Ok(0) };
    let pointer = Pointer::decode(&pointer)?;
    for piece_key in pointer.piece_keys() {
        db.remove(piece_key)?;
    }
    Ok(pointer.value_bytes)
}

/// An error that is reported as damage.
fn damaged(message: &str) -> sled::Error {
    sled::Error::Unsupported(message.to_owned())
}
