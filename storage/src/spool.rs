//! A temporary file for data that does not fit in memory.
//!
//! The file has no name, so it disappears when it is dropped or the process crashes. Only the process that
//! wrote the file reads it, so the encoding of records is no stored format.

use std::{
    fs::File,
    io::{self, Read, Seek, SeekFrom, Write},
    path::Path,
};

/// A queue of bytes in an unnamed file. Writes append, and reads continue where the last read ended.
///
/// It has no buffer: wrap it in a `BufWriter` or a `BufReader` for many small records.
#[derive(Debug)]
pub struct Spool {
    file: File,
    /// The end of the valid bytes. A failed [`Spool::push`] may have left others behind it.
    write_offset: u64,
    read_offset: u64,
}

impl Spool {
    /// Creates an empty spool on the file system of `dir`.
    ///
    /// # Errors
    /// When no file can be created there.
    pub fn create_in(dir: &Path) -> io::Result<Self> {
        Ok(Spool { file: tempfile::tempfile_in(dir)?, write_offset: 0, read_offset: 0 })
    }

    /// The bytes written so far. Reading does not free them.
    pub fn written_bytes(&self) -> u64 {
        self.write_offset
    }

    /// The bytes that were written and not yet read.
    pub fn unread_bytes(&self) -> u64 {
        self.write_offset - self.read_offset
    }

    /// Makes the next read start at the first byte.
    pub fn rewind(&mut self) {
        self.read_offset = 0;
    }

    /// Checks that the disk has room for `bytes`, and beyond them for the database and a few WAL segments,
    /// whose failed writes would stop a member.
    ///
    /// # Errors
    /// `StorageFull` if it has not. Unknown free space passes.
    #[cfg(unix)]
    pub fn check_room(&self, bytes: u64) -> io::Result<()> {
        const RESERVE_BYTES: u64 = 256 << 20;
        if oxetcd_fs::free_bytes_of(&self.file).is_some_and(|free| free < bytes + RESERVE_BYTES) {
            return Err(io::ErrorKind::StorageFull.into());
        }
        Ok(())
    }

    /// Waits until the disk has the written bytes.
    ///
    /// # Errors
    /// When the write-back has failed, after which the file could read as other data. Only a sync reports
    /// that.
    pub fn sync(&self) -> io::Result<()> {
        self.file.sync_data()
    }

    /// Appends a record for [`read_record`].
    ///
    /// # Errors
    /// When the write fails. The spool then has no part of the record, and remains usable.
    pub fn push(&mut self, record: &[u8]) -> io::Result<()> {
        let start = self.write_offset;
        write_record(self, record).inspect_err(|_| self.write_offset = start)
    }
}

impl Write for Spool {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.file.seek(SeekFrom::Start(self.write_offset))?;
        let len = self.file.write(bytes)?;
        self.write_offset += len as u64;
        Ok(len)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl Read for Spool {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.file.seek(SeekFrom::Start(self.read_offset))?;
        let len = (&self.file).take(self.unread_bytes()).read(buffer)?;
        self.read_offset += len as u64;
        Ok(len)
    }
}

/// Writes `record`, preceded by its length in eight bytes.
///
/// # Errors
/// Those of `writer`.
pub fn write_record(writer: &mut impl Write, record: &[u8]) -> io::Result<()> {
    writer.write_all(&(record.len() as u64).to_le_bytes())?;
    writer.write_all(record)
}

/// Reads a record that [`write_record`] wrote.
///
/// # Errors
/// Those of `reader`, and when the record is incomplete or too long for the memory.
pub fn read_record(reader: &mut impl Read) -> io::Result<Vec<u8>> {
    let mut len = [0; 8];
    reader.read_exact(&mut len)?;
    let len = u64::from_le_bytes(len) as usize;
    let mut record = Vec::new();
    record.try_reserve_exact(len)?;
    if reader.take(len as u64).read_to_end(&mut record)? != len {
        return Err(io::ErrorKind::UnexpectedEof.into());
    }
    Ok(record)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn records_are_read_in_order_between_writes_and_after_a_rewind() -> io::Result<()> {
        let dir = tempfile::tempdir()?;
        let mut spool = Spool::create_in(dir.path())?;
        spool.push(b"first")?;
        spool.push(b"")?;
        assert_eq!(read_record(&mut spool)?, b"first");
        spool.push(b"third")?;
        assert_eq!(read_record(&mut spool)?, b"");
        assert_eq!(read_record(&mut spool)?, b"third");
        assert_eq!((spool.written_bytes(), spool.unread_bytes()), (34, 0));
        assert_eq!(read_record(&mut spool).unwrap_err().kind(), io::ErrorKind::UnexpectedEof);
        spool.rewind();
        assert_eq!(read_record(&mut spool)?, b"first");
        Ok(())
    }

    #[test]
    fn an_incomplete_record_is_an_error() {
        for len in [4, u64::MAX] {
            let bytes = [&len.to_le_bytes()[..], b"abc"].concat();
            assert!(read_record(&mut &bytes[..]).is_err(), "{len}");
        }
    }
}
