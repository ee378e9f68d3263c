//! Password prompts.

use crate::print::Output;
use nix::sys::termios::{LocalFlags, SetArg, tcgetattr, tcsetattr};
use std::{
    fs::File,
    io::{self, BufRead, BufReader, IsTerminal as _, Write},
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
                converse(io::stdin(), text, read_line, |text| match &terminal {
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
                converse(&terminal, text, || line_of(BufReader::new(&terminal)), |text| show(&terminal, text))
            }
        }
    }
}

/// Prints a prompt and reads a line of standard input, with terminal echo disabled.
pub(crate) fn ask(out: &Output, prompt: &str) -> io::Result<String> {
    converse(io::stdin(), prompt, read_line, |text| {
        out.write(text.as_bytes());
        out.flush();
        Ok(())
    })
}

/// Shows `prompt` and reads the answer, while `input` does not echo.
fn converse(
    input: impl AsFd,
    prompt: &str,
    read: impl FnOnce() -> io::Result<String>,
    show: impl Fn(&str) -> io::Result<()>,
) -> io::Result<String> {
    let before = input.as_fd().is_terminal().then(|| tcgetattr(&input)).transpose()?;
    if let Some(mut quiet) = before.clone() {
        quiet.local_flags.remove(LocalFlags::ECHO);
        tcsetattr(&input, SetArg::TCSAFLUSH, &quiet)?;
    }
    let line = show(prompt).and_then(|()| read());
    if let Some(before) = before {
        tcsetattr(&input, SetArg::TCSAFLUSH, &before)?;
    }
    line.and_then(|line| show("\n").map(|()| line))
}

/// A line of standard input, without its line ending; empty at the end of input.
pub(super) fn read_line() -> io::Result<String> {
    line_of(io::stdin().lock())
}

fn line_of(mut input: impl BufRead) -> io::Result<String> {
    let mut line = String::new();
    input.read_line(&mut line)?;
    Ok(line.trim_end_matches(['\r', '\n']).to_owned())
}
