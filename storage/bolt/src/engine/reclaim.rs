//! Pages that commits have replaced, until they can be reused.
//!
//! A page written by commit `born` and replaced by commit `freed` belongs to the trees `born..freed`. It is reusable once
//! `freed` is durable and no reader has one of those trees. A long reader therefore pins only the pages of its own tree.

use super::{change::Run, free::FreePages};
use std::collections::BTreeMap;

/// A replaced run, and the commit that wrote it; 0 if that is older than every reader.
type Replaced = (Run, u64);

/// The replaced pages of one file.
#[derive(Default)]
pub(super) struct Reclaimer {
    /// By the commit that replaced them, which may not be durable yet.
    pending: BTreeMap<u64, Vec<Replaced>>,
    /// By the commit of the newest reader that sees them.
    pinned: BTreeMap<u64, Vec<Replaced>>,
    /// The commits that wrote live runs, by first page. Only those newer than the oldest reader matter.
    births: BTreeMap<u64, u64>,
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
        if self.oldest_view.is_some() {
            self.births.extend(written.map(|first| (first, commit)));
        }
    }

    /// Moves reusable pages to `free`. `views` are the commits that have readers, in ascending order; new readers must
    /// get commit `durable` or a later one.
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
