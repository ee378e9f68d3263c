//! Warnings about the flags and variables that a configuration file overrides.

use crate::{flag::Kind, port::Port, settings::Settings, table, value::Value};
use oxetcd_logging::{Level, Notice};

const ROOT_PASSWORD_FILE: &str = "root-password-file";

/// Names each flag and variable that is ignored because the settings come from `file`. The values are left
/// out, since they may be secrets.
pub(super) fn warnings(on_command_line: &Settings, env: &[(String, String)], file: &str) -> Vec<Notice> {
    let mut ignored = Vec::new();
    for flag in
        table::accepted().filter(|flag| !["config-file", "version", ROOT_PASSWORD_FILE].contains(&flag.name))
    {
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

/// Names the flags and variables that ask for certificates, and are ignored beside a file.
pub(super) fn cert_auth(on_command_line: &Settings, env: &[(String, String)]) -> Vec<(Port, String)> {
    let is_true = |value: &str| Value::parse(Kind::Bool, value, None).is_ok_and(|it| it == Value::Bool(true));
    let mut mentions = Vec::new();
    for port in Port::ALL {
        let variable = format!("ETCD_{}", port.flag().to_ascii_uppercase().replace('-', "_"));
        if on_command_line.bool(port.flag()) {
            mentions.push((port, format!("--{} beside a configuration file", port.flag())));
        } else if env.iter().any(|(name, value)| *name == variable && is_true(value)) {
            mentions.push((port, format!("{variable} beside a configuration file")));
        }
    }
    mentions
}

/// Applies `--root-password-file` or its variable beside a file that lacks the setting. Ignoring it would leave
/// the member open to everybody.
pub(super) fn keep_root_password_file(
    on_command_line: &Settings,
    env: &[(String, String)],
    loaded: &mut Settings,
) {
    let Some(flag) = table::accepted().find(|flag| flag.name == ROOT_PASSWORD_FILE) else { return };
    let in_env = env.iter().find(|(name, _)| *name == flag.env()).map_or("", |(_, path)| path.as_str());
    let paths = [loaded.text(flag.name), on_command_line.text(flag.name), in_env];
    let path = paths.iter().find(|path| !path.is_empty()).map(ToString::to_string);
    if let Some(path) = path {
        loaded.set(flag, &path).expect("any text is a valid path");
    }
}
