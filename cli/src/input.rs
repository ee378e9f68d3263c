//! Reads what a script gives to a command, and warns of any part that is left unused.
//!
//! etcd's tools silently ignore such input. Refusing it would break scripts that work today, so the commands
//! use the same part as etcd's, and only add a warning on standard error. No warning repeats the ignored
//! text, which may be secret.

use crate::{
    go::{
        os_error,
        quote::quote,
        scan::{SplitError, split_line},
    },
    print::counted,
    waiting,
};
use std::io::{self, IsTerminal as _, Read as _};

/// Reads the value of a key from standard input, to its end. Returns `None` if the input is empty or
/// unreadable.
pub(crate) fn read_value() -> Option<Vec<u8>> {
    waiting::for_input("no value was given, so it is read from the terminal; end it with Ctrl+D");
    let mut value = Vec::new();
    if let Err(error) = io::stdin().read_to_end(&mut value) {
        errln!("Warning: cannot read the value from standard input: {}", os_error(&error));
        return None;
    }
    (!value.is_empty()).then_some(value)
}

/// How many bytes a pipe, socket or file on standard input can deliver without waiting. What is typed ahead
/// on a terminal does not count, because it is meant for the shell.
pub(crate) fn pending_bytes() -> u64 {
    if io::stdin().is_terminal() { 0 } else { rustix::io::ioctl_fionread(io::stdin()).unwrap_or(0) }
}

/// Splits a line of `txn` or `watch --interactive` into words, and warns of a quote that is never closed.
pub(crate) fn words(line: &[u8]) -> Result<Vec<Vec<u8>>, SplitError> {
    split_line(line, |column| {
        errln!("Warning: the quote in column {column} of a request is never closed, and is ignored");
    })
}

/// Warns if `command` has more arguments than the `used` ones.
pub(crate) fn warn_of_extra_arguments(command: &str, arguments: &[Vec<u8>], used: usize) {
    if arguments.len() > used {
        let key = quote(&arguments[0]);
        let extra = counted((arguments.len() - used) as u64, "extra argument");
        errln!(
            "Warning: {command} {key} ignores {extra}; put quotes around an argument that contains spaces"
        );
    }
}
