//! Snapshots for sled, by an undo log.
//!
//! Commits are numbered, and a view is the number of the last commit that it sees. While views exist, a
//! commit first records the old values of its keys as undo entries ("notes"):
//!
//! ```text
//!   key -> [(commit, value before it), ...]      oldest first
//! ```
//!
//! For a view, a key's value is the first one recorded by a later commit, or else the tree's current value. A
//! reader checks the tree first and the undo log second: if it saw a later commit's value, that commit's
//! entry already existed. Entries are kept as long as a view needs them.

use parking_lot::Mutex;
use sled::IVec;
use std::{
    collections::{BTreeMap, VecDeque},
    ops::Bound,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
};

/// A key's previous value; `None` if it did not exist.
pub(crate) type Old = Option<IVec>;

/// The open views of a tree, and their undo log.
#[derive(Default)]
pub(crate) struct Undo {
    state: Mutex<State>,
    /// Whether the undo log has entries. Lets most views skip the lock.
    has_notes: AtomicBool,
}

#[derive(Default)]
struct State {
    /// Number of the last commit.
    commit: u64,
    /// The number of open views, by commit.
    views: BTreeMap<u64, usize>,
    notes: BTreeMap<IVec, VecDeque<(u64, Old)>>,
    /// The keys with undo entries of each commit, oldest first.
    keys: VecDeque<(u64, Vec<IVec>)>,
}

/// The tree as of one commit. Dropping it releases its undo entries.
pub(crate) struct View {
    undo: Arc<Undo>,
    commit: u64,
}

impl Undo {
    /// Opens a view of the current state. No commit may be in progress.
    pub(crate) fn view(self: &Arc<Self>) -> View {
        let mut state = self.state.lock();
        let commit = state.commit;
        *state.views.entry(commit).or_default() += 1;
        View { undo: self.clone(), commit }
    }

    /// Whether any view is open.
    pub(crate) fn has_views(&self) -> bool {
        !self.state.lock().views.is_empty()
    }

    /// Begins the next commit: saves the old values of its keys if a view needs them. No view may begin until
    /// the commit is done.
    pub(crate) fn begin(&self, changed: impl Iterator<Item = (IVec, Old)>) {
        let mut state = self.state.lock();
        state.commit += 1;
        if state.views.is_empty() {
            return;
        }
        let commit = state.commit;
        let mut keys = Vec::new();
        for (key, old) in changed {
            keys.push(key.clone());
            state.notes.entry(key).or_default().push_back((commit, old));
        }
        state.keys.push_back((commit, keys));
        self.has_notes.store(true, Ordering::SeqCst);
    }
}

impl State {
    /// Drops undo entries that no view needs.
    fn clean(&mut self) -> bool {
        let oldest = self.views.first_key_value().map(|(commit, _)| *commit);
        while let Some((commit, keys)) = self.keys.pop_front() {
            // A view needs the entries of all later commits.
            if oldest.is_some_and(|oldest| commit > oldest) {
                self.keys.push_front((commit, keys));
                break;
            }
            for key in keys {
                if let Some(notes) = self.notes.get_mut(&key) {
                    notes.pop_front();
                    if notes.is_empty() {
                        self.notes.remove(&key);
                    }
                }
            }
        }
        !self.notes.is_empty()
    }
}

impl View {
    /// The old values of the keys in (`after`, `upto`] that have changed since this view; `None` is the end
    /// of `table`. Call it after reading the tree.
    pub(crate) fn changed(&self, after: Bound<&[u8]>, upto: Option<&[u8]>, table: u8) -> Vec<(IVec, Old)> {
        if !self.undo.has_notes.load(Ordering::SeqCst) {
            return Vec::new();
        }
        let end = [table + 1];
        let end = upto.map_or(Bound::Excluded(&end[..]), Bound::Included);
        let state = self.undo.state.lock();
        let noted = state.notes.range::<[u8], _>((after, end));
        let seen = |(key, notes): (&IVec, &VecDeque<(u64, Old)>)| {
            let (_, old) = notes.iter().find(|(commit, _)| *commit > self.commit)?;
            Some((key.clone(), old.clone()))
        };
        noted.filter_map(seen).collect()
    }
}

impl Drop for View {
    fn drop(&mut self) {
        let mut state = self.undo.state.lock();
        if let Some(count) = state.views.get_mut(&self.commit) {
            *count -= 1;
            if *count == 0 {
                state.views.remove(&self.commit);
            }
        }
        let has_notes = state.clean();
        self.undo.has_notes.store(has_notes, Ordering::SeqCst);
    }
}
