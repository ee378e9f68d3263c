//! Log outputs.

use crate::{
    LogError, LogStyle, Output, Rotation, file::LogFile, line_writer::LineWriter, rotate::RotatingFile,
    sink::Target,
};
use std::{
    io::{self, Write},
    os::{fd::AsFd, unix::net::UnixDatagram},
    path::PathBuf,
};

/// Opens an output.
pub(super) fn open(
    output: &Output,
    rotation: Option<&Rotation>,
    style: LogStyle,
) -> Result<Box<dyn Target>, LogError> {
    let failed = |source| LogError::Open { output: output.clone(), source };
    Ok(match (output, rotation) {
        (Output::Stderr, _) => Box::new(LineWriter::new(io::stderr())),
        (Output::Stdout, _) => Box::new(LineWriter::new(io::stdout())),
        (Output::Journal, _) => Box::new(Journal::open(JOURNAL.into()).map_err(failed)?),
        (Output::File(path), None) => Box::new(LogFile::open(path, 0o666).map_err(failed)?),
        (Output::File(path), Some(rotation)) => {
            Box::new(RotatingFile::open(path.clone(), rotation.clone(), style).map_err(failed)?)
        }
    })
}

impl<F: AsFd + Send> Target for LineWriter<F> {
    fn write(&mut self, mut lines: &[u8]) -> io::Result<()> {
        LineWriter::write(self, &mut lines)
    }
}

impl Target for LogFile {
    fn write(&mut self, mut lines: &[u8]) -> io::Result<()> {
        self.append(&mut lines)
    }
}

/// The systemd journal: a datagram for each line, in its native protocol. Lines that it does not take go to
/// stderr.
struct Journal {
    socket: UnixDatagram,
    path: PathBuf,
}

const JOURNAL: &str = "/run/systemd/journal/socket";

impl Journal {
    fn open(path: PathBuf) -> io::Result<Self> {
        let socket = UnixDatagram::unbound()?;
        socket.connect(&path)?;
        Ok(Journal { socket, path })
    }

    /// Connects again after a failure, because a restart of the journal may have replaced its socket.
    fn send(&self, datagram: &[u8]) -> io::Result<usize> {
        let send = || self.socket.send(datagram);
        send().or_else(|_| self.socket.connect(&self.path).and_then(|()| send()))
    }
}

impl Target for Journal {
    fn write(&mut self, lines: &[u8]) -> io::Result<()> {
        for line in lines.split(|byte| *byte == b'\n').filter(|line| !line.is_empty()) {
            let mut datagram =
                format!("PRIORITY={}\nSYSLOG_IDENTIFIER=etcd\nMESSAGE=", priority(line)).into_bytes();
            datagram.extend_from_slice(line);
            datagram.push(b'\n');
            if self.send(&datagram).is_err() {
                io::stderr().lock().write_all(&[line, b"\n"].concat())?;
            }
        }
        Ok(())
    }
}

/// The syslog priority of a line's level.
fn priority(line: &[u8]) -> u8 {
    let level = |name: &str| {
        let json = format!("{{\"level\":\"{name}\"");
        let console = format!("\t{name}\t");
        line.starts_with(json.as_bytes())
            || line.windows(console.len()).take(40).any(|part| part == console.as_bytes())
    };
    match ["debug", "info", "warn", "error"].into_iter().position(level) {
        Some(0) => 7,
        Some(1) => 6,
        Some(2) => 4,
        Some(3) => 3,
        _ => 2,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn levels_have_the_numbers_of_the_journal() {
        let cases: [(&[u8], u8); 4] = [
            (b"{\"level\":\"debug\",\"ts\":\"x\"}", 7),
            (b"{\"level\":\"warn\",\"ts\":\"x\",\"msg\":\"level info\"}", 4),
            (b"2026-11-22T17:58:54.000000Z\terror\tx:1\tm", 3),
            (b"{\"level\":\"fatal\",\"ts\":\"x\"}", 2),
        ];
        for (line, expected) in cases {
            assert_eq!(priority(line), expected);
        }
    }

    #[test]
    #[cfg(target_os = "linux")]
    fn a_replaced_journal_socket_gets_the_next_line() -> io::Result<()> {
        let dir = tempfile::tempdir()?;
        let path = dir.path().join("socket");
        let first = UnixDatagram::bind(&path)?;
        let mut journal = Journal::open(path.clone())?;
        // Unlike a close, this also holds while another test's child process has a copy of the descriptor.
        first.shutdown(std::net::Shutdown::Read)?;
        std::fs::remove_file(&path)?;
        let second = UnixDatagram::bind(&path)?;
        second.set_nonblocking(true)?;
        journal.write(b"line\n")?;
        let mut datagram = [0; 100];
        let length = second.recv(&mut datagram)?;
        assert!(datagram[..length].ends_with(b"MESSAGE=line\n"));
        Ok(())
    }
}
