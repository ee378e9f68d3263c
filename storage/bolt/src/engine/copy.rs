//! Exports a snapshot by copying the file's pages. That takes one sequential pass, while rebuilding the tree
//! from its records takes two passes in key order.
//!
//! Free pages are left out, so the other pages get new ids, and each branch must be rewritten with the new
//! ids of its children. The output is a stream, which cannot be patched later. So the leaves of the key
//! table, which point to nothing, are sent first, and all ids are assigned before any branch is sent:
//!
//! ```text
//!   meta pages | leaves of the key table, in the file's order | all other pages | root
//! ```
//!
//! The meta pages need the file's length and the root's id in advance. Both follow from the number of pages
//! in use, which the engine counts. The meta pages are written afresh, so the copy has neither this file's
//! signature nor its token, and a member that opens it treats it as another program's file. The unused end of
//! a page is sent as zeros, because it may hold deleted records.

use super::{error::failed, sweep::Sweep};
use crate::{
    Error, LockedFile, Reader, Result,
    format::{ELEMENT_BYTES, HEADER_BYTES},
    meta::Meta,
    page::Page,
    reader::bucket_root,
    walk::Root,
};
use oxetcd_storage::{
    Table,
    internal::{FileCopy, checksum::RecordSum},
};
use std::{
    io::{self, BufWriter, Write},
    ops::ControlFlow,
};

/// The size of a write, unless a run of pages is longer.
const WRITE_BYTES: usize = 256 << 10;
static ZEROS: [u8; 4096] = [0; 4096];
/// Length of a page id: the first field of a page and of a bucket's entry, and the last of a branch's
/// element.
const ID_BYTES: usize = 8;

type Check<'a> = dyn FnMut(RecordSum) -> oxetcd_storage::Result<()> + 'a;

/// A planned copy of one commit.
pub(super) struct PageCopy<'a> {
    /// The meta page of the copy.
    meta: Meta,
    sweep: Sweep<'a>,
    /// The tree of buckets, which is one leaf.
    root: Page,
}

/// The old and the new id of each page, sorted.
struct Ids(Vec<(u64, u64)>);

impl Ids {
    fn new_id(&self, page: u64) -> Result<u64> {
        let at = self.0.binary_search_by_key(&page, |(old, _)| *old);
        at.map(|at| self.0[at].1).map_err(|_| Error::Page { page, problem: "in no tree" })
    }
}

impl<'a> PageCopy<'a> {
    /// Plans the copy. Returns `None` if the buckets are not exactly a member's tables, listed in one leaf;
    /// the caller then rebuilds the file from its records.
    pub(super) fn plan(reader: Reader<&'a LockedFile>, unused_pages: u64) -> Result<Option<Self>> {
        let old = *reader.meta();
        let mut tables = Table::ALL.map(|table| table.name().as_bytes());
        tables.sort_unstable();
        let root = Page::load(reader.source(), reader.bounds(), old.root, Vec::new())?;
        if !root.is_leaf() || reader.buckets()? != tables {
            return Ok(None);
        }
        let high_water = old.high_water.saturating_sub(unused_pages);
        let meta = Meta { root: high_water.saturating_sub(run_pages(&root)), high_water, ..old };
        Ok(Some(PageCopy { meta, sweep: Sweep::plan(reader)?, root }))
    }
}

impl FileCopy for PageCopy<'_> {
    fn bytes(&self) -> u64 {
        self.meta.high_water * self.meta.page_bytes
    }

    fn write(&self, out: &mut dyn Write, check: &mut Check<'_>) -> oxetcd_storage::Result<io::Result<()>> {
        let mut out = Output { out: BufWriter::with_capacity(WRITE_BYTES, out), position: 0 };
        let written = self.write_pages(&mut out, check);
        // Discard the buffer. Dropping the writer would flush it, and wait again for a receiver that has just
        // timed out.
        drop(out.out.into_parts());
        match written {
            Ok(()) => Ok(Ok(())),
            Err(Failure::Output(error)) => Ok(Err(error)),
            Err(Failure::Check(error)) => Err(error),
            Err(Failure::Source(error)) => Err(failed(error)),
        }
    }
}

/// Which side of a copy has failed. Only the source's errors say something about the database.
enum Failure {
    Source(Error),
    Check(oxetcd_storage::Error),
    Output(io::Error),
}

impl From<Error> for Failure {
    fn from(error: Error) -> Self {
        Failure::Source(error)
    }
}

