//! Writes whole lines to a descriptor that may fail in the middle of one, as a full disk does.
//!
//! The rest of a torn line is kept and written first, so that every line stays valid JSON. Cutting the torn
//! part off instead would make log collectors read the file again from its start.

use rustix::{fs::fstat, io::retry_on_intr};
use std::{io, os::fd::AsFd};

/// A descriptor, and what its last line lacks.
pub(super) struct LineWriter<F> {
    pub(super) file: F,
    rest: Vec<u8>,
    /// The file's size when the line was torn. If it is smaller now, the start of the line is gone.
    torn_at: u64,
}

impl<F: AsFd> LineWriter<F> {
    pub(super) fn new(file: F) -> Self {
        LineWriter { file, rest: Vec::new(), torn_at: 0 }
    }

    /// Notes that the file ends in the middle of a line, which `rest` ends.
    pub(super) fn tear(&mut self, rest: &[u8]) {
        self.rest = rest.to_vec();
        self.torn_at = self.size();
    }

    /// Writes `lines`. After an error, `lines` holds those that are lost.
    pub(super) fn write(&mut self, lines: &mut &[u8]) -> io::Result<()> {
        let rest = std::mem::take(&mut self.rest);
        if !rest.is_empty() && self.size() >= self.torn_at {
            let mut rest = &rest[..];
            self.write_all(&mut rest).inspect_err(|_| self.tear(rest))?;
        }
        let all = *lines;
        let written = self.write_all(lines);
        if written.is_err() && all[..all.len() - lines.len()].last().is_some_and(|byte| *byte != b'\n') {
            let end = lines.iter().position(|byte| *byte == b'\n').map_or(lines.len(), |at| at + 1);
            self.tear(&lines[..end]);
            *lines = &lines[end..];
        }
        written
    }

    fn write_all(&self, bytes: &mut &[u8]) -> io::Result<()> {
        while !bytes.is_empty() {
            match retry_on_intr(|| rustix::io::write(&self.file, bytes))? {
                0 => return Err(io::ErrorKind::WriteZero.into()),
                written => *bytes = &bytes[written..],
            }
        }
        Ok(())
    }

    /// The size of a regular file; 0 for anything else.
    pub(super) fn size(&self) -> u64 {
        let stat = fstat(&self.file).ok();
        let stat = stat.filter(|stat| rustix::fs::FileType::from_raw_mode(stat.st_mode).is_file());
        stat.map_or(0, |stat| stat.st_size.cast_unsigned())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::{io::Read, os::unix::net::UnixStream};

    #[test]
    fn a_torn_line_is_completed_before_the_next() -> io::Result<()> {
        let (near, mut far) = UnixStream::pair()?;
        near.set_nonblocking(true)?;
        far.set_nonblocking(true)?;
        let mut writer = LineWriter::new(near);
        // A prime length, so that the socket fills up within a line.
        let line = format!("{}\n", "x".repeat(1008));
        let lines = line.repeat(8000);
        let mut lost = lines.as_bytes();
        assert!(writer.write(&mut lost).is_err());
        assert!(writer.write(&mut &b"lost\n"[..]).is_err());
        let mut received = Vec::new();
        assert!(far.read_to_end(&mut received).is_err(), "the socket is drained, and open");
        writer.write(&mut &b"next\n"[..])?;
        // A drop would not close the socket while the child of another test has its descriptor.
        writer.file.shutdown(std::net::Shutdown::Write)?;
        far.read_to_end(&mut received)?;
        let expected = line.repeat(8000 - lost.len() / line.len()) + "next\n";
        assert!(received == expected.as_bytes());
        Ok(())
    }

    #[test]
    fn a_torn_line_is_not_completed_in_a_truncated_file() -> io::Result<()> {
        let file = tempfile::NamedTempFile::new()?;
        std::fs::write(&file, "to")?;
        let mut writer = LineWriter::new(std::fs::File::options().append(true).open(&file)?);
        writer.tear(b"rn\n");
        writer.file.set_len(0)?;
        writer.write(&mut &b"next\n"[..])?;
        assert_eq!(std::fs::read_to_string(&file)?, "next\n");
        Ok(())
    }
}
