//! Password prompts.

use crate::print::Output;
pub(super) use oxetcd_config::prompt::read_line;
use oxetcd_config::prompt::{ask_beside_output, converse};
use std::{
    fs::File,
    io::{self, Write},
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

/// Returns a user and a password: `password` unless it is empty, else the two parts of `user:password`, else
/// `user` and a password that is prompted for.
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
        match self {
            Prompt::Stdio(out) => ask(out, text),
            Prompt::BesideOutput => ask_beside_output(text),
            Prompt::BesideInput => {
                let terminal = File::options().read(true).write(true).open("/dev/tty").map_err(|_| {
                    io::Error::other(
                        "standard input is the data, and there is no terminal to ask for the password; \
                         set ETCDCTL_PASSWORD or --password",
                    )
                })?;
                converse(&terminal, text, |text| (&terminal).write_all(text.as_bytes()))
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
