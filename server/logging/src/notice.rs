//! Messages collected before logging is set up: which settings were read from where, and which were ignored.

use crate::{
    Format, Level,
    json::Fields,
    line::{self, Line},
    terminal::{self, TextFormatter},
};
use serde::Serialize;
use serde_json::Value;
use std::error::Error;

/// A log line that is deferred until logging is set up.
#[derive(Clone, Debug, PartialEq)]
pub struct Notice {
    /// Its severity.
    pub level: Level,
    /// Its message.
    pub message: String,
    /// Its fields, in order.
    pub fields: Vec<(&'static str, Value)>,
}

impl Notice {
    /// A notice without fields.
    pub fn new(level: Level, message: impl Into<String>) -> Self {
        Notice { level, message: message.into(), fields: Vec::new() }
    }

    /// Adds a field.
    #[must_use]
    pub fn with(mut self, name: &'static str, value: impl Serialize) -> Self {
        self.fields.push((name, serde_json::to_value(value).unwrap_or(Value::Null)));
        self
    }

    /// Marks it as a line of every startup, which a person at a terminal does not need.
    #[must_use]
    pub fn routine(self) -> Self {
        self.with("terminal.routine", true)
    }

    /// Its fields, without those that only steer the format for terminals.
    pub fn logged_fields(&self) -> impl Iterator<Item = &(&'static str, Value)> {
        self.fields.iter().filter(|(name, _)| !name.starts_with(terminal::PREFIX))
    }

    /// Formats it for standard error, in a process that exits before logging is set up: as text for a person,
    /// and otherwise as JSON.
    pub fn for_stderr(&self) -> String {
        if terminal::wants_text() { TextFormatter::new(true).line(self) } else { self.to_line(Format::Json) }
    }

    pub(super) fn to_line(&self, format: Format) -> String {
        let mut line = Line::new(format);
        for (name, value) in &self.fields {
            line.field(name, value);
        }
        let caller = line::caller(Some(file!()), Some(line!()));
        String::from_utf8_lossy(&line.finish(self.level, &caller, &self.message)).into_owned()
    }
}

/// Logs notices, oldest first.
pub fn log_notices(notices: &[Notice]) {
    for notice in notices {
        let fields = Fields(notice.fields.clone());
        let fields: &(dyn Error + 'static) = &fields;
        let message = notice.message.as_str();
        match notice.level {
            Level::Debug => tracing::debug!(fields = fields, "{message}"),
            Level::Info => tracing::info!(fields = fields, "{message}"),
            Level::Warn => tracing::warn!(fields = fields, "{message}"),
            Level::Error => tracing::error!(fields = fields, "{message}"),
            _ => tracing::error!(target: crate::FATAL, fields = fields, "{message}"),
        }
    }
}
