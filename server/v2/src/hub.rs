//! The registry of watchers.
//!
//! Watchers are indexed by path, and an event is offered at each of its ancestors. A watcher whose sink is
//! full is dropped, so its client learns of the gap by the end of the response.

use crate::{Event, path};
use std::{
    collections::{BTreeMap, HashMap},
    sync::Arc,
};

/// The receiver of a watcher's events.
pub trait Sink: Send {
    /// Delivers an event without blocking; `false` if the sink is full or closed.
    fn send(&self, event: Arc<Event>) -> bool;
}

/// Identifies a watcher.
pub type WatchId = u64;

/// A started watch.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Watch {
    /// Its id, for [`crate::Tree::unwatch`]; `None` if history had the event, so that no watcher was
    /// registered.
    pub id: Option<WatchId>,
    /// The tree's index when the watch started.
    pub start_index: u64,
}

struct Watcher {
    sink: Box<dyn Sink>,
    recursive: bool,
    stream: bool,
    since: u64,
}

/// All watchers.
#[derive(Default)]
pub(crate) struct Hub {
    // The watchers of a path are notified in registration order.
    by_path: HashMap<String, BTreeMap<WatchId, Watcher>>,
    paths: HashMap<WatchId, String>,
    last: WatchId,
}

impl Hub {
    /// Checks, in debug builds, that both maps describe the same watchers.
    fn check_invariants(&self) {
        debug_assert!(self.by_path.len() <= self.paths.len(), "a path is kept only while it has watchers");
        debug_assert!(
            self.paths.is_empty() || !self.by_path.is_empty(),
            "every watcher is registered under its path"
        );
    }

    pub(crate) fn len(&self) -> usize {
        self.paths.len()
    }

    pub(crate) fn add(
        &mut self,
        key: String,
        recursive: bool,
        stream: bool,
        since: u64,
        sink: Box<dyn Sink>,
    ) -> WatchId {
        self.last += 1;
        self.paths.insert(self.last, key.clone());
        let watcher = Watcher { sink, recursive, stream, since };
        self.by_path.entry(key).or_default().insert(self.last, watcher);
        self.check_invariants();
        self.last
    }

    pub(crate) fn remove(&mut self, id: WatchId) {
        let Some(path) = self.paths.remove(&id) else { return };
        if let Some(watchers) = self.by_path.get_mut(&path) {
            watchers.remove(&id);
            if watchers.is_empty() {
                self.by_path.remove(&path);
            }
        }
        self.check_invariants();
    }

    /// Drops the watchers that want changes before `index`.
    pub(crate) fn drop_waiting_before(&mut self, index: u64) {
        let watchers = self.by_path.values().flatten();
        let ids: Vec<_> = watchers.filter(|(_, watcher)| watcher.since < index).map(|(id, _)| *id).collect();
        for id in ids {
            self.remove(id);
        }
    }

    /// Lets the watchers that wait for the next change get it at index `to`, if it was due at the higher index
    /// `from`.
    pub(crate) fn rewind(&mut self, from: u64, to: u64) {
        for watcher in self.by_path.values_mut().flat_map(BTreeMap::values_mut) {
            if (to..=from).contains(&watcher.since) {
                watcher.since = to;
            }
        }
    }

    /// Notifies the watchers of a past event. The contents of a removed directory are no longer known, so the
    /// watchers of all paths below it are notified, as they are by a wait for a past index.
    pub(crate) fn replay(&mut self, event: &Arc<Event>) {
        if let Some(dir) = event.removed_dir() {
            let prefix = format!("{dir}/");
            let below: Vec<_> =
                self.by_path.keys().filter(|path| path.starts_with(&prefix)).cloned().collect();
            for path in &below {
                self.notify_at(event, path, true);
            }
        }
        self.notify(event);
    }

    /// Notifies the watchers of the changed path and of the directories above it.
    pub(crate) fn notify(&mut self, event: &Arc<Event>) {
        if self.paths.is_empty() {
            return;
        }
        self.notify_at(event, "/", false);
        for (at, _) in path::steps(event.key()) {
            self.notify_at(event, at, false);
        }
    }

    /// Notifies the watchers of `at`; `deleted` if the change removed that path.
    pub(crate) fn notify_at(&mut self, event: &Arc<Event>, at: &str, deleted: bool) {
        let Some(watchers) = self.by_path.get_mut(at) else { return };
        let own = event.key() == at;
        if !own && path::hidden_below(at, event.key()) {
            return;
        }
        let paths = &mut self.paths;
        watchers.retain(|id, watcher| {
            let matches = (watcher.recursive || own || deleted) && event.index() >= watcher.since;
            let stays = !matches || watcher.sink.send(event.clone()) && watcher.stream;
            if !stays {
                paths.remove(id);
            }
            stays
        });
        if watchers.is_empty() {
            self.by_path.remove(at);
        }
        self.check_invariants();
    }
}
