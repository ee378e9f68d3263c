//! Lists and objects as field values.
//!
//! `tracing` supports only numbers, booleans, strings and errors. A JSON value is passed as an error, the
//! only kind of value that a subscriber can downcast, so user input cannot be mistaken for one.

use serde::Serialize;
use serde_json::Value;
use std::{error::Error, fmt};

/// A JSON value for a log field.
#[derive(Clone, Debug)]
pub struct Json(pub(super) Value);

/// Wraps a list or an object as a field value: `"listen-client-urls" = json(&urls).value()`.
///
/// If serialisation fails, the field holds the error message.
pub fn json(value: &(impl Serialize + ?Sized)) -> Json {
    let failed = |error: serde_json::Error| Value::String(format!("serialisation failed: {error}"));
    Json(serde_json::to_value(value).unwrap_or_else(failed))
}

impl Json {
    /// The value to pass to a `tracing` macro.
    pub fn value(&self) -> &(dyn Error + 'static) {
        self
    }
}

impl fmt::Display for Json {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

impl Error for Json {}

/// Fields whose names are known only at run time; they are flattened into the line.
#[derive(Clone, Debug)]
pub(super) struct Fields(pub(super) Vec<(&'static str, Value)>);

impl fmt::Display for Fields {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:?}", self.0)
    }
}

impl Error for Fields {}
