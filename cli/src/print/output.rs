//! Standard output, buffered.

use super::Style;
use crate::window::Window;
use crate::{
    exit,
    failure::Failure,
    stdio::{self, Blocking, LossyWriter, PIPE_CLOSED},
};
use std::{
    cell::{RefCell, RefMut},
    fmt,
    io::{self, BufWriter, ErrorKind, IsTerminal as _, Stdout, Write},
    rc::Rc,
    sync::LazyLock,
};

/// The buffer size.
const BUFFER_BYTES: usize = 64 * 1024;

static IS_TERMINAL: LazyLock<bool> = LazyLock::new(|| io::stdout().is_terminal());

/// Buffered output. A terminal gets control characters escaped, and anything else the exact bytes.
/// Nothing is written before the buffer is full or [`Output::flush`] is called.
#[derive(Clone, Debug)]
pub struct Output(Rc<RefCell<Sink>>);

#[derive(Debug)]
enum Sink {
    Stdout(BufWriter<Blocking<Stdout>>),
    /// Standard output of a lease's holder. What is written between two flushes is kept or dropped as a
    /// whole.
    Lossy {
        message: Vec<u8>,
        writer: LossyWriter,
    },
    Memory(Vec<u8>),
}

impl Output {
    /// Standard output.
    pub fn stdout() -> Self {
        let sink = Sink::Stdout(BufWriter::with_capacity(BUFFER_BYTES, Blocking(io::stdout())));
        Output(Rc::new(RefCell::new(sink)))
    }

    /// Memory, for tests.
    pub fn memory() -> Self {
        Output(Rc::new(RefCell::new(Sink::Memory(Vec::new()))))
    }

    /// The bytes written to an in-memory output.
    pub fn contents(&self) -> Vec<u8> {
        match &*self.0.borrow() {
            Sink::Memory(bytes) => bytes.clone(),
            Sink::Stdout(_) | Sink::Lossy { .. } => Vec::new(),
        }
    }

    /// The terminal that is written to, if it is one.
    pub(crate) fn window(&self) -> Option<Window> {
        self.0.borrow().window()
    }

    /// Whether a terminal is written to, even one without a size.
    pub(crate) fn is_terminal(&self) -> bool {
        self.0.borrow().is_terminal()
    }

    /// Moves the cursor home and clears the screen.
    pub(crate) fn clear_screen(&self) {
        self.0.borrow_mut().write_unescaped(b"\x1b[H\x1b[2J");
    }

    /// A writer for one response in this style. Only one may exist at a time.
    pub fn page(&self, style: Style) -> Page<'_> {
        Page { sink: self.0.borrow_mut(), hex: style.hex, value_only: style.value_only }
    }

    /// Writes bytes.
    pub fn write(&self, bytes: &[u8]) {
        self.0.borrow_mut().write(bytes);
    }

    /// Writes a line.
    pub fn line(&self, text: impl fmt::Display) {
        self.write(format!("{text}\n").as_bytes());
    }

    /// Flushes the buffer.
    pub fn flush(&self) {
        self.0.borrow_mut().flush();
    }

    /// Flushes and returns `code`. Exits the process if flushing fails.
    pub fn finish(&self, code: u8) -> u8 {
        self.drain();
        stdio::drain_stderr();
        code
    }

    /// Flushes. A [lossy](Output::make_lossy) output also waits a moment for its reader.
    pub(crate) fn drain(&self) {
        self.flush();
        if let Sink::Lossy { writer, .. } = &*self.0.borrow() {
            writer.drain();
        }
    }

    /// From now on, drops what standard output and standard error do not take, instead of waiting or exiting.
    /// For holders of leases, which must end by themselves when the pipe is [closed](Output::closed).
    pub(crate) fn make_lossy(&self) -> Result<(), Failure> {
        self.flush();
        let mut sink = self.0.borrow_mut();
        if let Sink::Stdout(_) = *sink {
            let writer = stdio::lossy_stdout().map_err(|error| Failure::new(exit::ERROR, error))?;
            *sink = Sink::Lossy { message: Vec::new(), writer };
        }
        Ok(())
    }

    /// Resolves to the command's failure once a lossy output has found its pipe closed. Cancel-safe.
    pub(crate) async fn closed(&self) -> Failure {
        let writer = match &*self.0.borrow() {
            Sink::Lossy { writer, .. } => Some(writer.clone()),
            Sink::Stdout(_) | Sink::Memory(_) => None,
        };
        match writer {
            Some(writer) => writer.closed().await,
            None => std::future::pending().await,
        }
        Failure::silent(PIPE_CLOSED)
    }
}

