//! Why a JSON request is invalid, with the messages of Go's `encoding/json` and protojson.

use prost_reflect::Kind;
use std::fmt;

/// A request body is not valid JSON for its message type.
#[derive(Debug, thiserror::Error)]
pub(crate) enum JsonError {
    #[error("unexpected EOF")]
    UnexpectedEof,
    #[error("invalid character '{}{character}' {context}", if *character == '\'' { "\\" } else { "" })]
    InvalidCharacter { character: char, context: &'static str },
    #[error("proto: exceeded max recursion depth")]
    TooDeep,
    /// A syntax error for which Go has no equivalent message.
    #[error("proto: {0}")]
    Syntax(#[source] serde_json::Error),
    #[error("proto: syntax error ({position}): unexpected token {token}")]
    UnexpectedToken { position: Position, token: String },
    #[error("proto: ({position}): duplicate field \"{name}\"")]
    DuplicateField { position: Position, name: String },
    #[error("proto: ({position}): error parsing \"{name}\", oneof {oneof} is already set")]
    OneofAlreadySet { position: Position, name: String, oneof: String },
    #[error("proto: ({position}): invalid value for {kind:?} field {name}: {value}")]
    InvalidValue { position: Position, kind: Kind, name: String, value: String },
}

impl JsonError {
    /// Translates serde's error about `text` to Go's, where there is an equivalent.
    pub(crate) fn syntax(text: &str, error: serde_json::Error) -> Self {
        if error.is_eof() {
            return JsonError::UnexpectedEof;
        }
        let line = text.split('\n').nth(error.line().saturating_sub(1)).unwrap_or_default();
        let character = line.get(error.column().saturating_sub(1)..).and_then(|rest| rest.chars().next());
        // serde_json exposes the kind of a syntax error only in its message.
        let context = match error.to_string().split(" at line ").next().unwrap_or_default() {
            "expected value" => "looking for beginning of value",
            "key must be a string" | "trailing comma" => "looking for beginning of object key string",
            "expected `:`" => "after object key",
            "expected `,` or `}`" => "after object key:value pair",
            "expected `,` or `]`" => "after array element",
            _ => return JsonError::Syntax(error),
        };
        character
            .map_or(JsonError::Syntax(error), |character| JsonError::InvalidCharacter { character, context })
    }
}

/// A line and a column in characters, both counted from 1.
#[derive(Debug)]
pub(crate) struct Position {
    line: usize,
    column: usize,
}

impl Position {
    /// The position of the byte at `offset`.
    pub(crate) fn of(text: &str, offset: usize) -> Self {
        let before = &text[..offset];
        let line = before.rsplit('\n').next().unwrap_or(before);
        Position { line: before.matches('\n').count() + 1, column: line.chars().count() + 1 }
    }
}

impl fmt::Display for Position {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "line {}:{}", self.line, self.column)
    }
}
