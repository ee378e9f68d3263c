//! Opening without reading the file, for a member that has a cache of its key index.

use super::{Bolt, error::failed, free::FreePages, store::Store, sweep::Sweep};
use crate::page::Page;
use oxetcd_storage::{Result, Resumable, Visit};
use std::{ops::ControlFlow, path::PathBuf};

impl Bolt {
    /// As [`Bolt::open`], but keeps the file's token, which `open` erases with its first commit. If there is
    /// a token, only the meta pages are read. Call [`Resumable::finish_open`] soon: until then the file's
    /// free space is not reused.
    ///
    /// # Errors
    /// As [`Bolt::open`].
    #[doc(hidden)]
    pub fn resume(path: impl Into<PathBuf>) -> Result<Self> {
        Bolt::open_with(path.into(), Store::resume)
    }
}

impl Resumable for Bolt {
    fn token(&self) -> Option<u128> {
        self.writer.lock().store.token()
    }

    fn set_token(&self, token: Option<u128>) -> Result<()> {
        let mut writer = self.writer.lock();
        writer.store.set_token(token).map_err(failed)?;
        self.current.read().publish(&writer.store);
        Ok(())
    }

    fn finish_open(&self, visit: &mut Visit<'_>) -> Result<bool> {
        let mut unswept = self.unswept.lock();
        let Some(view) = &*unswept else { return Ok(false) };
        let sweep = Sweep::plan(view.reader()).map_err(failed)?;
        let mut visit_leaf = |leaf: &Page| {
            (0..leaf.count()).map(|at| leaf.record(at)).try_for_each(|(key, value)| visit(key, value))
        };
        let mut free = FreePages::default();
        // The meta pages come first.
        let mut used_end = 2;
        let swept = sweep.run(|page, has_records| {
            free.add(used_end, page.id() - used_end);
            used_end = page.id() + u64::from(page.overflow()) + 1;
            if has_records { visit_leaf(page) } else { ControlFlow::Continue(()) }
        });
        if swept.map_err(failed)?.is_break() || sweep.inline_leaf.iter().try_for_each(visit_leaf).is_break() {
            return Ok(false);
        }
        free.add(used_end, view.reader().meta().high_water - used_end);
        // The store of a defragmented copy knows its own free pages, and ignores these.
        self.writer.lock().store.add_free_pages(free);
        *unswept = None;
        Ok(true)
    }
}
