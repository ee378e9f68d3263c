//! Parses a subcommand's command line with the syntax of Go's pflag library.

use super::Subcommand;
use crate::{
    flag::{Flag, Kind},
    hints,
    secrets::redacted_argument,
    settings::Settings,
    value::{Value, ValueError},
};
use oxetcd_gotext::hint;

/// Why a subcommand's command line is invalid. The messages are those of Go's pflag and cobra.
#[derive(Debug, thiserror::Error)]
pub(super) enum UsageError {
    #[error("unknown shorthand flag: {:?} in -{}", .0.chars().next().unwrap_or('-'), .0)]
    UnknownShorthand(String),
    #[error("unknown command {argument:?} for \"etcd {command} start\"")]
    UnknownCommand { argument: String, command: &'static str },
    #[error("unknown flag: --{0}")]
    UnknownFlag(String),
    #[error("flag needs an argument: --{0}")]
    MissingValue(&'static str),
    #[error("invalid argument {value:?} for \"--{flag}\" flag: {}", pflag_text(.source))]
    InvalidValue { flag: &'static str, value: String, source: Box<ValueError> },
}

impl UsageError {
    /// The `Error:` line, with a hint if a person reads it, or if a value has the wrong form.
    pub(super) fn report(&self, command: &Subcommand) -> String {
        let advice = match self {
            _ if !hint::is_enabled() && !matches!(self, UsageError::InvalidValue { .. }) => None,
            UsageError::UnknownFlag(typed)
            | UsageError::UnknownShorthand(typed)
            | UsageError::UnknownCommand { argument: typed, .. } => {
                let names = command.flags.iter().map(|flag| flag.name);
                Some(hint::unknown_flag(&format!("etcd {}", command.name), typed, names))
            }
            UsageError::MissingValue(name) | UsageError::InvalidValue { flag: name, .. } => {
                command.flags.iter().find(|flag| flag.name == *name).map(hints::expected_value)
            }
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

/// Parses a subcommand's flags, without `start`.
pub(super) fn parse(command: &Subcommand, args: &[String]) -> Result<Settings, UsageError> {
    let mut settings = Settings::defaults_of(command.flags.iter());
    let mut rest = args.iter();
    while let Some(arg) = rest.next() {
        let Some(body) = arg.strip_prefix("--") else {
            return Err(match arg.strip_prefix('-') {
                Some(body) => UsageError::UnknownShorthand(redacted_argument(body)),
                None => {
                    UsageError::UnknownCommand { argument: redacted_argument(arg), command: command.name }
                }
            });
        };
        let (name, value) = match body.split_once('=') {
            Some((name, value)) => (name, Some(value)),
            None => (body, None),
        };
        let flag = command.flags.iter().find(|flag| flag.name == name);
        let flag = flag.ok_or_else(|| UsageError::UnknownFlag(name.to_owned()))?;
        let value = match (value, flag.is_boolean()) {
            (Some(value), _) => value,
            (None, true) => "true",
            (None, false) => rest.next().ok_or(UsageError::MissingValue(flag.name))?,
        };
        let value = Value::parse(flag.kind, value, None).map_err(|error| UsageError::InvalidValue {
            flag: flag.name,
            value: redacted_argument(value),
            source: error.into(),
        })?;
        put(&mut settings, flag, value);
    }
    Ok(settings)
}

/// A repeated list flag appends to its earlier values.
fn put(settings: &mut Settings, flag: &'static Flag, value: Value) {
    let value = match (settings.value(flag.name), value) {
        (Value::List(list), Value::List(more)) if settings.is_given(flag.name) && flag.kind == Kind::List => {
            Value::List([&list[..], &more].concat())
        }
        (_, value) => value,
    };
    settings.put(flag, value);
}
