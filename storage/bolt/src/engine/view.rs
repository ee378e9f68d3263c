//! Read views. A view is the tree of one commit, in the file that was current when the view was opened.
//!
//! Each view is registered under its commit's id, and the writer reuses no page of a registered commit's
//! tree. A view reads the newest commit and registers itself under one lock, so the writer cannot miss it.

use super::{
    cold::{ColdReads, Timed},
    copy::PageCopy,
    error::failed,
    file::{DbFile, Holds},
    lookup::Lookup,
    store::Store,
};
use crate::{
    LockedFile, Reader, Result,
    format::precedes,
    meta::Meta,
    reader::{bucket_root, plain_record},
};
use bytes::Bytes;
use oxetcd_storage::{Checkpoint, Table, Visit, VisitFound, internal::FileCopy};
use parking_lot::Mutex;
use std::{collections::BTreeMap, ops::ControlFlow, sync::Arc};

/// A file, its newest commit, and the open views.
pub(super) struct Published {
    file: Arc<DbFile>,
    state: Mutex<State>,
}

struct State {
    meta: Meta,
    unused_pages: u64,
    /// Number of views by commit.
    views: BTreeMap<u64, usize>,
}

impl Published {
    pub(super) fn new(store: &Store) -> Arc<Self> {
        Published::at(store.file.clone(), store.meta(), store.unused_pages())
    }

    pub(super) fn at(file: Arc<DbFile>, meta: Meta, unused_pages: u64) -> Arc<Self> {
        let state = State { meta, unused_pages, views: BTreeMap::new() };
        Arc::new(Published { file, state: Mutex::new(state) })
    }

    /// The open file.
    pub(super) fn file(&self) -> &LockedFile {
        &self.file.locked
    }

    /// Makes a newer commit visible.
    pub(super) fn publish(&self, store: &Store) {
        let mut state = self.state.lock();
        assert!(
            state.meta.transaction <= store.meta().transaction,
            "readers never go back to an older commit"
        );
        state.meta = store.meta();
        state.unused_pages = store.unused_pages();
    }

    /// The commits that have readers, in ascending order.
    pub(super) fn views(&self) -> Vec<u64> {
        self.state.lock().views.keys().copied().collect()
    }

    /// Opens a view of the newest commit.
    pub(super) fn view(self: &Arc<Self>) -> View {
        let mut state = self.state.lock();
        let meta = state.meta;
        *state.views.entry(meta.transaction).or_default() += 1;
        View { meta, unused_pages: state.unused_pages, of: self.clone() }
    }
}

/// All tables as of one commit. Their pages are not reused while this exists.
pub(super) struct View {
    meta: Meta,
    unused_pages: u64,
    of: Arc<Published>,
}

impl View {
    /// A reader of this commit.
    pub(super) fn reader(&self) -> Reader<&LockedFile> {
        Reader::at(&self.of.file.locked, self.meta)
    }

    /// Visits a table's records from `from` on; none if there is no such bucket.
    pub(super) fn visit(&self, table: Table, from: &[u8], visit: &mut Visit<'_>) -> Result<()> {
        self.reader().scan_if_present(table.name().as_bytes(), from, visit)
    }

    /// As [`View::visit`], for the records before `to`.
    pub(super) fn visit_until(
        &self,
        table: Table,
        from: &[u8],
        to: Option<&[u8]>,
        visit: &mut Visit<'_>,
    ) -> Result<()> {
        self.visit(table, from, &mut |key, value| {
            if to.is_some_and(|to| !precedes(key, to)) { ControlFlow::Break(()) } else { visit(key, value) }
        })
    }

    pub(super) fn get(&self, table: Table, key: &[u8]) -> Result<Option<Bytes>> {
        let mut found = None;
        self.get_many(table, &[key], &mut |_, value| {
            found = value.map(Bytes::copy_from_slice);
            ControlFlow::Continue(())
        })?;
        Ok(found)
    }

    /// Looks `keys` up in a table.
    pub(super) fn get_many(&self, table: Table, keys: &[&[u8]], visit: &mut VisitFound<'_>) -> Result<()> {
        let reader = self.reader();
        let name = table.name().as_bytes();
        let source = Timed::new(&self.of.file.locked);
        let mut cold = ColdReads::new(&source, self.meta.page_bytes);
        let lookup = |root, holds| Lookup::new(&self.of.file, &source, reader.bounds(), root, holds);
        let mut bucket = match lookup(reader.root(), Holds::Buckets)?.find(name)? {
            Some((page, at)) => Some(lookup(bucket_root(page, at)?, Holds::Records)?),
            None => None,
        };
        let mut buffer = Vec::new();
        for (place, key) in keys.iter().enumerate() {
            let found = bucket.as_mut().map_or(Ok(None), |bucket| bucket.find(key))?;
            let value = match found {
                Some((page, at)) => {
                    plain_record(page, at, name)?;
                    Some(page.value(at, &source, reader.bounds(), &mut buffer)?)
                }
                None => None,
            };
            if visit(place, value).is_break() {
                break;
            }
            if let Some(bucket) = &bucket {
                cold.after_key(bucket, &keys[place + 1..]);
            }
        }
        Ok(())
    }
}

impl Drop for View {
    fn drop(&mut self) {
        let mut state = self.of.state.lock();
        if let Some(views) = state.views.get_mut(&self.meta.transaction) {
            *views -= 1;
            if *views == 0 {
                state.views.remove(&self.meta.transaction);
            }
        }
    }
}

impl Checkpoint for View {
    fn scan(&self, table: Table, from: &[u8], visit: &mut Visit<'_>) -> oxetcd_storage::Result<()> {
        self.visit(table, from, visit).map_err(failed)
    }

    fn file_copy(&self) -> oxetcd_storage::Result<Option<Box<dyn FileCopy + '_>>> {
        let copy = PageCopy::plan(self.reader(), self.unused_pages).map_err(failed)?;
        Ok(copy.map(|copy| Box::new(copy) as _))
    }
}
