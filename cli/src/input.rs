//! Reads what a script gives to a command, and reports any part that would be left unused.
//!
//! etcd's tools silently ignore such input. Here, a command that writes fails before it sends anything, and a
//! command that reads warns. No message repeats the unused text, which may be secret.

use crate::{
    exit,
    failure::Failure,
    go::{
        os_error,
        quote::quote,
        scan::{SplitError, split_line},
    },
    print::counted,
    waiting,
};
use oxetcd_gotext::{
    input::Limit,
    text::{self, NotText},
};
use std::{
    cell::{Cell, OnceCell},
    io::{self, BufRead, IsTerminal as _, Read},
    rc::Rc,
};

/// How much input after the last line that a command needs is examined.
const EXAMINED_BYTES: u64 = 128 << 10;

/// Reads the value of a key from standard input, to its end and byte for byte. Returns `None` if the input is empty.
pub(crate) fn read_value() -> Result<Option<Vec<u8>>, Failure> {
    waiting::for_input("no value was given, so it is read from the terminal; end it with Ctrl+D");
    let value = Limit::Request.read(io::stdin()).map_err(|error| {
        Failure::new(
            exit::BAD_ARGS,
            format!("cannot read the value from standard input: {}", os_error(&error)),
        )
    })?;
    Ok((!value.is_empty()).then_some(value))
}

/// Standard input as lines of text, decoded as a file is.
pub(crate) struct TextInput {
    decoded: Box<dyn BufRead>,
    may_wait: Rc<Cell<bool>>,
}

impl TextInput {
    pub(crate) fn stdin() -> Self {
        let may_wait = Rc::new(Cell::new(true));
        TextInput { decoded: Box::new(text::reader(RawInput { may_wait: may_wait.clone() })), may_wait }
    }

    /// Reads a line, with its line feed unless the input ends first.
    pub(crate) fn read_line(&mut self, limit: Limit) -> io::Result<Vec<u8>> {
        let not_text = || io::Error::other(format!(r#"{NotText}, and write other bytes as in "\xff""#));
        match limit.read_line(&mut self.decoded) {
            // UTF-16 without a byte order mark has zero bytes.
            Ok(line) if line.contains(&0) => Err(not_text()),
            Err(error) if error.kind() == io::ErrorKind::InvalidData => Err(not_text()),
            line => line,
        }
    }

    /// Whether anything but white space has arrived after the last line. Never waits, as the caller may keep its
    /// pipe open.
    pub(crate) fn has_more_text(self) -> bool {
        self.may_wait.set(false);
        self.decoded
            .take(EXAMINED_BYTES)
            .bytes()
            .any(|byte| !byte.is_ok_and(|byte| byte.is_ascii_whitespace()))
    }
}

/// Standard input without the standard library's buffer, which would hide input from [`pending_bytes`].
struct RawInput {
    /// If not, the input seems to end where it would block.
    may_wait: Rc<Cell<bool>>,
}

impl Read for RawInput {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        if !self.may_wait.get() && pending_bytes() == 0 {
            return Ok(0);
        }
        Ok(rustix::io::retry_on_intr(|| rustix::io::read(io::stdin(), &mut *buffer))?)
    }
}

/// How many bytes a pipe, socket or file on standard input can deliver without waiting. What is typed ahead
/// on a terminal does not count, because it is meant for the shell.
pub(crate) fn pending_bytes() -> u64 {
    if io::stdin().is_terminal() { 0 } else { rustix::io::ioctl_fionread(io::stdin()).unwrap_or(0) }
}

/// Splits a line of `txn` or `watch --interactive` into words. It also describes the first quote that is never
/// closed, if there is one.
pub(crate) fn words(line: &[u8]) -> Result<(Vec<Vec<u8>>, Option<String>), SplitError> {
    let unclosed = OnceCell::new();
    let words = split_line(line, |column| _ = unclosed.set(column))?;
    Ok((
        words,
        unclosed.get().map(|column| format!("the quote in column {column} of a request is never closed")),
    ))
}

/// Describes the arguments of `command` after the `used` ones, if there are any.
pub(crate) fn extra_arguments(command: &str, arguments: &[Vec<u8>], used: usize) -> Option<String> {
    let extra =
        counted(arguments.len().checked_sub(used).filter(|extra| *extra > 0)? as u64, "extra argument");
    Some(format!(
        "{command} {} has {extra}; put quotes around an argument that contains spaces",
        quote(&arguments[0])
    ))
}

/// Tells that a command which only reads ignores a part of its input.
pub(crate) fn warn(unused: Option<String>) {
    if let Some(unused) = unused {
        errln!("Warning: {unused}");
    }
}
