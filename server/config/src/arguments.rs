//! Parses the command line with the syntax of Go's `flag` package.
//!
//! Flags have one hyphen or two, as `-name=value` or `-name value`; a boolean flag takes a value only after
//! `=`. Parsing stops at `--` or the first positional argument. If a flag is repeated, the last value wins.

use crate::{error::ConfigError, secrets::redacted_argument, settings::Settings, table};

/// Parses flags into `settings`, and returns the remaining arguments.
pub(super) fn parse<'a>(
    arguments: &'a [String],
    settings: &mut Settings,
) -> Result<&'a [String], ConfigError> {
    let mut rest = arguments;
    while let [argument, following @ ..] = rest {
        let Some(body) = argument.strip_prefix('-').filter(|body| !body.is_empty()) else { break };
        if body == "-" {
            return Ok(following);
        }
        let body = body.strip_prefix('-').unwrap_or(body);
        if body.is_empty() || body.starts_with(['-', '=']) {
            return Err(ConfigError::BadFlagSyntax(redacted_argument(argument)));
        }
        rest = parse_one(body, following, settings)?;
    }
    Ok(rest)
}

/// Parses one flag, given without its hyphens, and returns the arguments that it did not consume.
fn parse_one<'a>(
    body: &str,
    following: &'a [String],
    settings: &mut Settings,
) -> Result<&'a [String], ConfigError> {
    let (name, value) = match body.split_once('=') {
        Some((name, value)) => (name, Some(value)),
        None => (body, None),
    };
    let Some(flag) = table::find(name) else {
        return Err(match name {
            "help" | "h" => ConfigError::Help,
            _ => ConfigError::UnknownFlag(name.to_owned()),
        });
    };
    if flag.is_boolean() {
        let value = value.unwrap_or("true");
        return match settings.set(flag, value) {
            Ok(()) => Ok(following),
            Err(error) => Err(ConfigError::InvalidBool {
                flag: flag.name,
                value: value.to_owned(),
                source: error.into(),
            }),
        };
    }
    let (value, rest) = match (value, following) {
        (Some(value), _) => (value, following),
        (None, [value, rest @ ..]) => (value.as_str(), rest),
        (None, []) => return Err(ConfigError::MissingValue(flag.name)),
    };
    match settings.set(flag, value) {
        Ok(()) => Ok(rest),
        Err(error) => {
            // If the value was forgotten, this is the next flag.
            let value = redacted_argument(value);
            Err(ConfigError::InvalidValue { flag: flag.name, value, source: error.into() })
        }
    }
}
