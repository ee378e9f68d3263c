//! Messages collected before logging is set up: which settings were read from where, and which were ignored.

use crate::Level;
use serde::Serialize;
use serde_json::Value;

/// The beginning of the names of the fields that only the format for terminals reads.
pub(super) const TERMINAL_PREFIX: &str = "terminal.";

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
        self.fields.iter().filter(|(name, _)| !name.starts_with(TERMINAL_PREFIX))
    }
}
