//! Errors of the v2 tree, of its stored forms and of its HTTP API.

use serde::Serialize;

/// etcd's v2 error codes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u32)]
pub enum Code {
    /// The key does not exist.
    KeyNotFound = 100,
    /// A condition did not hold.
    TestFailed = 101,
    /// The path is a directory.
    NotFile = 102,
    /// Part of the path is a file.
    NotDir = 104,
    /// The key already exists.
    NodeExist = 105,
    /// The root cannot be changed.
    RootReadOnly = 107,
    /// The directory is not empty.
    DirNotEmpty = 108,
    /// The request is not authorised.
    Unauthorized = 110,
    /// `prevValue` is empty.
    PrevValueRequired = 201,
    /// `ttl` is not a number.
    TtlNaN = 202,
    /// An index is not a number.
    IndexNaN = 203,
    /// A parameter is invalid.
    InvalidField = 209,
    /// The form cannot be parsed.
    InvalidForm = 210,
    /// A refresh with a value.
    RefreshValue = 211,
    /// A refresh without a TTL.
    RefreshTtlRequired = 212,
    /// An internal error.
    RaftInternal = 300,
    /// The requested index is no longer in the history.
    EventIndexCleared = 401,
}

impl Code {
    /// etcd's message for this code.
    pub fn message(self) -> &'static str {
        match self {
            Code::KeyNotFound => "Key not found",
            Code::TestFailed => "Compare failed",
            Code::NotFile => "Not a file",
            Code::NotDir => "Not a directory",
            Code::NodeExist => "Key already exists",
            Code::RootReadOnly => "Root is read only",
            Code::DirNotEmpty => "Directory not empty",
            Code::Unauthorized => "The request requires user authentication",
            Code::PrevValueRequired => "PrevValue is Required in POST form",
            Code::TtlNaN => "The given TTL in POST form is not a number",
            Code::IndexNaN => "The given index in POST form is not a number",
            Code::InvalidField => "Invalid field",
            Code::InvalidForm => "Invalid POST form",
            Code::RefreshValue => "Value provided on refresh",
            Code::RefreshTtlRequired => "A TTL must be provided on refresh",
            Code::RaftInternal => "Raft Internal Error",
            Code::EventIndexCleared => "The event in requested index is outdated and cleared",
        }
    }

    /// Its HTTP status.
    pub fn status(self) -> u16 {
        match self {
            Code::KeyNotFound => 404,
            Code::NotFile | Code::DirNotEmpty => 403,
            Code::Unauthorized => 401,
            Code::TestFailed | Code::NodeExist => 412,
            Code::RaftInternal => 500,
            _ => 400,
        }
    }
}

/// An error of the v2 API.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct V2Error {
    /// The error code.
    pub code: Code,
    /// Details, often a path.
    pub cause: String,
    /// The tree's index; 0 if the request did not reach the tree.
    pub index: u64,
}

#[derive(Serialize)]
struct Body<'a> {
    #[serde(rename = "errorCode")]
    code: u32,
    message: &'a str,
    #[serde(skip_serializing_if = "str::is_empty")]
    cause: &'a str,
    index: u64,
}

impl V2Error {
    /// An error from the tree at `index`.
    pub fn new(code: Code, cause: impl Into<String>, index: u64) -> Self {
        V2Error { code, cause: cause.into(), index }
    }

    /// An error found before the request reached the tree.
    pub fn request(code: Code, cause: impl Into<String>) -> Self {
        V2Error::new(code, cause, 0)
    }

    /// Its JSON, without the line break that follows it over HTTP.
    pub fn to_json(&self) -> String {
        let message = self.code.message();
        crate::to_json(&Body { code: self.code as u32, message, cause: &self.cause, index: self.index })
    }

    /// Strips the internal key prefix, which clients do not see, from the cause.
    pub fn without_prefix(mut self, prefix: &str) -> Self {
        if let Some(rest) = self.cause.strip_prefix(prefix) {
            self.cause = rest.to_owned();
        }
        self
    }
}

impl std::fmt::Display for V2Error {
    fn fmt(&self, to: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(to, "{} ({})", self.code.message(), self.cause)
    }
}

impl std::error::Error for V2Error {}

/// Why records or a snapshot do not decode to a v2 tree.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum DecodeError {
    /// The JSON is malformed, or a field has the wrong type.
    #[error("{0}")]
    Json(#[from] serde_json::Error),
    /// A record's key is not one that a tree writes.
    #[error("a record of the v2 tree has an unknown key")]
    UnknownRecord {
        /// The record's key.
        key: Vec<u8>,
    },
    /// A node's parent is missing or is not a directory.
    #[error("v2 node {path} has no parent directory")]
    MissingParent {
        /// The node's path.
        path: String,
    },
    /// The index or a counter exceeds `i64::MAX`.
    #[error("the v2 tree has an impossibly large index or counter")]
    CounterOverflow,
    /// The JSON ends inside a node.
    #[error("a v2 node is truncated")]
    Truncated,
    /// A field name is not followed by a value.
    #[error("field {field} of a v2 node has no value")]
    MissingValue {
        /// The field's name.
        field: String,
    },
    /// A node is not a JSON object.
    #[error("v2 node {path} is not a JSON object")]
    NotAnObject {
        /// The node's path.
        path: String,
    },
}
