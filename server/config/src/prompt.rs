//! Asks for a password without echo, and restores the terminal also after Ctrl+C.
//!
//! rpassword is not used, because it silently drops tabs and other control characters from a password.

use nix::sys::termios::{
    LocalFlags, SetArg,
    SpecialCharacterIndices::{VEOL, VINTR},
    tcgetattr, tcsetattr,
};
use oxetcd_gotext::{
    input::Limit,
    text::{self, NotText},
};
use rustix::process::{Signal, kill_current_process_group};
use std::{
    fs::File,
    io::{self, BufRead, IsTerminal as _, Read, Write},
    os::fd::AsFd,
    sync::{LazyLock, Mutex, PoisonError},
};

/// Asks on the terminal, or on standard error if the password is piped in. Standard output stays free for
/// data.
///
/// # Errors
/// As [`converse`].
pub fn ask_beside_output(prompt: &str) -> io::Result<String> {
    let terminal =
        io::stdin().is_terminal().then(|| File::options().write(true).open("/dev/tty")).and_then(Result::ok);
    converse(io::stdin(), prompt, |text| match terminal.as_ref() {
        Some(mut terminal) => terminal.write_all(text.as_bytes()),
        None => io::stderr().write_all(text.as_bytes()),
    })
}

/// Shows `prompt` and reads the answer: from `input` without echo if it is a terminal, or else from standard
/// input.
///
/// # Errors
/// When I/O fails, or the answer is not text. Ctrl+C sends SIGINT to the process group, and is an error if
/// the process survives that.
pub fn converse(input: impl AsFd, prompt: &str, show: impl Fn(&str) -> io::Result<()>) -> io::Result<String> {
    if !input.as_fd().is_terminal() {
        let line = show(prompt).and_then(|()| stdin_line())?;
        show("\n")?;
        if line.is_empty() {
            let _ = writeln!(io::stderr(), "Warning: standard input has ended, so the password is empty");
        }
        return Ok(trimmed(&line));
    }
    let before = tcgetattr(&input)?;
    let mut quiet = before.clone();
    let interrupt = before.control_chars[VINTR as usize];
    // Ctrl+C ends the line instead of the process, so that the echo comes back.
    quiet.local_flags.remove(LocalFlags::ECHO | LocalFlags::ISIG);
    quiet.control_chars[VEOL as usize] = interrupt;
    tcsetattr(&input, SetArg::TCSAFLUSH, &quiet)?;
    let typed = show(prompt).and_then(|()| read_until(&input, &[b'\n', interrupt]));
    tcsetattr(&input, SetArg::TCSAFLUSH, &before)?;
    let typed = typed?;
    show("\n")?;
    if typed.last() == Some(&interrupt) {
        kill_current_process_group(Signal::INT)?;
        return Err(io::ErrorKind::Interrupted.into());
    }
    Ok(trimmed(&text::decode(&typed).map_err(not_text)?))
}

/// Reads what is typed up to and including one of `ends`, or to the end of the input.
fn read_until(input: impl AsFd, ends: &[u8]) -> io::Result<Vec<u8>> {
    let mut typed = Vec::new();
    let mut byte = [0];
    while typed.last().is_none_or(|last| !ends.contains(last)) && ByteByByte(&input).read(&mut byte)? == 1 {
        typed.extend(byte);
        Limit::Settings.check(typed.len())?;
    }
    Ok(typed)
}

/// A line of standard input, without its line ending; empty at the end of input.
///
/// # Errors
/// When reading fails, or the line is not text.
pub fn read_line() -> io::Result<String> {
    Ok(stdin_line()?.trim_end_matches(['\r', '\n']).to_owned())
}

/// The next line of standard input, decoded as a password file is.
fn stdin_line() -> io::Result<String> {
    /// All prompts share the decoder, because only the first line has the byte order mark.
    static STDIN: LazyLock<Mutex<Box<dyn BufRead + Send>>> =
        LazyLock::new(|| Mutex::new(Box::new(text::reader(ByteByByte(io::stdin())))));
    let mut stdin = STDIN.lock().unwrap_or_else(PoisonError::into_inner);
    match Limit::Settings.read_line(&mut *stdin) {
        // This rejects the zero bytes of UTF-16 without a mark.
        Ok(line) => text::decode(&line).map_err(not_text),
        Err(error) if error.kind() == io::ErrorKind::InvalidData => Err(not_text(NotText)),
        Err(error) => Err(error),
    }
}

/// Never reads ahead, so that what follows a line is left for the next reader, which may be another process.
struct ByteByByte<F>(F);

impl<F: AsFd> Read for ByteByByte<F> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let length = buffer.len().min(1);
        Ok(rustix::io::retry_on_intr(|| rustix::io::read(&self.0, &mut buffer[..length]))?)
    }
}

/// As in etcd, the white space around the answer to a prompt is not part of the password.
fn trimmed(line: &str) -> String {
    line.trim().to_owned()
}

fn not_text(error: NotText) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, error)
}
