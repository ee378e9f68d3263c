//! Errors in the content of the configuration file.

use crate::{file_value::ConvertError, yaml::YamlError};
use oxetcd_gotext::text::NotText;

/// An error in the content of a configuration file, displayed as `file:line: key: cause`.
///
/// The cause is available only as the error's source, which keeps the YAML parser's types out of the public
/// API.
#[derive(Debug, thiserror::Error)]
#[error("{}: {source}{hint}", location(.file, *.line))]
pub struct FileError {
    file: String,
    line: Option<u64>,
    hint: &'static str,
    source: Box<Problem>,
}

/// The cause of a [`FileError`].
#[derive(Debug, thiserror::Error)]
pub(super) enum Problem {
    #[error(transparent)]
    Encoding(#[from] NotText),
    #[error(transparent)]
    Yaml(#[from] YamlError),
    #[error("expected a mapping of keys to values, found {kind}")]
    Root { kind: &'static str },
    #[error("{0}")]
    Shape(String),
    #[error("{key}: {source}")]
    Value { key: String, source: ConvertError },
    #[error("{key} is not supported: {why}")]
    Unsupported { key: String, why: &'static str },
    #[error("cannot set {key} and {other} at the same time, please use {other} only")]
    Conflict { key: String, other: &'static str },
}

impl FileError {
    pub(super) fn new(file: &str, text: &str, line: Option<u64>, problem: Problem) -> Self {
        let hint = line.map_or("", |line| hint(text, line));
        FileError { file: file.to_owned(), line, hint, source: problem.into() }
    }

    /// The line number, counted from 1, if it is known.
    pub fn line(&self) -> Option<u64> {
        self.line
    }
}

/// `file:line`, or `file` alone.
pub(super) fn location(file: &str, line: Option<u64>) -> String {
    line.map_or_else(|| file.to_owned(), |line| format!("{file}:{line}"))
}

/// A hint to append to an error in line `number` (from 1), for causes that the parser's message does not
/// name.
pub(super) fn hint(text: &str, number: u64) -> &'static str {
    let line_at =
        |back| (number as usize).checked_sub(back).and_then(|at| text.lines().nth(at)).unwrap_or_default();
    let line = line_at(1);
    if line.trim_start_matches(' ').starts_with('\t') {
        " (indent with spaces, not tabs)"
    } else if line.contains('\u{a0}') {
        " (the line has a no-break space, U+00A0)"
    } else if line_at(2).contains(":\u{a0}") {
        " (the previous line has a no-break space, U+00A0)"
    } else if line.starts_with("```") {
        " (remove the Markdown fence)"
    } else {
        ""
    }
}
