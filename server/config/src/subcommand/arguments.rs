//! Reads a subcommand's command line into its settings.

use super::Subcommand;
use crate::{
    flag::{Flag, Kind},
    hints,
    secrets::redacted_argument,
    settings::Settings,
    value::{Value, ValueError},
};
use oxetcd_gotext::{
    flags::{PflagError, parse_pflags},
    hint,
};

/// Why a subcommand's command line is invalid. The messages are those of Go's pflag and cobra.
#[derive(Debug, thiserror::Error)]
pub(super) enum UsageError {
    #[error(transparent)]
    Flag(#[from] PflagError),
    #[error("unknown command {argument:?} for \"etcd {command} start\"")]
    UnknownCommand { argument: String, command: &'static str },
    #[error("invalid argument {value:?} for \"--{flag}\" flag: {}", pflag_text(.source))]
    InvalidValue { flag: &'static str, value: String, source: Box<ValueError> },
}

impl UsageError {
    /// The `Error:` line, with a hint if a person reads it, or if a value has the wrong form.
    pub(super) fn report(&self, command: &Subcommand) -> String {
        let expected =
            |name: &str| command.flags.iter().find(|flag| flag.name == name).map(hints::expected_value);
        let advice = match self {
            UsageError::InvalidValue { flag, .. } => expected(flag),
            _ if !hint::is_enabled() => None,
            UsageError::Flag(PflagError::Unknown(typed) | PflagError::UnknownShorthand(_, typed))
            | UsageError::UnknownCommand { argument: typed, .. } => {
                let names = command.flags.iter().map(|flag| flag.name);
                Some(hint::unknown_flag(&format!("etcd {}", command.name), typed, names))
            }
            UsageError::Flag(PflagError::MissingValue(name)) => expected(name),
            UsageError::Flag(_) => None,
        };
        match advice {
            Some(advice) => format!("Error: {self}\nHint: {advice}"),
            None => format!("Error: {self}"),
        }
    }
}

/// pflag prints the parser's error, where Go's `flag` package prints only "parse error".
fn pflag_text(error: &ValueError) -> String {
    match error {
        ValueError::Number(error) => error.to_string(),
        ValueError::Duration(error) => error.to_string(),
        other => other.to_string(),
    }
}

/// Parses a subcommand's arguments; `None` if they lack `start`, which may stand anywhere among the flags.
pub(super) fn parse(command: &Subcommand, args: &[String]) -> Result<Option<Settings>, UsageError> {
    let mut settings = Settings::default();
    let find = |name: &str| {
        command.flags.iter().find(|flag| flag.name == name).map(|flag| (flag, flag.is_boolean()))
    };
    let set = |flag: &'static Flag, value: &[u8]| {
        let value = String::from_utf8_lossy(value);
        let value = Value::parse(flag.kind, &value, None).map_err(|error| UsageError::InvalidValue {
            flag: flag.name,
            value: redacted_argument(&value),
            source: error.into(),
        })?;
        put(&mut settings, flag, value);
        Ok::<_, UsageError>(())
    };
    match &parse_pflags(args, find, |_| None, redacted_argument, set)?.args[..] {
        [word] if word == b"start" => Ok(Some(settings)),
        [word, extra, ..] if word == b"start" => {
            let argument = redacted_argument(&String::from_utf8_lossy(extra));
            Err(UsageError::UnknownCommand { argument, command: command.name })
        }
        _ => Ok(None),
    }
}

/// A repeated list flag appends to its earlier values.
fn put(settings: &mut Settings, flag: &'static Flag, value: Value) {
    let value = match (settings.given(flag), value) {
        (Some(Value::List(list)), Value::List(more)) if flag.kind == Kind::List => {
            Value::List([&list[..], &more].concat())
        }
        (_, value) => value,
    };
    settings.put(flag, value);
}
