//! Why a file cannot be imported.

use super::{SETTLE, VERSION};
use crate::{
    go::{os_error, quote::quote},
    print::one_line,
};
use bytes::Bytes;
use std::{io, path::PathBuf};

/// A file that cannot be imported.
#[derive(Debug, thiserror::Error)]
pub(crate) enum InputError {
    #[error("line {line}: {problem}")]
    At { line: u64, problem: Problem },
    #[error("the input is empty")]
    Empty,
    #[error(
        "the {0} may be base64, as etcd and Consul write them, or text that is decoded already; {SETTLE}"
    )]
    MaybeDecoded(&'static str),
    #[error("{}: {problem}", one_line(.path.as_os_str().as_encoded_bytes()))]
    File { path: PathBuf, problem: FileProblem },
    #[error("{}", os_error(.0))]
    Read(io::Error),
    #[error("temporary file in {}: {}", std::env::temp_dir().display(), os_error(.0))]
    Spool(io::Error),
}

/// What is wrong with a file in an imported directory.
#[derive(Debug, thiserror::Error)]
pub(crate) enum FileProblem {
    #[error("the name cannot be a key, because it is not UTF-8 or has a control character; rename the file")]
    Name,
    #[error("the link is broken")]
    BrokenLink,
    #[error("the link leads to a directory that contains it")]
    Loop,
    #[error(
        "a link leads out of the directory, or to a dot file; if you trust it, import a copy made with `cp -rL`"
    )]
    Outside,
    #[error("it is neither a regular file nor a directory")]
    Special,
    #[error("the file is larger than {0} bytes; for such values, raise --max-recv-bytes")]
    TooLarge(usize),
    #[error("{}", os_error(.0))]
    Read(#[from] io::Error),
}

/// What is wrong with a line.
#[derive(Debug, thiserror::Error)]
pub(crate) enum Problem {
    #[error("the export has only the prefix {}, so --prune would delete keys that it never covered", quote(.0))]
    NarrowExport(Bytes),
    #[error("{}", describe(.0))]
    Json(serde_json::Error),
    #[error(
        "the file is not text in UTF-8, or in UTF-16 with a byte order mark; save it as UTF-8, decompress it, or \
         read a snapshot with `etcdutl export`"
    )]
    Encoding,
    #[error("\"{field}\" is longer than {max_bytes} bytes; for such values, raise --max-recv-bytes")]
    ValueTooLong { field: String, max_bytes: usize },
    #[error("more than {0} bytes that are neither a key nor a value")]
    TooLong(usize),
    #[error(
        "unknown field {:.100}; each key is an object such as {{\"key\":\"/a\",\"value\":\"1\"}}. To store files \
         as they are, import their directory",
        quote(.0)
    )]
    UnknownField(String),
    #[error("the field {:.100} appears twice", quote(.0))]
    RepeatedField(String),
    #[error("the field \"{0}\" is missing")]
    Missing(&'static str),
    #[error("\"{0}\" and \"{0}_base64\" exclude each other")]
    BothEncodings(&'static str),
    #[error("\"{field}\" must be {expected}")]
    Type { field: &'static str, expected: &'static str },
    #[error("\"{field}\" is not base64: {source}")]
    Base64 { field: &'static str, source: base64::DecodeError },
    #[error("the key is empty")]
    EmptyKey,
    #[error("in a JSON array, keys and values may be text or base64; {SETTLE}")]
    AmbiguousArray,
    #[error("{0}; if jq or the like has changed the keys and values of etcd or Consul, {SETTLE}")]
    Unsettled(Box<Problem>),
    #[error("unsupported format {:.100}", quote(.0))]
    Format(String),
    #[error("unsupported version {0}; this release reads version {VERSION}")]
    Version(i64),
    #[error(
        "the export is truncated: its last line, {{\"end\":true,...}}, is missing; if you removed that on purpose, remove the first line too"
    )]
    Truncated,
    #[error("the key {} is also on line {first_line}", quote(.key))]
    Duplicate { key: Bytes, first_line: u64 },
    #[error("the key {} lacks the prefix {} that --dest-prefix replaces; name one with --prefix", quote(.key), quote(.prefix))]
    OutsidePrefix { key: Bytes, prefix: Bytes },
    #[error(
        "the file does not say which prefix --dest-prefix replaces; name it with --prefix, which may be \"\""
    )]
    UnknownPrefix,
}

impl Problem {
    pub(crate) fn at(self, line: u64) -> InputError {
        InputError::At { line, problem: self }
    }
}

/// serde_json's message, with the usual cause.
fn describe(error: &serde_json::Error) -> String {
    let message = error.to_string();
    if error.is_data() {
        // The message may quote a long string, so its first part is truncated.
        let (found, expected) = message.rsplit_once(", expected ").unwrap_or((&message, "other JSON"));
        return format!("{found:.100}, expected {expected}");
    }
    let hint = match message.split(" at line").next().unwrap_or_default() {
        _ if error.is_eof() => "; the file may be truncated",
        "invalid unicode code point" => "; save the file as UTF-8",
        "invalid escape" => r"; write a backslash as \\",
        "expected value" => "; expected one JSON object per line, without commas or comments",
        _ => "",
    };
    format!("invalid JSON: {message}{hint}")
}
