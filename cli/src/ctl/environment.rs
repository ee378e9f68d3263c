//! Flags given in the environment.
//!
//! `ETCDCTL_SOME_FLAG` is read for every flag that a command inherits. Setting both the variable and the flag
//! is an error, because it is ambiguous. Unknown variables cause a warning; invalid values are ignored.

use crate::args::{Command, Failure, Flag, Matches};
use crate::{exit, hide::HIDDEN};
use std::{ffi::OsString, os::unix::ffi::OsStringExt as _};

const PREFIX: &str = "ETCDCTL_";

/// The variable of a flag.
pub(super) fn variable(flag_name: &str) -> String {
    format!("{PREFIX}{}", flag_name.replace('-', "_").to_uppercase())
}

/// Sets flags from the environment. `known` lists variables that the command reads itself.
pub(super) fn apply(
    path: &[&'static Command],
    matches: &mut Matches,
    environment: impl Iterator<Item = (OsString, OsString)>,
    known: &[&str],
) -> Result<(), Failure> {
    let flags: Vec<&'static Flag> =
        path[..path.len() - 1].iter().flat_map(|command| command.shared_flags).copied().collect();
    let on_command_line: Vec<_> =
        flags.iter().filter(|flag| matches.is_set(flag)).map(|flag| flag.name).collect();
    for (name, value) in environment {
        let Some(name) = name.to_str().filter(|name| name.starts_with(PREFIX)) else { continue };
        // `--context` may override its variable, and the two have different effects, so they are not merged.
        if name == super::context::VARIABLE {
            continue;
        }
        let value = value.into_vec();
        let flag = flags.iter().find(|flag| variable(flag.name) == name);
        match flag {
            Some(flag) if on_command_line.contains(&flag.name) => {
                let message = "conflicting environment variable is shadowed by corresponding command-line flag \
                               (either unset environment variable or disable flag))";
                tracing::error!("environment-variable" = name, "{message}");
                crate::remedy::show(&format!("leave --{} out, or run `unset {name}`", flag.name));
                return Err(Failure::silent(exit::ERROR));
            }
            Some(flag) if !value.is_empty() => {
                if let Ok(value) = flag.parse_value(&value) {
                    matches.set(flag, value);
                }
            }
            None if known.contains(&name) && !value.is_empty() => {}
            // Already used to select the API version.
            None if name == "ETCDCTL_API" => {}
            _ => {
                // Any value may be a password, so it is hidden. An empty value is shown, because it explains
                // why the variable of a known flag is ignored.
                let variable = format!("{name}={}", if value.is_empty() { "" } else { HIDDEN });
                tracing::warn!("environment-variable" = variable, "unrecognized environment variable");
            }
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ctl::{ETCDCTL, global};

    fn applied(given: &[(&str, &str)], mut matches: Matches) -> Result<Matches, Failure> {
        let environment = given.iter().map(|(name, value)| (name.into(), value.into()));
        apply(&[&ETCDCTL, &ETCDCTL], &mut matches, environment, &[])?;
        Ok(matches)
    }

    #[test]
    fn env_vars_set_flags_unless_invalid() {
        let given =
            [("ETCDCTL_ENDPOINTS", "a,b"), ("ETCDCTL_HEX", "maybe"), ("ETCDCTL_USER", ""), ("HEX", "true")];
        let matches = applied(&given, Matches::default()).expect("no conflict");
        assert_eq!(matches.list(&global::ENDPOINTS), ["a", "b"]);
        assert!(!matches.is_set(&global::HEX) && !matches.is_set(&global::USER));
    }

    #[test]
    fn env_var_conflicts_with_its_flag() {
        let mut matches = Matches::default();
        matches.set(&global::HEX, crate::args::Value::Bool(true));
        assert_eq!(applied(&[("ETCDCTL_HEX", "")], matches).map(|_| ()), Err(Failure::silent(1)));
    }
}
