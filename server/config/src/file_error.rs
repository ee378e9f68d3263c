//! Errors in the content of the configuration file.

use crate::{
    file_text::{EncodingError, hint},
    file_value::ConvertError,
    yaml::YamlError,
};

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
    Encoding(#[from] EncodingError),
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
