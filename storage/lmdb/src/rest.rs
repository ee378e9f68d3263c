//! Splits values longer than a page into page-sized pieces.
//!
//! LMDB stores such a value in consecutive pages. If the free pages are fragmented, it searches all of them
//! at every commit and then extends the file anyway: commits slow down as the file grows, and the free space
//! is never used. A single page is always found at once. So the record holds the first piece, and a separate
//! tree the others:
//!
//! ```text
//!   table   key                                                      = piece 0
//!   rest    table (1), length of the key (2 BE), key, number (4 BE)  = piece 1, 2 ...
//! ```
//!
//! Only a value that exactly fills a page can have more pieces. So values written by format 1 are read
//! unchanged, and a file is marked as format 2 only once it has a split value.

use crate::{
    lookup::{self, Scratch},
    page::PAGE_HEADER_BYTES,
    pages::{Pages, Tree},
    part::Part,
    raw::{self, Dbis, WriteTxn},
};
use lmdb::Error as Code;
use oxetcd_storage::Table;

/// Longest key whose value is split: with its prefix and suffix it must still be a valid LMDB key.
const KEY_MAX: usize = 504;

/// Bytes of a piece: what fits into one page of its own.
pub(crate) fn piece_bytes(page_bytes: usize) -> usize {
    page_bytes - PAGE_HEADER_BYTES
}

/// Whether a record's value may have more pieces.
pub(crate) fn may_follow(key: &[u8], value_len: usize, page_bytes: usize) -> bool {
    value_len == piece_bytes(page_bytes) && key.len() <= KEY_MAX
}

/// Keys of a value's further pieces.
struct Keys(Vec<u8>);

impl Keys {
    fn of(table: Table, key: &[u8]) -> Self {
        let mut bytes = Vec::with_capacity(key.len() + 7);
        // Revisions only grow, so their pieces can be appended if they sort last.
        bytes.push(if table == Table::Key { u8::MAX } else { table.index() as u8 });
        bytes.extend_from_slice(&(key.len() as u16).to_be_bytes());
        bytes.extend_from_slice(key);
        bytes.extend_from_slice(&[0; 4]);
        Keys(bytes)
    }

    fn piece(&mut self, number: u32) -> &[u8] {
        let at = self.0.len() - 4;
        self.0[at..].copy_from_slice(&number.to_be_bytes());
        &self.0
    }
}

/// Adds the further pieces of a value to `whole`, which has the first. `tree` is that of the pieces.
pub(crate) fn read(
    pages: &Pages,
    tree: Tree,
    (table, key): (Table, &[u8]),
    whole: &mut Vec<u8>,
    scratch: &mut Scratch,
) -> Result<(), Code> {
    if tree.top().is_none() {
        return Ok(());
    }
    let mut keys = Keys::of(table, key);
    for number in 0.. {
        let Some(location) = lookup::find(pages, tree, keys.piece(number), scratch)? else { break };
        let piece = scratch.value(&location);
        whole.extend_from_slice(piece);
        if piece.len() < piece_bytes(pages.page_bytes()) {
            break;
        }
    }
    Ok(())
}

/// Writes records whose values may be long, in one transaction.
pub(crate) struct Values<'e> {
    dbis: &'e Dbis,
    piece_bytes: usize,
    /// Whether there are further pieces of any value.
    has_pieces: bool,
    /// Whether new pieces still sort after all existing ones.
    appends: bool,
}

impl<'e> Values<'e> {
    /// Begins to write in `txn`.
    pub(crate) fn new(txn: &WriteTxn<'_>, dbis: &'e Dbis, page_bytes: usize) -> raw::Result<Self> {
        let has_pieces = !txn.is_empty(dbis.part(Part::Rest))?;
        Ok(Values { dbis, piece_bytes: piece_bytes(page_bytes), has_pieces, appends: true })
    }

    /// Sets `key` to `value`. With `appends` it first tries to append, and returns whether that succeeded.
    pub(crate) fn put(
        &mut self,
        txn: &mut WriteTxn<'_>,
        (table, key): (Table, &[u8]),
        value: &[u8],
        mut appends: bool,
    ) -> raw::Result<bool> {
        let is_cut = value.len() > self.piece_bytes && key.len() <= KEY_MAX;
        let (first, rest) = value.split_at(if is_cut { self.piece_bytes } else { value.len() });
        let dbi = self.dbis.part(table.into());
        appends = appends && txn.append(dbi, key, first)?;
        if !appends {
            self.delete_rest(txn, table, key)?;
            txn.put(dbi, key, first)?;
        }
        if !rest.is_empty() {
            self.put_rest(txn, table, key, rest)?;
        }
        Ok(appends)
    }

    /// Deletes `key` if it is there.
    pub(crate) fn delete(&mut self, txn: &mut WriteTxn<'_>, table: Table, key: &[u8]) -> raw::Result<()> {
        self.delete_rest(txn, table, key)?;
        txn.delete(self.dbis.part(table.into()), key).map(drop)
    }

    fn put_rest(&mut self, txn: &mut WriteTxn<'_>, table: Table, key: &[u8], rest: &[u8]) -> raw::Result<()> {
        if !self.has_pieces {
            self.dbis.note_pieces(txn)?;
            self.has_pieces = true;
        }
        let dbi = self.dbis.part(Part::Rest);
        let mut keys = Keys::of(table, key);
        for (number, piece) in (0..).zip(rest.chunks(self.piece_bytes)) {
            self.appends = self.appends && txn.append(dbi, keys.piece(number), piece)?;
            if !self.appends {
                txn.put(dbi, keys.piece(number), piece)?;
            }
        }
        Ok(())
    }

    fn delete_rest(&self, txn: &mut WriteTxn<'_>, table: Table, key: &[u8]) -> raw::Result<()> {
        if !self.has_pieces || key.len() > KEY_MAX {
            return Ok(());
        }
        let dbi = self.dbis.part(Part::Rest);
        let mut keys = Keys::of(table, key);
        for number in 0.. {
            if !txn.delete(dbi, keys.piece(number))? {
                break;
            }
        }
        Ok(())
    }
}
