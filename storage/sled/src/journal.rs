//! The journal, which provides the durability that sled lacks.
//!
//! sled 0.34 does not sync its files, and overwrites parts of them before their replacements are durable. So
//! they are valid only after a clean close. Otherwise the database is rebuilt from this file, which holds a
//! snapshot of all records and every batch since:
//!
//! ```text
//!   frame    length u64 | CRC-32C of length and changes u32 | changes        (little-endian)
//!   change   table u8 | key length u32 | value length u32, or all ones for a deletion | key | value
//! ```

use crate::error::from_io;
use bytes::{Buf, BufMut, Bytes};
use oxetcd_storage::{Error, Op, Result, Table, copy_ownership, internal::SyncedMark};
use std::{
    fs::{self, File, OpenOptions},
    io,
    os::unix::fs::{FileExt, OpenOptionsExt},
    path::PathBuf,
};

/// The journal's file name in a database's directory.
pub(crate) const JOURNAL: &str = "journal";
const HEADER_BYTES: usize = 12;
const CHANGE_HEADER_BYTES: usize = 9;
const DELETION: u32 = u32::MAX;
/// Bytes that are read at a time in the search for a frame.
const WINDOW_BYTES: usize = 1 << 20;

/// An open journal.
pub(crate) struct Journal {
    file: File,
    path: PathBuf,
    bytes: u64,
    synced_bytes: u64,
    /// Whether a torn frame follows `bytes`. It stays until the next append, in case it is damage that can be
    /// repaired.
    is_torn: bool,
}

impl Journal {
    /// Opens or creates the journal at `path`.
    pub(crate) fn open(path: PathBuf) -> Result<Journal> {
        let mut options = OpenOptions::new();
        options.read(true).write(true).create(true).mode(0o600);
        let opened = options.open(&path).and_then(|file| Ok((file.metadata()?.len(), file)));
        let (bytes, file) = opened.map_err(|error| from_io(&error, &path))?;
        Ok(Journal { file, path, bytes, synced_bytes: bytes, is_torn: false })
    }

    pub(crate) fn file(&self) -> &File {
        &self.file
    }

    pub(crate) fn bytes(&self) -> u64 {
        self.bytes
    }

    /// Appends a batch. It is durable after [`Journal::sync`].
    pub(crate) fn append(&mut self, ops: &[Op]) -> Result<()> {
        if self.is_torn {
            self.cut(self.bytes)?;
        }
        let frame = encode(ops);
        self.named(self.file.write_all_at(&frame, self.bytes))?;
        self.bytes += frame.len() as u64;
        Ok(())
    }

    pub(crate) fn sync(&mut self) -> Result<()> {
        // If the sync fails, cut off what it should have written. Some kernels fail reads of data that a
        // failed sync has lost, which would stop the next replay.
        let cut_off = |_: &io::Error| drop(self.file.set_len(self.synced_bytes.min(self.bytes)));
        self.named(self.file.sync_data().inspect_err(cut_off))?;
        self.synced_bytes = self.bytes;
        Ok(())
    }

    /// Passes every batch to `apply`, except a torn last one. Does not write.
    pub(crate) fn replay(&mut self, mut apply: impl FnMut(&[Op]) -> Result<()>) -> Result<()> {
        let mut at = 0;
        while let Some((end, ops)) = self.named(self.frame(at))? {
            apply(&ops)?;
            at = end;
        }
        // The frame at `at` is invalid, or the file ends there. A batch is appended only when the one before
        // it is durable, so a crash can tear only the last frame. A valid frame after it therefore proves
        // damage, and so does an end before the synced mark.
        if self.named(self.has_frame_after(at))? {
            return Err(Error::Corrupt(format!("{}: damaged at byte {at}", self.path.display())));
        }
        SyncedMark::check(&self.path.with_file_name(""), at, || format!("{}: damaged", self.path.display()))?;
        (self.is_torn, self.bytes, self.synced_bytes) = (at < self.bytes, at, at);
        Ok(())
    }

    /// Whether any valid frame begins after offset `damaged`. It tries every offset, because the length in a
    /// damaged frame cannot be trusted.
    fn has_frame_after(&self, damaged: u64) -> io::Result<bool> {
        const START_BYTES: usize = HEADER_BYTES + CHANGE_HEADER_BYTES;
        for begin in (damaged + 1..self.bytes).step_by(WINDOW_BYTES) {
            let mut window = vec![0; (self.bytes - begin).min((WINDOW_BYTES + START_BYTES) as u64) as usize];
            self.file.read_exact_at(&mut window, begin)?;
            for (at, start) in (begin..).zip(window.windows(START_BYTES)) {
                if may_begin_frame(start) && self.frame(at)?.is_some() {
                    return Ok(true);
                }
            }
        }
        Ok(false)
    }

