//! Password prompts.

use crate::print::Output;
use nix::sys::termios::{
    LocalFlags, SetArg,
    SpecialCharacterIndices::{VEOL, VINTR},
    tcgetattr, tcsetattr,
};
use rustix::process::{Signal, kill_current_process_group};
use std::{
    fs::File,
    io::{self, IsTerminal as _, Write},
    os::fd::AsFd,
};

/// Where a password is asked for.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Prompt<'a> {
    /// On standard output and standard input, as etcd's commands do.
    Stdio(&'a Output),
    /// Never on standard output, which is data. The password may be piped in.
    BesideOutput,
    /// Only on the terminal, because standard input is data.
    BesideInput,
}

/// Returns a user and a password: `password` unless it is empty, else the two parts of `user:password`, else `user` and
/// a password that is prompted for.
pub(crate) fn resolve(
    user: String,
    password: String,
    prompt: Prompt<'_>,
    text: &str,
) -> io::Result<(String, String)> {
    Ok(match user.split_once(':') {
        _ if !password.is_empty() => (user, password),
        Some((user, password)) => (user.to_owned(), password.to_owned()),
        None => (user, prompt.ask(text)?),
    })
}

impl Prompt<'_> {
    fn ask(self, text: &str) -> io::Result<String> {
        let terminal = || File::options().read(true).write(true).open("/dev/tty");
        let show = |mut screen: &File, text: &str| screen.write_all(text.as_bytes());
        match self {
            Prompt::Stdio(out) => ask(out, text),
            Prompt::BesideOutput => {
                let terminal = io::stdin().is_terminal().then(terminal).and_then(Result::ok);
                converse(io::stdin(), text, |text| match &terminal {
                    Some(terminal) => show(terminal, text),
                    None => io::stderr().write_all(text.as_bytes()),
                })
            }
            Prompt::BesideInput => {
                let terminal = terminal().map_err(|_| {
                    io::Error::other(
                        "standard input is the data, and there is no terminal to ask for the password; \
                         set ETCDCTL_PASSWORD or --password",
                    )
                })?;
                converse(&terminal, text, |text| show(&terminal, text))
            }
        }
    }
}

/// Prints a prompt and reads a line of standard input, with terminal echo disabled.
pub(crate) fn ask(out: &Output, prompt: &str) -> io::Result<String> {
    converse(io::stdin(), prompt, |text| {
        out.write(text.as_bytes());
        out.flush();
        Ok(())
    })
}

/// Shows `prompt` and reads the answer: from `input` without echo if it is a terminal, or else from standard input.
fn converse(input: impl AsFd, prompt: &str, show: impl Fn(&str) -> io::Result<()>) -> io::Result<String> {
    if !input.as_fd().is_terminal() {
        let line = show(prompt).and_then(|()| read_line())?;
        return show("\n").map(|()| line);
    }
    let before = tcgetattr(&input)?;
    let (mut quiet, interrupt) = (before.clone(), before.control_chars[VINTR as usize]);
    // Ctrl+C ends the line instead of the process, so that the echo comes back.
    quiet.local_flags.remove(LocalFlags::ECHO | LocalFlags::ISIG);
    quiet.control_chars[VEOL as usize] = interrupt;
    tcsetattr(&input, SetArg::TCSAFLUSH, &quiet)?;
    let typed = show(prompt).and_then(|()| read_until(&input, [b'\n', interrupt]));
    tcsetattr(&input, SetArg::TCSAFLUSH, &before)?;
    let typed = typed?;
    show("\n")?;
    if typed.last() == Some(&interrupt) {
        kill_current_process_group(Signal::INT)?;
        return Err(io::ErrorKind::Interrupted.into());
    }
    String::from_utf8(typed).map(|line| trimmed(&line)).map_err(io::Error::other)
}

/// Reads up to and including one of `ends`, or to the end of the input.
fn read_until(terminal: impl AsFd, ends: [u8; 2]) -> io::Result<Vec<u8>> {
    let (mut typed, mut byte) = (Vec::new(), [0]);
    while typed.last().is_none_or(|last| !ends.contains(last))
        && rustix::io::retry_on_intr(|| rustix::io::read(&terminal, &mut byte))? == 1
    {
        typed.extend(byte);
    }
    Ok(typed)
}

/// A line of standard input, without its line ending; empty at the end of input.
pub(super) fn read_line() -> io::Result<String> {
    let mut line = String::new();
    io::stdin().read_line(&mut line)?;
    Ok(trimmed(&line))
}

fn trimmed(line: &str) -> String {
    line.trim_end_matches(['\r', '\n']).to_owned()
}
