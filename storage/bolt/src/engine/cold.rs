//! Read-ahead for lookups of many keys.
//!
//! Records are stored by revision, so those of a key range lie all over the file. If they are not in the
//! kernel's page cache, each lookup waits once or twice for a disk that could serve dozens of reads at once.
//! The branches list the leaves, so the next leaves can be *announced*: the kernel is asked to read them
//! ahead. But such a hint costs as much as reading a cached page, so hints are given only after a read has
//! waited.

use super::lookup::Lookup;
use crate::{LockedFile, ReadAt, prefetch::Prefetch};
use std::{
    cell::Cell,
    io,
    time::{Duration, Instant},
};

/// A read that takes longer than this is assumed to have waited for the disk. Cached pages take a few
/// microseconds, and no disk is this fast. A wrong guess costs one round of hints.
const WAIT: Duration = Duration::from_micros(25);

/// A file that notes whether a read has waited for the disk.
pub(super) struct Timed<'a> {
    file: &'a LockedFile,
    has_waited: Cell<bool>,
}

impl<'a> Timed<'a> {
    pub(super) fn new(file: &'a LockedFile) -> Self {
        Timed { file, has_waited: Cell::new(false) }
    }
}

impl ReadAt for Timed<'_> {
    fn read_exact_at(&self, buffer: &mut [u8], offset: u64) -> io::Result<()> {
        let began = Instant::now();
        self.file.read_exact_at(buffer, offset)?;
        self.has_waited.set(self.has_waited.get() || began.elapsed() > WAIT);
        Ok(())
    }

    fn total_bytes(&self) -> io::Result<u64> {
        self.file.total_bytes()
    }
}

/// The read-ahead of one call.
pub(super) struct ColdReads<'a> {
    source: &'a Timed<'a>,
    prefetch: Prefetch,
    /// The number of keys that follow the last announced one.
    unannounced: usize,
    /// The most overflow pages that a leaf was known to have at the last hint. Branches do not store the
    /// lengths of leaves, so longer leaves were announced only in part.
    assumed_overflow: u32,
}

impl<'a> ColdReads<'a> {
    pub(super) fn new(source: &'a Timed<'a>, page_bytes: u64) -> Self {
        let prefetch = Prefetch::without_warm_up(page_bytes);
        ColdReads { source, prefetch, unannounced: usize::MAX, assumed_overflow: 0 }
    }

    /// Call it after each key, with those that follow. If that key has waited for the disk, it announces the
    /// next leaves.
    #[inline]
    pub(super) fn after_key(&mut self, lookup: &Lookup<'_>, upcoming: &[&[u8]]) {
        if self.source.has_waited.take() && !upcoming.is_empty() {
            self.announce(lookup, upcoming);
        }
    }

    fn announce(&mut self, lookup: &Lookup<'_>, upcoming: &[&[u8]]) {
        let overflow = lookup.leaf_overflow();
        self.prefetch.note(overflow);
        if upcoming.len() > self.unannounced && overflow <= self.assumed_overflow {
            return;
        }
        let mut keys = upcoming.iter();
        let mut previous = None;
        // A damaged branch ends the hints. The lookup that follows reports it.
        let leaves = keys.by_ref().map_while(|key| lookup.leaf_of(key));
        self.prefetch.announce(self.source.file, leaves.filter(|id| previous.replace(*id) != Some(*id)));
        self.unannounced = keys.len();
        self.assumed_overflow = self.assumed_overflow.max(overflow);
        self.source.has_waited.set(false);
    }
}
