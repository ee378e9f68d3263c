//! A file without a name that holds the rest of a response, so that a slow client delays no compaction.

use bytes::Bytes;
use oxetcd_storage::internal;
use std::{
    io::{self, Read, Write},
    path::Path,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
};

/// A spool file, written completely before it is read.
pub(super) struct Spool {
    file: internal::Spool,
    len: usize,
    all_bytes: Arc<AtomicU64>,
}

impl Spool {
    /// A spool for `len` bytes in `dir`. `all_bytes` counts all spools, which take at most half of the free
    /// space.
    ///
    /// # Errors
    /// When there is no room for it, or it cannot be created.
    pub(super) fn create(dir: &Path, len: usize, all_bytes: &Arc<AtomicU64>) -> io::Result<Self> {
        let file = internal::Spool::create_in(dir)?;
        let others_bytes = all_bytes.fetch_add(len as u64, Ordering::Relaxed);
        let spool = Spool { file, len, all_bytes: all_bytes.clone() };
        spool.file.check_room(others_bytes + 2 * len as u64)?;
        Ok(spool)
    }

    pub(super) fn write(&mut self, buffers: &[Bytes]) -> io::Result<()> {
        buffers.iter().try_for_each(|buffer| self.file.write_all(buffer))
    }

    pub(super) fn remaining_len(&self) -> usize {
        self.file.unread_bytes() as usize
    }

    pub(super) fn read(&mut self, max_len: usize) -> io::Result<Bytes> {
        let mut part = vec![0; self.remaining_len().min(max_len)];
        self.file.read_exact(&mut part)?;
        Ok(part.into())
    }
}

impl Drop for Spool {
    fn drop(&mut self) {
        self.all_bytes.fetch_sub(self.len as u64, Ordering::Relaxed);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn spools_leave_half_of_the_free_space() -> io::Result<()> {
        let dir = tempfile::tempdir()?;
        let all_bytes = Arc::default();
        let free_bytes = oxetcd_fs::free_bytes(dir.path()).expect("a file system with a size");
        let third = usize::try_from(free_bytes / 3).unwrap_or(usize::MAX);
        let create = |len| Spool::create(dir.path(), len, &all_bytes);
        assert!(create(2 * third).is_err_and(|error| error.kind() == io::ErrorKind::StorageFull));
        let mut spool = create(5)?;
        spool.write(&["ab".into(), "cde".into()])?;
        assert_eq!([spool.read(3)?, spool.read(3)?], ["abc", "de"]);
        assert_eq!(std::fs::read_dir(dir.path())?.count(), 0);
        drop(spool);
        assert_eq!(all_bytes.load(Ordering::Relaxed), 0);
        Ok(())
    }
}
