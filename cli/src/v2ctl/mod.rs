//! etcdctl with `ETCDCTL_API=2`: etcd 3.5's commands for the v2 key tree.
//!
//! It has its own flag parser (`flags`) and output formats (simple, extended, json), and uses HTTP instead of
//! gRPC (`cluster`). Its output and exit codes are those of etcdctl 3.5, quirks included.

mod cluster;
mod commands;
mod error;
mod flags;
mod global;
mod help;
mod keys;
mod members;
mod roles;
mod show;
mod users;

pub(crate) use cluster::Cluster;
pub(crate) use error::RequestError;
pub(crate) use keys::{Get, Keys, Node};

use crate::{
    args::{Command, Failure, Flag, Invocation},
    ctl::VERSION_NUMBER,
    exit,
    print::Output,
};
use oxetcd_gotext::flags::FlagError::Unknown;

/// The program.
pub static ETCDCTL2: Command = Command {
    shared_flags: global::ALL,
    commands: commands::ALL,
    ..Command::new("etcdctl", "A simple command line client for etcd.")
};

/// The exit code for an unknown command.
const NO_SUCH_COMMAND: u8 = 3;

/// Runs the program, and returns the exit code.
pub async fn run(args: Vec<Vec<u8>>, out: Output) -> u8 {
    let result = begin(args, &out).await;
    let code = match result {
        Ok(()) => 0,
        Err(failure) => {
            // Flush first, so that the output precedes the error message.
            out.flush();
            for line in failure.message.iter().chain(&failure.outcome) {
                errln!("{line}");
            }
            if let Some(hint) = failure.hint {
                crate::remedy::show(hint);
            }
            failure.code
        }
    };
    out.finish(code)
}

const V2_SELECTED: &str = "ETCDCTL_API=2 selects the commands and flags of the v2 API; unset it for v3";
const NO_CONTEXTS: &str = "Error: ETCDCTL_API=2 does not support contexts";

async fn begin(args: Vec<Vec<u8>>, out: &Output) -> Result<(), Failure> {
    let flags = with_help(global::ALL.iter().chain([&&global::VERSION]));
    let globals = flags::parse(&flags, &args).map_err(|error| {
        if matches!(&error, flags::FlagError::Syntax(Unknown(name)) if name == "context") {
            return Failure::new(exit::BAD_ARGS, format!("{NO_CONTEXTS}; remove --context"));
        }
        out.write(format!("Incorrect Usage. {error}\n\n{}", help::text(&[&ETCDCTL2])).as_bytes());
        flag_failure(&error)
    })?;
    if globals.bool(&global::VERSION) {
        out.line(format_args!("etcdctl version: {VERSION_NUMBER}"));
        out.line("API version: 2");
        out.line(crate::build_info::LINE);
        return Ok(());
    }
    let mut path: Vec<&'static Command> = vec![&ETCDCTL2];
    let mut rest = globals.args.clone();
    let mut matches = globals;
    let mut asks_for_help = matches.bool(&flags::HELP);
    while !path[path.len() - 1].commands.is_empty() && !asks_for_help {
        let command = path[path.len() - 1];
        if path.len() > 1 {
            // A group has no flags but this one.
            let group =
                flags::parse(&[&flags::HELP], &rest).map_err(|error| wrong_usage(&path, error, out))?;
            asks_for_help = group.bool(&flags::HELP);
            rest = group.args;
        }
        let Some(word) = rest.first().filter(|_| !asks_for_help) else {
            asks_for_help = true;
            continue;
        };
        if matches!(&word[..], b"help" | b"h") {
            asks_for_help = true;
            rest.remove(0);
            continue;
        }
        path.push(child(command, word)?);
        rest.remove(0);
    }
    if asks_for_help {
        if let (Some(word), command) = (rest.first(), path[path.len() - 1])
            && !command.commands.is_empty()
        {
            path.push(child(command, word)?);
        }
        out.write(help::text(&path).as_bytes());
        return Ok(());
    }
    let command = path[path.len() - 1];
    let flags = with_help(command.flags.iter());
    let own = flags::parse(&flags, &flags::reorder(&flags, &rest));
    let own = own.map_err(|error| wrong_usage(&path, error, out))?;
    if own.bool(&flags::HELP) {
        out.write(help::text(&path).as_bytes());
        return Ok(());
    }
    // Ignoring the variable would send the command to the default endpoints instead of the context's cluster.
    if crate::ctl::context_in_environment().is_some() {
        return Err(Failure::new(exit::BAD_ARGS, format!("{NO_CONTEXTS}; unset ETCDCTL_CONTEXT")));
    }
    for flag in command.flags.iter().filter(|flag| own.is_set(flag)) {
        matches.set(flag, own.value(flag));
    }
    matches.args = own.args;
    let mut invocation = Invocation { path, matches, raw: args, out: out.clone() };
    match command.run {
        Some(handler) => handler(&mut invocation).await,
        None => Ok(()),
    }
}

fn with_help<'a>(flags: impl Iterator<Item = &'a &'static Flag>) -> Vec<&'static Flag> {
    flags.copied().chain([&flags::HELP]).collect()
}

fn child(command: &Command, word: &[u8]) -> Result<&'static Command, Failure> {
    let found = command.commands.iter().find(|child| child.name.as_bytes() == word);
    let message = || format!("No help topic for '{}'", String::from_utf8_lossy(word));
    found.copied().ok_or_else(|| Failure::new(NO_SUCH_COMMAND, message()).with_hint(V2_SELECTED))
}

fn wrong_usage(path: &[&'static Command], error: flags::FlagError, out: &Output) -> Failure {
    out.write(format!("Incorrect Usage: {error}\n\n{}", help::text(path)).as_bytes());
    flag_failure(&error)
}

fn flag_failure(error: &flags::FlagError) -> Failure {
    let hint = matches!(error, flags::FlagError::Syntax(Unknown(_))).then_some(V2_SELECTED);
    Failure { hint, ..Failure::new(exit::ERROR, error.to_string()) }
}

/// The failure of a key command.
fn failed(code: u8, error: impl ToString) -> Failure {
    Failure::new(code, format!("Error:  {}", error.to_string()))
}
