//! The command line, parsed as cobra and pflag parse it.
//!
//! An existing argument parser would break users' scripts. Flags may appear anywhere, even before the
//! command; `--flag=value`, `--flag value`, `-fvalue` and `-f=value` are equivalent, but a boolean takes its
//! value only after `=`; commands may be abbreviated to a unique prefix; numbers and durations have Go's
//! syntax; and scripts depend on the text, output stream and exit code of errors. The syntax of flags
//! is in [`oxetcd_gotext::flags`].
//!
//! A [`Flag`] is defined once, as a `static`: parsing, help, environment and the command's own code all use
//! that definition. A [`Command`] is a `static` too; a program is a tree of commands.

mod command;
mod complete;
mod error;
mod find;
mod flag;
mod help;
mod matches;
mod parse;
mod report;
mod run;
#[cfg(test)]
mod tests;

pub use crate::failure::Failure;
pub use command::{Command, Group, Handler};
pub use complete::complete;
pub use error::{UsageError, ValueError};
pub use find::{Found, find_command};
pub use flag::{Flag, Kind, Value};
pub use help::{flag_lines, help_text, usage_text};
pub use matches::Matches;
pub use parse::parse_flags;
pub(crate) use report::with_usage;
pub(crate) use run::show_help;
pub use run::{Invocation, run};
