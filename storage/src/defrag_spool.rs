//! An unnamed file that holds the older batches of a defragmentation's backlog.
//!
//! A batch is its number of changes, followed by each one's table, key and value. Only this process reads the file, and a crash
//! discards it together with the copy, so the encoding is no stored format.

use crate::{Batch, Op, Result, Table};
use bytes::Bytes;
use std::{
    fs::File,
    io::{self, BufReader, BufWriter, Read, Seek, Write},
    path::Path,
};

/// The spool leaves this much of the disk to the database and the log, whose failed writes would stop a member.
const RESERVE_BYTES: u64 = 256 << 20;
/// Stands for the length of a deletion's value.
const DELETION: u64 = u64::MAX;

pub(crate) struct DefragSpool {
    file: File,
    /// The number of batches that are known to be in the file. A failed append may have left bytes after them.
    batches: usize,
}

impl DefragSpool {
    pub(crate) fn create(dir: &Path) -> io::Result<Self> {
        Ok(DefragSpool { file: tempfile::tempfile_in(dir)?, batches: 0 })
    }

    /// Appends all of `batches`, which have about `bytes`, or none. After an error it must not be called again.
    pub(crate) fn append(&mut self, batches: &[Batch], bytes: usize) -> io::Result<()> {
        if oxetcd_space::free_bytes_of(&self.file).is_some_and(|free| free < RESERVE_BYTES + bytes as u64) {
            return Err(io::ErrorKind::StorageFull.into());
        }
        let mut writer = BufWriter::with_capacity(64 << 10, &self.file);
        for batch in batches {
            writer.write_all(&(batch.ops().len() as u64).to_le_bytes())?;
            batch.ops().iter().try_for_each(|op| write_op(&mut writer, op))?;
        }
        writer.flush()?;
        // Only a sync reports a failed write-back, after which the file could read as other data.
        self.file.sync_data()?;
        self.batches += batches.len();
        Ok(())
    }

    /// Passes the batches to `repeat`, in order.
    pub(crate) fn replay(mut self, repeat: &mut impl FnMut(&Batch) -> Result<()>) -> Result<()> {
        self.file.rewind()?;
        let mut reader = BufReader::with_capacity(64 << 10, self.file);
        for _ in 0..self.batches {
            let ops = read_number(&mut reader)?;
            repeat(&(0..ops).map(|_| read_op(&mut reader)).collect::<io::Result<Batch>>()?)?;
        }
        Ok(())
    }
}

fn write_op(writer: &mut impl Write, op: &Op) -> io::Result<()> {
    let value_len = op.value.as_ref().map_or(DELETION, |value| value.len() as u64);
    for number in [op.table.index() as u64, op.key.len() as u64, value_len] {
        writer.write_all(&number.to_le_bytes())?;
    }
    writer.write_all(&op.key)?;
    writer.write_all(op.value.as_deref().unwrap_or_default())
}

fn read_op(reader: &mut impl Read) -> io::Result<Op> {
    let table = *Table::ALL.get(read_number(reader)? as usize).ok_or(io::ErrorKind::InvalidData)?;
    let key_len = read_number(reader)?;
    let value_len = read_number(reader)?;
    let key = read_bytes(reader, key_len)?;
    let value = if value_len == DELETION { None } else { Some(read_bytes(reader, value_len)?) };
    Ok(Op { table, key, value })
}

fn read_number(reader: &mut impl Read) -> io::Result<u64> {
    let mut bytes = [0; 8];
    reader.read_exact(&mut bytes)?;
    Ok(u64::from_le_bytes(bytes))
}

fn read_bytes(reader: &mut impl Read, len: u64) -> io::Result<Bytes> {
    let mut bytes = Vec::new();
    bytes.try_reserve_exact(len as usize)?;
    if reader.take(len).read_to_end(&mut bytes)? as u64 != len {
        return Err(io::ErrorKind::UnexpectedEof.into());
    }
    Ok(bytes.into())
}
