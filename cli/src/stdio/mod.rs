//! Writes to the standard streams, whose readers may be slow, gone or out of space.
//!
//! Standard output waits for its reader, and a failed write ends the command. Standard error waits too, but
//! its failures are ignored, where `eprintln!` would panic. A command that holds a lease must not wait for
//! either, so it puts both behind a [`LossyWriter`].
//!
//! Whatever goes to a terminal is [`escaped`], because any message may hold text that a client has stored.

mod escape;
mod lossy;

pub(crate) use escape::escaped;
pub(crate) use lossy::LossyWriter;

use std::{
    io::{self, ErrorKind, IsTerminal, Write},
    sync::OnceLock,
    thread,
    time::Duration,
};

/// The exit status of a process killed by SIGPIPE.
pub(crate) const PIPE_CLOSED: u8 = 141;
/// The pause before a full non-blocking stream is tried again.
const RETRY_DELAY: Duration = Duration::from_millis(5);

/// Takes all writes to standard error once it is set.
static LOSSY_STDERR: OnceLock<LossyWriter> = OnceLock::new();

/// `eprint!` through [`write_stderr`].
macro_rules! err {
    ($($arg:tt)*) => { $crate::stdio::write_stderr(format!($($arg)*).as_bytes()) };
}

/// `eprintln!` through [`write_stderr`].
macro_rules! errln {
    ($($arg:tt)*) => { err!("{}\n", format_args!($($arg)*)) };
}

/// Writes one message to standard error. A failure is ignored, as there is nowhere to report it.
pub(crate) fn write_stderr(message: &[u8]) {
    send_to_stderr(&if io::stderr().is_terminal() { escaped(message) } else { message.into() });
}

/// Writes a line to standard error. On a terminal, it first erases the progress bar that may be on that line.
pub(crate) fn write_over_bar(line: &str) {
    match io::stderr().is_terminal() {
        true => send_to_stderr(&[b"\r\x1b[2K", &*escaped(line.as_bytes()), b"\n"].concat()),
        false => errln!("{line}"),
    }
}

fn send_to_stderr(message: &[u8]) {
    match LOSSY_STDERR.get() {
        Some(lossy) => lossy.send(message),
        None => drop(Blocking(io::stderr()).write_all(message)),
    }
}

/// From now on, drops messages for standard error instead of waiting for its reader.
pub(crate) fn make_stderr_lossy() -> io::Result<()> {
    let _ = LOSSY_STDERR.set(LossyWriter::spawn(io::stderr(), |cause| warn_of_loss("error", cause))?);
    Ok(())
}

/// A writer for standard output that never waits. Standard error stops waiting too.
pub(crate) fn lossy_stdout() -> io::Result<LossyWriter> {
    make_stderr_lossy()?;
    LossyWriter::spawn(io::stdout(), |cause| warn_of_loss("output", cause))
}

/// Queues the warning even if standard error's queue is full. Each stream warns only once.
fn warn_of_loss(stream: &str, cause: &str) {
    if let Some(lossy) = LOSSY_STDERR.get() {
        lossy.force_send(format!("Warning: messages to standard {stream} are dropped: {cause}\n").as_bytes());
    }
}

/// Gives the queued messages for standard error a moment to be written, before the process exits.
pub(crate) fn drain_stderr() {
    if let Some(lossy) = LOSSY_STDERR.get() {
        lossy.drain();
    }
}

/// Makes a stream wait for its reader even if another process has set `O_NONBLOCK` on it, as Node.js does.
#[derive(Debug)]
pub(crate) struct Blocking<W>(pub(crate) W);

impl<W: Write> Write for Blocking<W> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        retry_while_full(|| self.0.write(bytes))
    }

    fn flush(&mut self) -> io::Result<()> {
        retry_while_full(|| self.0.flush())
    }
}

fn retry_while_full<T>(mut attempt: impl FnMut() -> io::Result<T>) -> io::Result<T> {
    loop {
        match attempt() {
            Err(error) if error.kind() == ErrorKind::WouldBlock => thread::sleep(RETRY_DELAY),
            result => return result,
        }
    }
}
