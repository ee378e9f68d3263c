//! The files of `export` and `import`; docs/keys.md and docs/design/tools.md describe them.
//!
//! Everything here streams: memory depends on the largest value, not on the size of a file.

mod contents;
mod directory;
mod encoding;
mod entry;
mod error;
mod read;
mod rounding;
mod spool;
#[cfg(test)]
mod tests;
mod text;
mod write;

pub(crate) use contents::Contents;
pub(crate) use directory::{is_dot_file, read_directory};
pub(crate) use encoding::Base64;
pub(crate) use error::{FileProblem, InputError, Problem};
pub(crate) use read::{Options, read};
pub(crate) use spool::Spool;
pub(crate) use write::{Writer, as_text, json_field};

use bytes::Bytes;
use oxetcd_api::LeaseId;
use oxetcd_api::internal::limits::LIMITS_PREFIX;

/// The `format` in the first line.
const FORMAT: &str = "oxetcd-export";
/// The `version` in the first line.
const VERSION: u64 = 1;
/// Ends every message about a doubtful encoding.
const SETTLE: &str = "say which are base64 with --base64=none, keys, values or both";
/// The longest TTL that etcd grants.
pub(crate) const MAX_TTL_S: i64 = 9_000_000_000;

/// Whether `key` holds one of the cluster's limits, and `prefix` does not name the limits explicitly. Export,
/// pruning and rollback leave such keys alone.
pub(crate) fn is_reserved(key: &[u8], prefix: &[u8]) -> bool {
    key.starts_with(LIMITS_PREFIX.as_bytes()) && !prefix.starts_with(LIMITS_PREFIX.as_bytes())
}

/// Reads a file as `import --base64=...` does, and formats its error or warnings. This is the entry point for
/// fuzzing.
pub fn is_importable(file: &[u8], base64: Option<&str>, max_value_bytes: usize) -> bool {
    let options = Options { base64: base64.and_then(Base64::named), max_value_bytes };
    read(file, options, &mut |_, _| Ok(()))
        .map(|contents| contents.warnings())
        .map_err(|error| error.to_string())
        .is_ok()
}

/// A key of a file. It is a message only for the [`Spool`].
#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct Record {
    #[prost(bytes = "bytes", tag = "1")]
    pub(crate) key: Bytes,
    #[prost(bytes = "bytes", tag = "2")]
    pub(crate) value: Bytes,
    /// 0 for none.
    #[prost(int64, tag = "3")]
    pub(crate) lease: LeaseId,
    /// The lease's time to live, if the file has it; 0 if the lease had ended.
    #[prost(int64, optional, tag = "4")]
    pub(crate) ttl_s: Option<i64>,
    /// Where it begins in the file; 0 if the source has no lines.
    #[prost(uint64, tag = "5")]
    pub(crate) line: u64,
    /// The lease's id is wrong if the file [has rounded leases](Contents::has_rounded_leases).
    #[prost(bool, tag = "6")]
    pub(crate) lease_looks_rounded: bool,
}

impl AsRef<Record> for Record {
    fn as_ref(&self) -> &Record {
        self
    }
}

impl Record {
    /// The bytes of key and value.
    pub(crate) fn size(&self) -> usize {
        self.key.len() + self.value.len()
    }
}
