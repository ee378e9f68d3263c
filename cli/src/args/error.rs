//! Errors in a command line, with the messages of cobra and pflag.

use crate::go::{duration::DurationError, number::NumberError, quote::quote};
use oxetcd_gotext::flags::PflagError;

/// An invalid command line.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum UsageError {
    /// The program has no such command.
    #[error("unknown command {} for {}{}", quote(.name), quote(.program), did_you_mean(.suggestions))]
    UnknownCommand {
        /// The argument.
        name: Vec<u8>,
        /// The program's name.
        program: &'static str,
        /// Commands with similar names.
        suggestions: Vec<&'static str>,
    },
    /// A flag is malformed or unknown, or lacks its value.
    #[error(transparent)]
    Flag(#[from] PflagError),
    /// A value does not have its flag's type.
    #[error("invalid argument {} for {} flag: {source}", quote(.value), quote(.flag))]
    InvalidValue {
        /// The flag's names: `-w, --write-out`.
        flag: String,
        /// The value.
        value: Vec<u8>,
        /// What is wrong with it.
        source: ValueError,
    },
    /// An argument is not among the command's [choices](super::Command::choices).
    #[error("invalid argument {} for {}", quote(.value), quote(.command))]
    InvalidChoice {
        /// The command's full name.
        command: String,
        /// The argument.
        value: Vec<u8>,
    },
    /// The command takes one argument, and received this many.
    #[error("accepts 1 arg(s), received {0}")]
    ArgumentCount(usize),
}

/// An invalid value of a flag.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum ValueError {
    /// It is not a number or a boolean.
    #[error("{0}")]
    Number(#[from] NumberError),
    /// It is not a duration.
    #[error(transparent)]
    Duration(#[from] DurationError),
    /// A quoted list item is not closed, or text follows its closing quote.
    #[error("parse error on line 1, column {column}: extraneous or missing \" in quoted-field")]
    UnbalancedQuote {
        /// The position in bytes, from 1.
        column: usize,
    },
    /// An unquoted list item contains a quote.
    #[error("parse error on line 1, column {column}: bare \" in non-quoted-field")]
    BareQuote {
        /// The position in bytes, from 1.
        column: usize,
    },
}

fn did_you_mean(names: &[&str]) -> String {
    if names.is_empty() {
        String::new()
    } else {
        format!("\n\nDid you mean this?\n\t{}\n", names.join("\n\t"))
    }
}
