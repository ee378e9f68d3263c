//! An unnamed file that holds the older batches of a defragmentation's backlog.
//!
//! A batch is its number of changes, followed by each change: its table, whether it has a value, its key, and
//! the value.

use crate::{
    Batch, Op, Result, Table,
    spool::{Spool, read_record, write_record},
};
use std::{
    io::{self, BufReader, BufWriter, Read, Write},
    path::Path,
};

pub(crate) struct DefragSpool {
    file: Spool,
    /// The number of batches that are known to be in the file. A failed append may have left bytes after
    /// them.
    batches: usize,
}

impl DefragSpool {
    pub(crate) fn create(dir: &Path) -> io::Result<Self> {
        Ok(DefragSpool { file: Spool::create_in(dir)?, batches: 0 })
    }

    /// Appends all of `batches`, which have about `bytes`, or none. After an error it must not be called
    /// again.
    pub(crate) fn append(&mut self, batches: &[Batch], bytes: usize) -> io::Result<()> {
        self.file.check_room(bytes as u64)?;
        let mut writer = BufWriter::with_capacity(64 << 10, &mut self.file);
        for batch in batches {
            writer.write_all(&(batch.ops().len() as u64).to_le_bytes())?;
            batch.ops().iter().try_for_each(|op| write_op(&mut writer, op))?;
        }
        writer.flush()?;
        writer.get_ref().sync()?;
        self.batches += batches.len();
        Ok(())
    }

    /// Passes the batches to `repeat`, in order.
    pub(crate) fn replay(self, repeat: &mut impl FnMut(&Batch) -> Result<()>) -> Result<()> {
        let mut reader = BufReader::with_capacity(64 << 10, self.file);
        for _ in 0..self.batches {
            let mut count = [0; 8];
            reader.read_exact(&mut count)?;
            let ops = (0..u64::from_le_bytes(count)).map(|_| read_op(&mut reader));
            repeat(&ops.collect::<io::Result<Batch>>()?)?;
        }
        Ok(())
    }
}

fn write_op(writer: &mut impl Write, op: &Op) -> io::Result<()> {
    writer.write_all(&[op.table.index() as u8, u8::from(op.value.is_some())])?;
    write_record(writer, &op.key)?;
    op.value.as_ref().map_or(Ok(()), |value| write_record(writer, value))
}

fn read_op(reader: &mut impl Read) -> io::Result<Op> {
    let mut header = [0; 2];
    reader.read_exact(&mut header)?;
    let [table, has_value] = header;
    let table = *Table::ALL.get(usize::from(table)).ok_or(io::ErrorKind::InvalidData)?;
    let key = read_record(reader)?.into();
    let value = if has_value == 0 { None } else { Some(read_record(reader)?.into()) };
    Ok(Op { table, key, value })
}
