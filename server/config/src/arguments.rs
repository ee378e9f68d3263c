//! Reads a member's command line into its settings. If a flag is repeated, the last value wins.

use crate::{error::ConfigError, secrets::redacted_argument, settings::Settings};
use oxetcd_gotext::flags::{FlagError, Given, next_flag};

/// Parses flags into `settings`, and returns the remaining arguments.
pub(super) fn parse<'a>(
    mut arguments: &'a [String],
    settings: &mut Settings,
) -> Result<&'a [String], ConfigError> {
    let table = settings.table;
    let find = |name: &str| table.find(name).map(|flag| (flag, flag.is_boolean()));
    let malformed = |error| match error {
        FlagError::Unknown(name) if name == "help" || name == "h" => ConfigError::Help,
        FlagError::Unknown(name) if let Some(feature) = table.missing_feature(&name) => {
            ConfigError::NotBuilt { setting: format!("--{name}"), feature }
        }
        error => ConfigError::Flag(error),
    };
    // Turning off an extra that this build lacks asks for nothing.
    let is_needless = |argument: &str| {
        let name = argument.strip_prefix('-').and_then(|rest| rest.trim_prefix('-').strip_suffix("=false"));
        name.is_some_and(|name| table.missing_feature(name).is_some())
    };
    loop {
        if let [first, rest @ ..] = arguments
            && is_needless(first)
        {
            arguments = rest;
            continue;
        }
        let Some(Given { flag, value, .. }) =
            next_flag(&mut arguments, find, redacted_argument).map_err(malformed)?
        else {
            return Ok(arguments);
        };
        let value = String::from_utf8_lossy(value);
        let Err(error) = settings.set(flag, &value) else { continue };
        // If the value was forgotten, this is the next flag.
        let value = redacted_argument(&value);
        return Err(match flag.is_boolean() {
            true => ConfigError::InvalidBool { flag, value, source: error.into() },
            false => ConfigError::InvalidValue { flag, value, source: error.into() },
        });
    }
}