impl PageCopy<'_> {
    fn write_pages(&self, out: &mut Output<'_>, check: &mut Check<'_>) -> Result<(), Failure> {
        let mut metas = Vec::new();
        self.meta.encode_for_copy(&mut metas);
        out.write_at(0, &metas)?;

        let mut ids = Vec::with_capacity(self.sweep.runs());
        let mut others = Vec::new();
        let mut next_id = 2;
        let mut allocate = |page: u64, length: u64| {
            ids.push((page, next_id));
            next_id += length;
            // The trees have more pages than the engine has counted, so some of its free pages are in use.
            if next_id > self.meta.root {
                return Err(Error::Page { page, problem: "both free and in use" });
            }
            Ok(next_id - length)
        };
        let mut sum = RecordSum::default();
        let mut add_records = |leaf: &Page| {
            (0..leaf.count()).map(|at| leaf.record(at)).for_each(|(key, record)| sum.add(key, record));
        };
        self.sweep.inline_leaf.iter().for_each(&mut add_records);
        let mut copy_leaf = |page: &Page| {
            add_records(page);
            let id = allocate(page.id(), run_pages(page))?;
            self.write_page(out, id, page.as_bytes())
        };
        // First pass: send the leaves of the key table, and list the other pages.
        let swept = self.sweep.run(|page, has_records| {
            if has_records {
                return copy_leaf(page).map_or_else(ControlFlow::Break, ControlFlow::Continue);
            }
            others.extend((page.id() != self.root.id()).then(|| (page.id(), run_pages(page))));
            ControlFlow::Continue(())
        })?;
        if let ControlFlow::Break(failure) = swept {
            return Err(failure);
        }
        check(sum).map_err(Failure::Check)?;
        others.iter().try_for_each(|&(page, length)| allocate(page, length).map(drop))?;
        ids.sort_unstable();
        let ids = Ids(ids);

        // Second pass: all new ids are known, so the other pages can be sent.
        let swept = self.sweep.run_without_records(|page| {
            let copied = if page.id() == self.root.id() { Ok(()) } else { self.copy_other(out, page, &ids) };
            copied.map_or_else(ControlFlow::Break, ControlFlow::Continue)
        })?;
        if let ControlFlow::Break(failure) = swept {
            return Err(failure);
        }
        self.copy_root(out, &ids)?;
        out.write_at(self.bytes(), &[])?;
        out.out.flush().map_err(Failure::Output)
    }

    /// Copies a branch, or a leaf of a small table.
    fn copy_other(&self, out: &mut Output<'_>, page: &Page, ids: &Ids) -> Result<(), Failure> {
        let mut bytes = page.as_bytes().to_vec();
        for at in (0..page.count()).filter(|_| !page.is_leaf()) {
            set_id(
                &mut bytes,
                HEADER_BYTES + (at + 1) * ELEMENT_BYTES - ID_BYTES,
                ids.new_id(page.child(at))?,
            );
        }
        self.write_page(out, ids.new_id(page.id())?, &bytes)
    }

    fn copy_root(&self, out: &mut Output<'_>, ids: &Ids) -> Result<(), Failure> {
        let mut bytes = self.root.as_bytes().to_vec();
        for at in 0..self.root.count() {
            if let Root::Page(id) = bucket_root(&self.root, at)? {
                set_id(&mut bytes, self.root.spans(at).1.start, ids.new_id(id)?);
            }
        }
        self.write_page(out, self.meta.root, &bytes)
    }

    fn write_page(&self, out: &mut Output<'_>, id: u64, bytes: &[u8]) -> Result<(), Failure> {
        let offset = id * self.meta.page_bytes;
        out.write_at(offset, &id.to_le_bytes())?;
        out.write_at(offset + ID_BYTES as u64, &bytes[ID_BYTES..])
    }
}

fn run_pages(page: &Page) -> u64 {
    u64::from(page.overflow()) + 1
}

fn set_id(bytes: &mut [u8], at: usize, id: u64) {
    bytes[at..at + ID_BYTES].copy_from_slice(&id.to_le_bytes());
}

/// A stream whose gaps are filled with zeros.
struct Output<'a> {
    out: BufWriter<&'a mut dyn Write>,
    position: u64,
}

impl Output<'_> {
    fn write_at(&mut self, offset: u64, bytes: &[u8]) -> Result<(), Failure> {
        // Only a page that another program has changed between two reads can be longer than its place.
        if self.position > offset {
            return Err(Error::Io(io::Error::other("the file has changed while it was copied")).into());
        }
        while self.position < offset {
            let gap = (offset - self.position).min(ZEROS.len() as u64);
            self.out.write_all(&ZEROS[..gap as usize]).map_err(Failure::Output)?;
            self.position += gap;
        }
        self.position += bytes.len() as u64;
        self.out.write_all(bytes).map_err(Failure::Output)
    }
}
