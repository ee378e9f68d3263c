//! Logging settings.

use crate::{error::ConfigError, settings::Settings, table::all};
use oxetcd_logging::{Format, Level, LogOptions, LogStyle, Output, Rotation};
use serde::Deserialize;
use std::collections::BTreeSet;

const DEFAULT: &str = "default";

/// Validates the logging flags and builds their options.
pub(super) fn options(settings: &Settings) -> Result<(LogOptions, LogStyle), ConfigError> {
    match settings.get(&all::LOGGER).as_str() {
        "zap" => {}
        "capnslog" => return Err(ConfigError::RemovedLogger),
        other => return Err(ConfigError::UnknownLogger(other.to_owned())),
    }
    let names = settings.get(&all::LOG_OUTPUTS);
    if names.len() > 1 && names.iter().any(|name| name == DEFAULT) {
        return Err(ConfigError::DefaultWithOtherLogOutputs);
    }
    if names.is_empty() {
        return Err(ConfigError::NoLogOutput);
    }
    let outputs = outputs(&names)?;
    let is_chosen = settings.is_given(&all::LOG_FORMAT) && !settings.get(&all::LOG_FORMAT).is_empty();
    let mut style = LogStyle::default();
    style.text_on_terminal = !is_chosen;
    style.brief_start = !settings.is_given(&all::LOG_LEVEL);
    let rotation = match settings.get(&all::ENABLE_LOG_ROTATION) {
        true => Some(rotation(&settings.get(&all::LOG_ROTATION_CONFIG_JSON), &outputs, &mut style)?),
        false => None,
    };
    let level = settings.get(&all::LOG_LEVEL);
    let format = match settings.get(&all::LOG_FORMAT).as_str() {
        "json" | "" => Format::Json,
        "console" => Format::Console,
        other => return Err(ConfigError::UnknownLogFormat(other.to_owned())),
    };
    let level = Level::parse(&level).ok_or(ConfigError::UnknownLogLevel(level))?;
    Ok((LogOptions { level, format, outputs, rotation }, style))
}

fn outputs(names: &[String]) -> Result<Vec<Output>, ConfigError> {
    if names.iter().any(|name| name == "/dev/null") {
        return Ok(Vec::new());
    }
    if names.len() > 1 && names.iter().any(|name| name == "systemd/journal") {
        return Err(ConfigError::JournalWithOtherLogOutputs(names.to_vec()));
    }
    let outputs: BTreeSet<Output> = names
        .iter()
        .map(|name| match name.as_str() {
            DEFAULT | "stderr" => Output::Stderr,
            "stdout" => Output::Stdout,
            "systemd/journal" => Output::Journal,
            path => Output::File(path.strip_prefix("file://").unwrap_or(path).into()),
        })
        .collect();
    if outputs.is_empty() { Ok(vec![Output::Stderr]) } else { Ok(outputs.into_iter().collect()) }
}

/// `--log-rotation-config-json`, in the format of lumberjack, which etcd uses.
#[derive(Debug, Default, Deserialize)]
#[serde(default)]
struct RotationJson {
    maxsize: u64,
    maxage: u64,
    maxbackups: usize,
    localtime: bool,
    compress: bool,
}

const DEFAULT_MEGABYTES: u64 = 100;

fn rotation(text: &str, outputs: &[Output], style: &mut LogStyle) -> Result<Rotation, ConfigError> {
    let files = outputs.iter().filter(|output| matches!(output, Output::File(_))).count();
    if files > 1 || (files == 0 && outputs.len() == 1) {
        return Err(ConfigError::RotationWithoutSingleFile);
    }
    // Go's JSON decoder ignores the case of keys.
    let json = serde_json::from_str::<serde_json::Map<_, _>>(text).and_then(|given| {
        let lower = given.into_iter().map(|(key, value)| (key.to_ascii_lowercase(), value));
        serde_json::from_value::<RotationJson>(serde_json::Value::Object(lower.collect()))
    });
    let json = json.map_err(|error| match error.classify() {
        serde_json::error::Category::Data => ConfigError::InvalidRotation(error),
        _ => ConfigError::MalformedRotation(error),
    })?;
    (style.local_file_names, style.compress_rotated) = (json.localtime, json.compress);
    let megabytes = if json.maxsize == 0 { DEFAULT_MEGABYTES } else { json.maxsize };
    Ok(Rotation {
        max_bytes: megabytes.saturating_mul(1 << 20),
        max_age_days: json.maxage,
        max_backups: json.maxbackups,
    })
}
