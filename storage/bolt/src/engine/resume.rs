//! Opens a file without reading its trees, for a member that has a cache of its key index.
//!
//! The meta page's *token* tells the member that its cache describes this file. The checks and the search for
//! free pages, which an ordinary open does first, are done later by [`Resumable::finish_open`].

use super::{Bolt, error::failed, store::Store, sweep::Sweep};
use oxetcd_storage::{Result, Visit, internal::Resumable};
use std::path::PathBuf;

impl Bolt {
    /// As [`Bolt::open`], but keeps the file's token, which `open` erases with its first commit. If there is
    /// a token, no tree is read. Call [`Resumable::finish_open`] soon, because the file grows until then: the
    /// pages of the commit at opening are not reused, and unless the file was closed cleanly, neither are its
    /// free pages.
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
        // A new token is a commit too, and readers must have each commit before the next one frees pages.
        self.current.read().publish(&writer.store);
        Ok(())
    }

    fn finish_open(&self, visit: &mut Visit<'_>) -> Result<bool> {
        let mut unswept = self.unswept.lock();
        // Without a view, the file had no token or was swept before, and its free pages are known. `false`
        // only says that `visit` has not seen the records.
        let Some(view) = &*unswept else { return Ok(false) };
        // Commits continue meanwhile. They use none of the pages that were free at opening unless the store
        // knows those already, so the result is still valid when it is added.
        let swept = Sweep::plan(view.reader()).and_then(|sweep| sweep.find_free_pages(visit));
        let Some(free) = swept.map_err(failed)? else { return Ok(false) };
        // The store ignores these pages if it already knows its free ones, from a saved list or because it is
        // now a defragmented copy.
        self.writer.lock().store.add_free_pages(free);
        *unswept = None;
        Ok(true)
    }
}
