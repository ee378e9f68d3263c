//! Standard output, buffered.

use super::{Style, Window};
use std::{
    cell::{RefCell, RefMut},
    fmt,
    io::{self, BufWriter, ErrorKind, IsTerminal as _, Stdout, Write},
    rc::Rc,
};

/// The buffer size.
const BUFFER_BYTES: usize = 64 * 1024;
/// The exit status of a process killed by SIGPIPE.
const PIPE_CLOSED: i32 = 141;

/// Buffered output. Nothing is written before the buffer is full or [`Output::flush`] is called.
#[derive(Clone, Debug)]
pub struct Output(Rc<RefCell<Sink>>);

#[derive(Debug)]
enum Sink {
    Stdout(BufWriter<Stdout>),
    Memory(Vec<u8>),
}

impl Output {
    /// Standard output.
    pub fn stdout() -> Self {
        let sink = Sink::Stdout(BufWriter::with_capacity(BUFFER_BYTES, io::stdout()));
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
            Sink::Stdout(_) => Vec::new(),
        }
    }

    /// The terminal that is written to, if it is one.
    pub(crate) fn window(&self) -> Option<Window> {
        self.0.borrow().window()
    }

    /// Whether a terminal is written to, even one without a size.
    pub(crate) fn is_terminal(&self) -> bool {
        matches!(&*self.0.borrow(), Sink::Stdout(out) if out.get_ref().is_terminal())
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
        self.flush();
        code
    }
}

impl Sink {
    fn window(&self) -> Option<Window> {
        match self {
            Sink::Stdout(out) => Window::of(out.get_ref()),
            Sink::Memory(_) => None,
        }
    }

    fn flush(&mut self) {
        if let Sink::Stdout(out) = self {
            exit_on_error(out.flush());
        }
    }

    fn write(&mut self, bytes: &[u8]) {
        match self {
            Sink::Stdout(out) => exit_on_error(out.write_all(bytes)),
            Sink::Memory(out) => out.extend_from_slice(bytes),
        }
    }
}

/// Exits when the output can no longer be written.
fn exit_on_error(result: io::Result<()>) {
    if let Err(error) = result {
        if error.kind() != ErrorKind::BrokenPipe {
            let _ = writeln!(io::stderr(), "Error: write to standard output: {error}");
        }
        std::process::exit(PIPE_CLOSED);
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
            Sink::Stdout(_) => eprintln!("{text}"),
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
