//! Says what a file is that was given as a snapshot, and is none.

use crate::DatadirError;
use oxetcd_storage_bolt::Error as BoltError;
use std::{fs::File, io::Read as _, path::Path};

/// How much of a file is examined.
const HEAD_BYTES: u64 = 512;

/// The offset and the bytes by which the formats that hold backups are recognized.
const SIGNATURES: [(usize, &[u8], &str); 7] = [
    (0, b"\x1f\x8b", "it is compressed with gzip, so decompress it first"),
    (0, b"\x28\xb5\x2f\xfd", "it is compressed with zstd, so decompress it first"),
    (0, b"\xfd7zXZ\0", "it is compressed with xz, so decompress it first"),
    (0, b"BZh", "it is compressed with bzip2, so decompress it first"),
    (0, b"PK\x03\x04", "it is a zip archive, so extract the snapshot first"),
    (257, b"ustar", "it is a tar archive, so extract the snapshot first"),
    (0, b"age-encryption.org/", "it is encrypted with age, so decrypt it first"),
];

impl DatadirError {
    /// The error for a snapshot or database at `path` that a person has named, and that does not open.
    pub fn opening(path: &Path, source: BoltError) -> Self {
        let kind = match source {
            _ if path.is_dir() => Some("it is a directory, so name a file"),
            BoltError::NotBolt if !path.is_file() => {
                Some("it is a pipe or a device, so save it to a file first")
            }
            BoltError::NotBolt => head(path).as_deref().and_then(describe),
            _ => None,
        };
        match kind {
            Some(kind) => DatadirError::OtherKindOfFile { path: path.to_owned(), kind },
            None => DatadirError::OpenDatabase { path: path.to_owned(), source },
        }
    }
}

fn head(path: &Path) -> Option<Vec<u8>> {
    let mut head = Vec::new();
    File::open(path).ok()?.take(HEAD_BYTES).read_to_end(&mut head).ok()?;
    Some(head)
}

fn describe(head: &[u8]) -> Option<&'static str> {
    if head.is_empty() {
        return Some("it is empty, so the backup or its download has failed");
    }
    for (offset, signature, kind) in SIGNATURES {
        if head.get(offset..).is_some_and(|rest| rest.starts_with(signature)) {
            return Some(kind);
        }
    }
    let is_text = head.iter().all(|byte| !byte.is_ascii_control() || byte.is_ascii_whitespace());
    is_text.then_some("it is text, such as an error page or an export for `etcdctl import`")
}
