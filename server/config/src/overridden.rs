//! Warnings about the flags and variables that a configuration file overrides.

use crate::{flag::Kind, port::Port, settings::Settings, table::all, value::Value};
use oxetcd_logging::{Level, Notice};

/// Names each flag and variable that is ignored because the settings come from `file`. The values are left
/// out, since they may be secrets.
pub(super) fn warnings(on_command_line: &Settings, env: &[(String, String)], file: &str) -> Vec<Notice> {
    let mut ignored = Vec::new();
    let effective = [all::CONFIG_FILE.flag.name, all::VERSION.flag.name, all::ROOT_PASSWORD_FILE.flag.name];
    for flag in on_command_line.table.accepted().filter(|flag| !effective.contains(&flag.name)) {
        if on_command_line.given(flag).is_some() {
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
        let setting = port.cert_auth();
        let variable = setting.flag.env();
        if on_command_line.get(setting) {
            mentions.push((port, format!("--{} beside a configuration file", setting.flag.name)));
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
    let setting = &all::ROOT_PASSWORD_FILE;
    let in_env =
        env.iter().find(|(name, _)| *name == setting.flag.env()).map_or_default(|(_, path)| path.clone());
    let paths = [loaded.get(setting), on_command_line.get(setting), in_env];
    if let Some(path) = paths.into_iter().find(|path| !path.is_empty()) {
        loaded.put(&setting.flag, Value::Text(path));
    }
}
