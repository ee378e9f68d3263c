//! Runs a command line and returns its exit code.

use super::{
    Command, Matches, UsageError, complete,
    find::{Found, find_command, flags_of, full_name},
    help::{help_text, usage_text},
    parse::{HELP, parse_flags},
    report,
};
use crate::{failure::Failure, go::quote::quote, print::Output};

/// The first argument of a shell's completion request.
const COMPLETE: &[u8] = b"__complete";
/// A completion request without descriptions.
const COMPLETE_WITHOUT_DESCRIPTIONS: &[u8] = b"__completeNoDesc";
/// The last line of a completion response: whether the shell may complete file names.
const FILES: &str = ":0";
const NO_FILES: &str = ":4";

/// The context of a running command.
pub struct Invocation {
    /// From the root to the command.
    pub path: Vec<&'static Command>,
    /// Its flags and arguments.
    pub matches: Matches,
    /// All arguments of the program, as they were given.
    pub raw: Vec<Vec<u8>>,
    /// Standard output.
    pub out: Output,
}

/// For a completion request, whether it wants descriptions; otherwise `None`.
fn completion_request(first: &[u8]) -> Option<bool> {
    match first {
        COMPLETE => Some(true),
        COMPLETE_WITHOUT_DESCRIPTIONS => Some(false),
        _ => None,
    }
}

/// Prints completions in cobra's format, which etcd's completion scripts read. The last line is cobra's
/// directive.
fn offer(words: &[(String, &str)], about: bool, out: &Output) {
    for (word, help) in words {
        if about {
            out.line(format_args!("{word}\t{help}"));
        } else {
            out.line(word);
        }
    }
    out.line(if words.is_empty() { FILES } else { NO_FILES });
}

/// Runs the command that `args` name, prints any error, and returns the exit code.
pub async fn run(root: &'static Command, args: Vec<Vec<u8>>, out: Output) -> u8 {
    if let Some(about) = args.first().and_then(|first| completion_request(first)) {
        offer(&complete(root, &args[1..]), about, &out);
        return out.finish(0);
    }
    let found = match find_command(root, &args) {
        Ok(found) => found,
        Err(error) => {
            report::usage_error(&[root], &error);
            return 1;
        }
    };
    let flags: Vec<_> = flags_of(&found.path).collect();
    let matches = match parse_flags(&flags, &found.args) {
        Ok(matches) => matches,
        Err(error) => {
            report::usage_error(&found.path, &error);
            return found.command().usage_exit_code;
        }
    };
    if let Err(error) =
        check_choice(&found, &matches).or_else(|error| if matches.bool(&HELP) { Ok(()) } else { Err(error) })
    {
        report::usage_error(&found.path, &error);
        return 1;
    }
    let handler = found.command().run.filter(|_| !matches.bool(&HELP));
    let Some(handler) = handler else {
        out.write(help_text(&found.path).as_bytes());
        if let Some(word) = matches.args.first().filter(|_| !matches.bool(&HELP)) {
            out.flush();
            report::unknown_subcommand(&found.path, &String::from_utf8_lossy(word));
            // etcd's groups of commands succeed here. A script must not take a mistake in ours for a success.
            if found.command().usage_exit_code != 1 {
                errln!("Error: unknown command {} for {}", quote(word), quote(found.full_name()));
                return out.finish(found.command().usage_exit_code);
            }
        }
        return out.finish(0);
    };
    let mut invocation = Invocation { path: found.path, matches, raw: args, out };
    let result = handler(&mut invocation).await;
    let code = match result {
        Ok(()) => 0,
        Err(failure) => {
            // Flush first, so that the output precedes the error message.
            invocation.out.drain();
            let code = failure.code;
            report::failure(&invocation.path, failure);
            code
        }
    };
    invocation.out.finish(code)
}

/// Validates the argument of a command that has choices.
fn check_choice(found: &Found, matches: &Matches) -> Result<(), UsageError> {
    let choices = found.command().choices;
    match &matches.args[..] {
        _ if choices.is_empty() => Ok(()),
        [word] if choices.iter().any(|choice| choice.as_bytes() == word) => Ok(()),
        [word] => Err(UsageError::InvalidChoice { command: found.full_name(), value: word.clone() }),
        words => Err(UsageError::ArgumentCount(words.len())),
    }
}

/// The `help` command: shows the help of the command that its arguments name.
pub(crate) async fn show_help(invocation: &mut Invocation) -> Result<(), Failure> {
    let root = invocation.path[0];
    match find_command(root, &invocation.matches.args) {
        Ok(Found { path, .. }) => invocation.out.write(help_text(&path).as_bytes()),
        Err(_) => {
            let topics: Vec<_> = invocation.matches.args.iter().map(|arg| back_quote(arg)).collect();
            err!("Unknown help topic [{}]\n{}", topics.join(" "), usage_text(&[root]));
        }
    }
    Ok(())
}

fn back_quote(text: &[u8]) -> String {
    match std::str::from_utf8(text) {
        Ok(text) if !text.contains('`') && !text.chars().any(char::is_control) => format!("`{text}`"),
        _ => quote(text),
    }
}

impl Invocation {
    /// The command's full name.
    pub fn name(&self) -> String {
        full_name(&self.path)
    }

    /// The command.
    pub fn command(&self) -> &'static Command {
        self.path[self.path.len() - 1]
    }
}
