//! Uploads a base snapshot: the file of `etcdctl snapshot save`, streamed in parts.
//!
//! The parts are ordinary objects. Multipart uploads would leave invisible debris after a crash, and not all
//! stores have them.

use super::View;
use crate::{
    error::Error,
    format::{self, Mark, Part, Recipients, Segment, Sum},
    store::Store,
};
use oxetcd_storage_bolt::internal::TRAILER_BYTES;
use std::io::{self, Write};

const PART_BYTES: usize = 8 << 20;

/// Uploads `view`, which is at `mark`, into the chain of `head`.
pub(super) fn upload(
    store: &Store,
    recipients: &Recipients,
    head: Segment,
    mark: Mark,
    view: &View,
) -> Result<(), Error> {
    let file = view.snapshot_file()?;
    let count = (file.bytes() + TRAILER_BYTES).div_ceil(PART_BYTES as u64) as u32;
    let Segment { history, chain, .. } = head;
    let next =
        Part { history, chain, mark, upload: fastrand::u32(..), number: 1, count, sum: Sum::default() };
    let mut parts = Parts { store, recipients, next, plain: Vec::new(), names: Vec::new(), error: None };
    let written = file.write_with_checksum(&mut parts).map(drop);
    match written.map_err(Error::from).and_then(|()| parts.upload()) {
        Ok(()) => Ok(()),
        Err(error) => {
            // Deletes the parts of an incomplete base; if that fails too, retention does it. A failure at the
            // last part deletes nothing, because that part may have arrived and completed the base.
            if parts.next.number < count {
                let _ = store.delete_names(parts.names.into_iter().rev().collect());
            }
            Err(parts.error.unwrap_or(error))
        }
    }
}

struct Parts<'a> {
    store: &'a Store,
    recipients: &'a Recipients,
    next: Part,
    plain: Vec<u8>,
    /// The names of the parts that may be in the store.
    names: Vec<String>,
    /// The cause of a failed write.
    error: Option<Error>,
}

impl Parts<'_> {
    fn upload(&mut self) -> Result<(), Error> {
        let (sum, stored) = format::encode(&self.next.stem(), &self.plain, self.recipients)?;
        let name = Part { sum, ..self.next }.name();
        self.names.push(name.clone());
        self.store.put(&name, stored)?;
        self.plain.clear();
        self.next.number += 1;
        Ok(())
    }
}

impl Write for Parts<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        if self.plain.len() == PART_BYTES
            && let Err(error) = self.upload()
        {
            self.error = Some(error);
            return Err(io::ErrorKind::Other.into());
        }
        let bytes = &bytes[..bytes.len().min(PART_BYTES - self.plain.len())];
        self.plain.extend_from_slice(bytes);
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
