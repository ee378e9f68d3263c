//! Rewrites the settings that name files, for a reader with another root or working directory than the
//! member's.

use crate::{member::MemberConfig, settings::Settings, value::Value};

/// Translates a path as the member sees it into a path that the reader can open.
pub type Locate<'a> = &'a dyn Fn(&str) -> String;

/// The suffixes of the names of flags whose value is a path.
const PATH_ENDINGS: [&str; 6] = ["-file", "-dir", "-cert", "-cacert", "-key", "audit-log"];
const LOG_STREAMS: [&str; 5] = ["", "default", "stderr", "stdout", "systemd/journal"];

pub(super) fn relocate(settings: &mut Settings, locate: Locate<'_>) {
    let token_option = |option: &str| match option.split_once('=') {
        Some((name @ ("pub-key" | "priv-key"), path)) if !path.is_empty() => {
            format!("{name}={}", locate(path))
        }
        _ => option.to_owned(),
    };
    let log_output = |output: &String| match LOG_STREAMS.contains(&output.as_str()) {
        true => output.clone(),
        false => locate(output.strip_prefix("file://").unwrap_or(output)),
    };
    for flag in settings.table.flags() {
        let is_path = PATH_ENDINGS.iter().any(|ending| flag.name.ends_with(ending));
        let value = match (flag.name, settings.given(flag)) {
            // Its default is relative.
            ("data-dir", _) => Value::Text(locate(&MemberConfig::of(settings).data_dir.to_string_lossy())),
            ("auth-token", Some(Value::Text(options))) => {
                Value::Text(options.split(',').map(token_option).collect::<Vec<_>>().join(","))
            }
            ("log-outputs", Some(Value::List(outputs))) => {
                Value::List(outputs.iter().map(log_output).collect())
            }
            (_, Some(Value::Text(path))) if is_path && !path.is_empty() => Value::Text(locate(path)),
            _ => continue,
        };
        settings.put(flag, value);
    }
}
