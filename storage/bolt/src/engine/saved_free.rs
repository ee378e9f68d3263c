//! Saves the list of free pages when a file is closed.
//!
//! An engine that opens without reading its trees does not know which pages are free, and has to grow the
//! file until it has read them. With a saved list it can reuse pages at once.
//!
//! The list is stored after the last page in use, where no other program looks, and where any commit may
//! overwrite it. Its numbers are little-endian:
//!
//! ```text
//!   token: u128
//!   transaction, root, high-water mark, number of runs: u64 each
//!   first page and length of each run: u64 each
//!   FNV-1a checksum of all the above: u64
//! ```
//!
//! A wrong list would cause live pages to be overwritten. So the list is valid only for the commit that it
//! names, and only if it has as many pages as that commit's [`Stamp`] says. Any other list is ignored, which
//! is also why writing it needs no sync.
//!
//! The list is not erased when it is read. It stays correct for as long as its commit is the newest: a later
//! commit that a crash undoes has left that commit's tree intact, so the same pages are free again.

use super::{free::FreePages, space::ALIGN_BYTES};
use crate::{
    ReadAt,
    format::{fnv1a, u64_at},
    meta::{Meta, Stamp},
};
use std::{fs::File, io, os::unix::fs::FileExt};

const HEADER_BYTES: usize = 48;
const RUN_BYTES: usize = 16;
const SUM_BYTES: usize = 8;

fn header(meta: &Meta, token: u128, runs: u64) -> Vec<u8> {
    let numbers = [meta.transaction, meta.root, meta.high_water, runs].map(u64::to_le_bytes);
    [&token.to_le_bytes(), numbers.as_flattened()].concat()
}

/// Saves `free` as the free pages of the durable commit `meta`.
pub(super) fn write(file: &File, meta: &Meta, token: u128, free: &FreePages) -> io::Result<()> {
    let mut list = header(meta, token, free.runs().len() as u64);
    list.extend(free.runs().flat_map(|(first, length)| [first, length]).flat_map(u64::to_le_bytes));
    list.extend(fnv1a(&list).to_le_bytes());
    let offset = meta.high_water * meta.page_bytes;
    let end = offset + list.len() as u64;
    // The length stays aligned, because tools take a file of any other length for a snapshot with a checksum.
    if end > file.metadata()?.len() {
        file.set_len(end.next_multiple_of(ALIGN_BYTES))?;
    }
    file.write_all_at(&list, offset)
}

/// Reads the saved free pages of the commit `meta`. Returns `None` if any check fails.
pub(super) fn read(source: &impl ReadAt, meta: &Meta, stamp: Stamp) -> Option<FreePages> {
    let offset = meta.high_water * meta.page_bytes;
    let mut list = vec![0; HEADER_BYTES];
    source.read_exact_at(&mut list, offset).ok()?;
    let runs = u64_at(&list, HEADER_BYTES - 8);
    // Each run has at least one page, which bounds the allocation below if the number is damaged.
    if list != header(meta, stamp.token, runs) || runs > stamp.unused_pages.min(meta.high_water) {
        return None;
    }
    let sum_at = HEADER_BYTES + usize::try_from(runs * RUN_BYTES as u64).ok()?;
    list.resize(sum_at + SUM_BYTES, 0);
    source.read_exact_at(&mut list, offset).ok()?;
    if u64_at(&list, sum_at) != fnv1a(&list[..sum_at]) {
        return None;
    }
    let mut free = FreePages::default();
    // The runs must be in order, after the two meta pages and below the high-water mark.
    let mut previous_end = 2;
    for run in list[HEADER_BYTES..sum_at].as_chunks::<RUN_BYTES>().0 {
        let first = Some(u64_at(run, 0)).filter(|first| *first >= previous_end)?;
        let length = u64_at(run, 8);
        previous_end = first.checked_add(length).filter(|end| *end <= meta.high_water)?;
        free.add(first, length);
    }
    (free.pages() == stamp.unused_pages).then_some(free)
}
