//! The file in which a member keeps its tail from a clean stop to the next start, so that the log continues
//! without a gap.
//!
//! It is a [`SavedTail`] and a checksum. Losing it costs a base snapshot, so it is not synced.

use crate::{
    error::Error,
    format::{self, SavedTail},
};
use bytes::Bytes;
use prost::Message;
use std::{
    fs::{self, File},
    io::{self, Write},
    os::unix::fs::OpenOptionsExt,
    path::Path,
};

pub(super) fn write(path: &Path, saved: &SavedTail) -> Result<(), Error> {
    let mut bytes = saved.encode_to_vec();
    bytes.extend(format::checksum("", &bytes).to_be_bytes());
    let file = File::options().write(true).create(true).truncate(true).mode(0o600).open(path);
    file.and_then(|mut file| file.write_all(&bytes))
        .map_err(|source| Error::File { path: path.to_owned(), source })
}

/// Reads the file; `None` if there is none.
pub(super) fn read(path: &Path) -> Result<Option<SavedTail>, Error> {
    let failed = |source| Error::File { path: path.to_owned(), source };
    let mut bytes = match fs::read(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        read => Bytes::from(read.map_err(failed)?),
    };
    let sum = bytes.split_off(bytes.len().saturating_sub(size_of::<u128>()));
    let is_intact = sum == format::checksum("", &bytes).to_be_bytes()[..];
    let saved = SavedTail::decode(bytes).ok().filter(|_| is_intact);
    saved.map(Some).ok_or_else(|| failed(io::ErrorKind::InvalidData.into()))
}
