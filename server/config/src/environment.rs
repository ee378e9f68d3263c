//! Settings in the environment: `ETCD_MAX_TXN_OPS` for `--max-txn-ops`.

use crate::{error::ConfigError, secrets, security::RootPasswordVariable, settings::Settings};
use oxetcd_logging::{Level, Notice};

const PREFIX: &str = "ETCD_";

/// Applies environment variables to `settings`, which already holds the command line's flags.
pub(super) fn apply(
    variables: &[(String, String)],
    settings: &mut Settings,
    notices: &mut Vec<Notice>,
) -> Result<(), ConfigError> {
    let on_command_line = settings.clone();
    let mut result = Ok(());
    let mut used = Vec::new();
    let value_of =
        |name: &str| variables.iter().find(|(key, _)| key == name).map(|(_, value)| value.as_str());
    if let Some(value) = value_of("ETCD_VERSION").filter(|value| !value.is_empty()) {
        let notice = Notice::new(Level::Warn, "cannot set special environment variable");
        notices.push(notice.with("key", "ETCD_VERSION").with("value", value));
    }
    let mut flags: Vec<_> = on_command_line.table.accepted().filter(|flag| flag.name != "version").collect();
    flags.sort_unstable_by_key(|flag| flag.name);
    for flag in flags.into_iter().filter(|flag| on_command_line.given(flag).is_none()) {
        let key = flag.env();
        let Some(value) = value_of(&key).filter(|value| !value.is_empty()) else { continue };
        match settings.set(flag, value) {
            Ok(()) => {
                let notice = Notice::new(Level::Info, "recognized and used environment variable");
                notices.push(
                    notice
                        .with("variable-name", &key)
                        .with("variable-value", secrets::redacted(flag.name, value)),
                );
            }
            Err(error) => {
                let variable = key.clone();
                let value = secrets::redacted(flag.name, value).into_owned();
                result = Err(ConfigError::InvalidVariable { variable, flag, value, source: error.into() });
            }
        }
        used.push(key);
    }
    check_unused(variables, &used, &on_command_line, notices)?;
    result
}

/// Rejects variables that a command-line flag repeats, and reports those that match no flag.
fn check_unused(
    variables: &[(String, String)],
    used: &[String],
    on_command_line: &Settings,
    notices: &mut Vec<Notice>,
) -> Result<(), ConfigError> {
    let given: Vec<String> = on_command_line
        .table
        .accepted()
        .filter(|flag| on_command_line.given(flag).is_some())
        .map(|flag| flag.env())
        .collect();
    for (key, value) in variables.iter().filter(|(key, _)| key.starts_with(PREFIX) && !used.contains(key)) {
        if given.contains(key) {
            return Err(ConfigError::ShadowedVariable(key.clone()));
        }
        let name = key.trim_prefix(PREFIX).replace('_', "-");
        if !matches!(value.as_str(), "" | "false")
            && let Some(feature) = on_command_line.table.missing_feature(&name)
        {
            return Err(ConfigError::NotBuilt { setting: key.clone(), feature });
        }
        if key != "ETCD_VERSION" && key != RootPasswordVariable::NAME {
            let notice = Notice::new(Level::Warn, "unrecognized environment variable");
            // The value is not logged, because any variable may hold a secret. An empty value is mentioned,
            // because it explains why a flag's variable is unused.
            let value = if value.is_empty() { "" } else { secrets::HIDDEN };
            notices.push(notice.with("environment-variable", format!("{key}={value}")));
        }
    }
    Ok(())
}