    /// Durably replaces the contents with the batches that `fill` appends.
    pub(crate) fn rewrite(&mut self, fill: impl FnOnce(&mut Journal) -> Result<()>) -> Result<()> {
        let mut new = Journal::open(self.path.with_extension("tmp"))?;
        if let Err(error) = new.cut(0).and_then(|()| fill(&mut new)).and_then(|()| new.sync()) {
            // If it cannot be removed, the next rewrite truncates it.
            let _ = fs::remove_file(&new.path);
            return Err(error);
        }
        self.named(self.file.metadata().and_then(|old| copy_ownership(&old, &new.file)))?;
        let renamed = fs::rename(&new.path, &self.path);
        if renamed
            .as_ref()
            .is_err_and(|error| self.path.exists() && !oxetcd_fs::may_have_deleted(&self.path, error))
        {
            return self.named(renamed);
        }
        let temporary = new.path;
        *self = Journal { path: self.path.clone(), ..new };
        // An SMB client removes an open target and then fails the rename. The old journal is closed now, so a
        // second attempt can succeed.
        let finished = renamed
            .or_else(|_| fs::rename(&temporary, &self.path))
            .and_then(|()| oxetcd_fs::sync_name(&self.path));
        // The error is never `Error::Full`, which would tell the caller that the old journal is intact.
        finished.map_err(|error| {
            let temporary = temporary.display();
            let path = self.path.display();
            Error::Io(io::Error::other(format!("cannot durably rename {temporary} to {path}: {error}")))
        })
    }

    fn cut(&mut self, bytes: u64) -> Result<()> {
        self.named(self.file.set_len(bytes))?;
        (self.bytes, self.is_torn) = (bytes, false);
        self.sync()
    }

    /// The end of the frame at `at`, and its changes. `None` if it is damaged, or the file ends within it.
    fn frame(&self, at: u64) -> io::Result<Option<(u64, Vec<Op>)>> {
        let begin = at + HEADER_BYTES as u64;
        let Some(left) = self.bytes.checked_sub(begin) else { return Ok(None) };
        let mut header = [0; HEADER_BYTES];
        self.file.read_exact_at(&mut header, at)?;
        let mut header = &header[..];
        let length = header.get_u64_le();
        let stated = header.get_u32_le();
        if length > left {
            return Ok(None);
        }
        let mut changes = vec![0; length as usize];
        self.file.read_exact_at(&mut changes, begin)?;
        let ops = if checksum(&changes) == stated { decode(changes.into()) } else { None };
        Ok(ops.map(|ops| (begin + length, ops)))
    }

    fn named<T>(&self, result: io::Result<T>) -> Result<T> {
        result.map_err(|error| from_io(&error, &self.path))
    }
}

/// Whether `start` is a plausible frame header followed by a change header. This cheap test avoids most
/// checksums.
fn may_begin_frame(mut start: &[u8]) -> bool {
    let length = start.get_u64_le();
    let _checksum = start.get_u32_le();
    let table = start.get_u8();
    let key_bytes = start.get_u32_le();
    let value_bytes = start.get_u32_le();
    let value_bytes = if value_bytes == DELETION { 0 } else { value_bytes };
    usize::from(table) < Table::ALL.len()
        && CHANGE_HEADER_BYTES as u64 + u64::from(key_bytes) + u64::from(value_bytes) <= length
        && length <= u64::from(u32::MAX)
}

/// The checksum of a frame. It covers the length too, so that a run of zeros is not a valid frame.
fn checksum(changes: &[u8]) -> u32 {
    crc32c::crc32c_append(crc32c::crc32c(&(changes.len() as u64).to_le_bytes()), changes)
}

fn encode(ops: &[Op]) -> Vec<u8> {
    let mut frame = vec![0; HEADER_BYTES];
    for Op { table, key, value } in ops {
        frame.put_u8(*table as u8);
        frame.put_u32_le(key.len() as u32);
        frame.put_u32_le(value.as_ref().map_or(DELETION, |value| value.len() as u32));
        frame.put_slice(key);
        frame.put_slice(value.as_deref().unwrap_or_default());
    }
    let (mut header, changes) = frame.split_at_mut(HEADER_BYTES);
    header.put_u64_le(changes.len() as u64);
    header.put_u32_le(checksum(changes));
    frame
}

fn decode(mut changes: Bytes) -> Option<Vec<Op>> {
    let mut ops = Vec::new();
    while let Ok(table) = changes.try_get_u8() {
        let table = *Table::ALL.get(usize::from(table))?;
        let key_bytes = changes.try_get_u32_le().ok()?;
        let value_bytes = changes.try_get_u32_le().ok()?;
        let mut take =
            |bytes: u32| (bytes as usize <= changes.len()).then(|| changes.split_to(bytes as usize));
        let key = take(key_bytes)?;
        let value = if value_bytes == DELETION { None } else { Some(take(value_bytes)?) };
        ops.push(Op { table, key, value });
    }
    Some(ops)
}
