//! A snapshot as a copy of the file: one sequential pass, where rebuilding the tree takes two in key order.
//!
//! Pages keep their places. Everything that is not part of the commit is sent as zeros, because it holds deleted records. The
//! meta pages are new, so the copy has neither this file's signature nor its token.

use super::{error::failed, sweep::Sweep};
use crate::{LockedFile, Reader, Result, meta::Meta};
use oxetcd_storage::{FileCopy, Table};
use std::{
    io::{self, BufWriter, Write},
    ops::ControlFlow,
};

/// The size of a write, unless a run of pages is longer.
const WRITE_BYTES: usize = 256 << 10;
static ZEROS: [u8; 4096] = [0; 4096];

/// A planned copy of one commit.
pub(super) struct PageCopy<'a> {
    meta: Meta,
    sweep: Sweep<'a>,
}

impl<'a> PageCopy<'a> {
    /// `None` if the copy would be mostly zeros, or if the buckets are not exactly a member's tables.
    pub(super) fn plan(reader: Reader<&'a LockedFile>, unused_pages: u64) -> Result<Option<Self>> {
        let meta = *reader.meta();
        let mut tables = Table::ALL.map(|table| table.name().as_bytes());
        tables.sort_unstable();
        if unused_pages > meta.high_water / 2 || reader.buckets()? != tables {
            return Ok(None);
        }
        Ok(Some(PageCopy { meta, sweep: Sweep::plan(reader)? }))
    }
}

impl FileCopy for PageCopy<'_> {
    fn bytes(&self) -> u64 {
        self.meta.high_water * self.meta.page_bytes
    }

    fn write(&self, out: &mut dyn Write) -> oxetcd_storage::Result<io::Result<()>> {
        let mut out = Output { out: BufWriter::with_capacity(WRITE_BYTES, out), position: 0 };
        let written = self.write_pages(&mut out);
        // Dropping it would write again, to a receiver that has just timed out.
        drop(out.out.into_parts());
        written.map_err(failed)
    }
}

impl PageCopy<'_> {
    fn write_pages(&self, out: &mut Output<'_>) -> Result<io::Result<()>> {
        let mut metas = Vec::new();
        self.meta.encode_for_copy(&mut metas);
        if let Err(error) = out.write_at(0, &metas) {
            return Ok(Err(error));
        }
        let swept = self.sweep.run(|page, _| {
            match out.write_at(page.id() * self.meta.page_bytes, page.as_bytes()) {
                Ok(()) => ControlFlow::Continue(()),
                Err(error) => ControlFlow::Break(error),
            }
        })?;
        Ok(match swept {
            ControlFlow::Break(error) => Err(error),
            ControlFlow::Continue(()) => out.write_at(self.bytes(), &[]).and_then(|()| out.out.flush()),
        })
    }
}

/// A stream whose gaps are filled with zeros.
struct Output<'a> {
    out: BufWriter<&'a mut dyn Write>,
    position: u64,
}

impl Output<'_> {
    fn write_at(&mut self, offset: u64, bytes: &[u8]) -> io::Result<()> {
        while self.position < offset {
            let gap = (offset - self.position).min(ZEROS.len() as u64);
            self.out.write_all(&ZEROS[..gap as usize])?;
            self.position += gap;
        }
        self.position += bytes.len() as u64;
        self.out.write_all(bytes)
    }
}
