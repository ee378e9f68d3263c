//! Tracks the pages that commits have replaced, until they can be reused.
//!
//! Commits have increasing ids. A page that commit `born` has written and commit `freed` has replaced belongs
//! to the trees of the commits `born..freed`. It passes through two waiting lists:
//!
//! 1. It is *pending* until `freed` is durable, because a power cut could bring back a tree that contains it.
//! 2. It is *pinned* while a reader has one of the trees `born..freed`.
//!
//! A long reader therefore pins only the pages of its own tree, and not all that are written while it runs.

use super::{change::Run, free::FreePages};
use std::collections::BTreeMap;

/// A replaced run, and the commit that wrote it. That is 0 if it is unknown, which is safe: the run then
/// counts as a part of every older tree.
type Replaced = (Run, u64);

/// The replaced pages of one file.
#[derive(Default)]
pub(super) struct Reclaimer {
    /// The pending runs, by the commit that replaced them.
    pending: BTreeMap<u64, Vec<Replaced>>,
    /// The pinned runs, by the commit of the newest reader whose tree contains them.
    pinned: BTreeMap<u64, Vec<Replaced>>,
    /// The commit that wrote each run of the newest tree, by the run's first page. Only runs that are newer
    /// than the oldest reader are listed, because for the others 0 gives the same result.
    births: BTreeMap<u64, u64>,
    /// The commit of the oldest reader at the last [`Reclaimer::release`].
    oldest_view: Option<u64>,
    pages: u64,
}

impl Reclaimer {
    /// Number of pages awaiting reuse.
    pub(super) fn pages(&self) -> u64 {
        self.pages
    }

    /// The runs awaiting reuse.
    pub(super) fn runs(&self) -> impl Iterator<Item = Run> {
        self.pending.values().chain(self.pinned.values()).flatten().map(|(run, _)| *run)
    }

    /// Records that `commit` has replaced the runs `freed`, and written those that begin at `written`.
    pub(super) fn record(&mut self, commit: u64, freed: Vec<Run>, written: impl Iterator<Item = u64>) {
        for run in freed {
            self.pages += run.1;
            self.pending.entry(commit).or_default().push((run, self.births.remove(&run.0).unwrap_or(0)));
        }
        // Without a reader, the id is not kept, and counts as 0 later. A reader that has opened during this
        // commit may then pin these runs needlessly, which is safe.
        if self.oldest_view.is_some() {
            self.births.extend(written.map(|first| (first, commit)));
        }
    }

    /// Moves the reusable pages to `free`. `views` are the commits that have readers, in ascending order.
    ///
    /// A reader that opens after `views` was listed must get commit `durable` or a later one. Otherwise its
    /// tree could contain pages that this call frees. The engine ensures that by publishing each commit
    /// before it begins the next.
    pub(super) fn release(&mut self, durable: u64, views: &[u64], free: &mut FreePages) {
        assert!(views.is_sorted(), "readers are listed oldest first");
        let oldest_view = views.first().copied();
        if std::mem::replace(&mut self.oldest_view, oldest_view) != oldest_view {
            self.births.retain(|_, born| oldest_view.is_some_and(|oldest| *born > oldest));
        }
        // Collect the runs whose replacing commit is durable, or whose newest reader has closed.
        let mut due = Vec::new();
        while let Some(entry) = self.pending.first_entry().filter(|entry| *entry.key() <= durable) {
            due.push(entry.remove_entry());
        }
        let ended: Vec<_> = self.pinned.keys().copied().filter(|view| !views.contains(view)).collect();
        due.extend(ended.iter().filter_map(|view| self.pinned.remove_entry(view)));
        for (end, runs) in due {
            // No tree from `end` on that is still read contains these runs. Among the older trees, it is
            // enough to check the newest one: if a run was written after that, it is in none of them.
            let newest = views.iter().rfind(|view| **view < end);
            for ((first, length), born) in runs {
                if let Some(view) = newest.filter(|view| **view >= born) {
                    self.pinned.entry(*view).or_default().push(((first, length), born));
                } else {
                    self.pages -= length;
                    free.add(first, length);
                }
            }
        }
    }
}