impl Sink {
    fn window(&self) -> Option<Window> {
        match self {
            Sink::Stdout(_) | Sink::Lossy { .. } => Window::of(io::stdout()),
            Sink::Memory(_) => None,
        }
    }

    fn flush(&mut self) {
        match self {
            Sink::Stdout(out) => exit_on_error(out.flush()),
            Sink::Lossy { message, writer } if !message.is_empty() => writer.send(&std::mem::take(message)),
            Sink::Lossy { .. } | Sink::Memory(_) => {}
        }
    }

    fn is_terminal(&self) -> bool {
        !matches!(self, Sink::Memory(_)) && *IS_TERMINAL
    }

    fn write(&mut self, bytes: &[u8]) {
        self.write_unescaped(&if self.is_terminal() { stdio::escaped(bytes) } else { bytes.into() });
    }

    fn write_unescaped(&mut self, bytes: &[u8]) {
        match self {
            Sink::Stdout(out) => exit_on_error(out.write_all(bytes)),
            Sink::Lossy { message: out, .. } | Sink::Memory(out) => out.extend_from_slice(bytes),
        }
    }
}

/// Exits when the output can no longer be written.
fn exit_on_error(result: io::Result<()>) {
    if let Err(error) = result {
        if error.kind() != ErrorKind::BrokenPipe {
            errln!("Error: write to standard output: {error}");
        }
        std::process::exit(PIPE_CLOSED.into());
    }
}

/// A writer for one response.
pub struct Page<'a> {
    sink: RefMut<'a, Sink>,
    /// Bytes and ids in hexadecimal.
    pub hex: bool,
    /// Values without their keys.
    pub value_only: bool,
}

impl Page<'_> {
    /// The terminal that is written to, if it is one.
    pub(crate) fn window(&self) -> Option<Window> {
        self.sink.window()
    }

    /// Writes bytes.
    pub fn bytes(&mut self, bytes: &[u8]) {
        self.sink.write(bytes);
    }

    /// Writes a line to standard error, after what has been written so far.
    pub fn complaint(&mut self, text: &str) {
        self.sink.flush();
        match &mut *self.sink {
            Sink::Stdout(_) | Sink::Lossy { .. } => errln!("{text}"),
            Sink::Memory(out) => out.extend_from_slice(format!("stderr: {text}\n").as_bytes()),
        }
    }

    /// Writes formatted text.
    pub fn print(&mut self, text: fmt::Arguments<'_>) {
        // Write errors exit the process, so this adapter never fails.
        struct Raw<'a>(&'a mut Sink);
        impl fmt::Write for Raw<'_> {
            fn write_str(&mut self, text: &str) -> fmt::Result {
                self.0.write(text.as_bytes());
                Ok(())
            }
        }
        let _ = fmt::write(&mut Raw(&mut self.sink), text);
    }

    /// Writes a key or a value on a line of its own.
    pub fn text_line(&mut self, bytes: &[u8]) {
        if self.hex {
            let mut escaped = Vec::with_capacity(bytes.len() * 4 + 1);
            for byte in bytes {
                let digit = |nibble: u8| b"0123456789abcdef"[usize::from(nibble)];
                escaped.extend_from_slice(&[b'\\', b'x', digit(byte >> 4), digit(byte & 15)]);
            }
            self.bytes(&escaped);
        } else {
            self.bytes(bytes);
        }
        self.bytes(b"\n");
    }
}
