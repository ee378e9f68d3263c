//! Warnings about the flags and variables that a configuration file overrides.

use crate::{flag::Kind, settings::Settings, table, value::Value};
use oxetcd_logging::{Level, Notice};

/// Names each flag and variable that is ignored because the settings come from `file`. The values are left
/// out, since they may be secrets.
pub(super) fn warnings(on_command_line: &Settings, env: &[(String, String)], file: &str) -> Vec<Notice> {
    let mut ignored = Vec::new();
    for flag in table::accepted().filter(|flag| !["config-file", "version"].contains(&flag.name)) {
        if on_command_line.is_given(flag.name) {
            ignored.push(format!("--{}", flag.name));
        }
        let variable = flag.env();
        if env.iter().any(|(name, value)| *name == variable && !value.is_empty()) {
            ignored.push(variable);
        }
    }
    let warning = |name: String| {
        let message =
            format!("{name} is ignored because a configuration file is used; set it in that file instead");
        Notice::new(Level::Warn, message).with("path", file)
    };
    ignored.into_iter().map(warning).collect()
}

/// Names the flag or variable that asks for client certificates, and is ignored beside a file.
pub(super) fn cert_auth(on_command_line: &Settings, env: &[(String, String)]) -> Option<String> {
    const VARIABLE: &str = "ETCD_CLIENT_CERT_AUTH";
    let is_true = |value: &str| Value::parse(Kind::Bool, value, None).is_ok_and(|it| it == Value::Bool(true));
    let in_env = env.iter().any(|(name, value)| name == VARIABLE && is_true(value));
    let name = on_command_line
        .bool("client-cert-auth")
        .then_some("--client-cert-auth")
        .or(in_env.then_some(VARIABLE))?;
    Some(format!("{name} beside a configuration file"))
}
