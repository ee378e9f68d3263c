//! The primitives of the tree's operations: finding, creating, writing and removing nodes.

use crate::{
    Action, Change, Code, Condition, Event, Expiry, Tree, V2Error, change,
    history::CAPACITY,
    node::{Content, Node},
    path,
    saved::{Head, Record},
    tree::NAMESPACES,
};
use std::{collections::BTreeSet, sync::Arc};

/// Expiry times before the year 2000 mean "never".
const MIN_EXPIRY_NS: i64 = 946_684_800_000_000_000;

impl Tree {
    fn error(&self, code: Code, cause: &str) -> V2Error {
        V2Error::new(code, cause, self.index)
    }

    pub(crate) fn refuse_root(&self, path: &str) -> Result<(), V2Error> {
        let read_only = path == "/" || NAMESPACES.iter().any(|name| path.strip_prefix('/') == Some(name));
        if read_only { Err(self.error(Code::RootReadOnly, "/")) } else { Ok(()) }
    }

    /// The node at a clean path.
    pub(crate) fn find(&self, path: &str) -> Result<&Node, V2Error> {
        let mut node = &self.root;
        let mut above = "/";
        for (at, name) in path::steps(path) {
            let children = node.children().ok_or_else(|| self.error(Code::NotDir, above))?;
            node = children.get(name).ok_or_else(|| self.error(Code::KeyNotFound, at))?;
            above = at;
        }
        Ok(node)
    }

    fn find_mut(&mut self, path: &str) -> Option<&mut Node> {
        path::steps(path).try_fold(&mut self.root, |node, (_, name)| node.children_mut()?.get_mut(name))
    }

    pub(crate) fn compare(&self, path: &str, condition: Condition<'_>) -> Result<(), V2Error> {
        let node = self.find(path)?;
        if node.is_dir() {
            return Err(self.error(Code::NotFile, path));
        }
        let Condition { prev_value, prev_index } = condition;
        let mut causes = Vec::new();
        if !prev_value.is_empty() && prev_value != node.value() {
            causes.push(format!("[{prev_value} != {}]", node.value()));
        }
        if prev_index != 0 && prev_index != node.modified {
            causes.push(format!("[{prev_index} != {}]", node.modified));
        }
        if causes.is_empty() { Ok(()) } else { Err(self.error(Code::TestFailed, &causes.join(" "))) }
    }

    /// Inserts a node at a clean path, creating missing parent directories.
    pub(crate) fn make(
        &mut self,
        path: &str,
        content: Option<&str>,
        replace: bool,
        expires: Option<i64>,
        action: Action,
        now: i64,
    ) -> Result<Event, V2Error> {
        self.refuse_root(path)?;
        let expires = expires.filter(|at| *at >= MIN_EXPIRY_NS);
        let (dir, name) = path::split(path);
        let prev_node = match self.find(path) {
            Ok(_) if !replace => return Err(self.error(Code::NodeExist, path)),
            Ok(node) if node.is_dir() => return Err(self.error(Code::NotFile, path)),
            Ok(node) => Some(node.view(path, now)),
            Err(error) if error.code == Code::NotDir => {
                self.stats.sets_fail += 1;
                return Err(error);
            }
            Err(_) => None,
        };
        self.index += 1;
        let index = self.index;
        let content = match content {
            Some(value) => Content::File(value.into()),
            None => Content::Dir(Default::default()),
        };
        self.make_dirs(dir);
        self.last_id += 1;
        let mut node = Node::new(self.last_id, index, expires, content);
        let view = node.view(path, now);
        let old = self.find(path).ok().map(|old| (old.id, old.expires, old.bytes(path), old.hash()));
        if let Some((id, expires, bytes, hash)) = old {
            // The new node takes the replaced node's id, so its record overwrites the old one.
            node.id = id;
            self.expiring.dequeue(expires, path);
            self.bytes -= bytes;
            self.hash -= hash;
        }
        self.bytes += node.bytes(path);
        self.hash += node.hash();
        self.in_use = true;
        self.store(path, &node);
        if let Some(children) = self.find_mut(dir).and_then(Node::children_mut) {
            children.insert(name.to_owned(), node);
        }
        debug_assert!(
            self.find(path).is_ok_and(|node| node.modified == index),
            "a new node is found at its path"
        );
        self.expiring.extend(expires.map(|at| (at, path.to_owned())));
        let node = Some(view);
        Ok(Event { action, node, prev_node, etcd_index: index, refresh: false })
    }

    /// Creates the missing directories of a clean path.
    fn make_dirs(&mut self, path: &str) {
        let Tree { root, index, last_id, changes, bytes, hash, .. } = self;
        let mut node = root;
        for (at, name) in path::steps(path) {
            let Some(children) = node.children_mut() else { return };
            node = children.entry(name.to_owned()).or_insert_with(|| {
                *last_id += 1;
                let dir = Node::dir(*last_id, *index);
                *bytes += dir.bytes(at);
                *hash += dir.hash();
                changes.push(Record::of(at, &dir).into_change(dir.id));
                dir
            });
        }
    }

    /// Updates an existing file.
    pub(crate) fn write(
        &mut self,
        path: &str,
        action: Action,
        value: &str,
        expiry: Expiry,
        now: i64,
    ) -> Result<Event, V2Error> {
        let before = self.find(path)?;
        debug_assert!(!before.is_dir(), "a write never replaces a directory");
        let prev_node = before.view(path, now);
        let old_expires = before.expires;
        let old_bytes = before.bytes(path);
        let old_hash = before.hash();
        self.index += 1;
        let index = self.index;
        let missing = self.error(Code::KeyNotFound, path);
        let node = self.find_mut(path).ok_or(missing)?;
        if !expiry.refresh {
            node.content = Content::File(value.into());
        }
        node.modified = index;
        node.expires = expiry.at;
        let after = node.clone();
        self.bytes = self.bytes - old_bytes + after.bytes(path);
        self.hash += after.hash() - old_hash;
        self.expiring.dequeue(old_expires, path);
        self.expiring.extend(expiry.at.map(|at| (at, path.to_owned())));
        self.store(path, &after);
        let node = Some(after.view(path, now));
        Ok(Event { action, node, prev_node: Some(prev_node), etcd_index: index, refresh: false })
    }

    /// The event of a removal, if it is allowed.
    pub(crate) fn removal(
        &self,
        path: &str,
        action: Action,
        dir: bool,
        recursive: bool,
        now: i64,
    ) -> Result<Event, V2Error> {
        let node = self.find(path)?;
        if let Some(children) = node.children() {
            if !dir {
                return Err(self.error(Code::NotFile, path));
            }
            if !children.is_empty() && !recursive {
                return Err(self.error(Code::DirNotEmpty, path));
            }
        }
        let mut event = Event::new(action, path, self.index + 1, node.created);
        event.node_mut().dir = node.is_dir();
        event.prev_node = Some(node.view(path, now));
        Ok(event)
    }

    /// Removes the node at a clean path with its subtree, and notifies their watchers.
    pub(crate) fn remove(&mut self, path: &str, event: Event) -> Arc<Event> {
        self.index += 1;
        let event = Arc::new(event);
        let (dir, name) = path::split(path);
        let removed =
            self.find_mut(dir).and_then(Node::children_mut).and_then(|children| children.remove(name));
        let Tree { expiring, hub, changes, bytes, hash, .. } = self;
        if let Some(removed) = removed {
            removed.walk(path, &mut |path, node| {
                expiring.dequeue(node.expires, path);
                *bytes -= node.bytes(path);
                *hash -= node.hash();
                changes.push(Change { key: change::node_key(node.id), value: None });
                hub.notify_at(&event, path, true);
            });
        }
        self.record(event.clone());
        self.hub.notify(&event);
        event
    }

    /// Records the event of a change, and notifies watchers unless the change only refreshed a TTL.
    pub(crate) fn finish(&mut self, mut event: Event, refresh: bool) -> Arc<Event> {
        event.refresh = refresh;
        let event = Arc::new(event);
        self.record(event.clone());
        if !refresh {
            self.hub.notify(&event);
        }
        event
    }

    /// Adds an event to the history and the pending records.
    pub(crate) fn record(&mut self, event: Arc<Event>) {
        debug_assert_eq!(event.index(), self.index, "an event has the index that its change has consumed");
        let slot = event.index() % CAPACITY as u64;
        for old in self.history.evict_for(&event) {
            // Usually the new event overwrites the same slot.
            if old.index() % CAPACITY as u64 != slot {
                let key = change::event_key(old.index() % CAPACITY as u64);
                self.changes.push(Change { key, value: None });
            }
        }
        let value = Some(crate::to_json(&*event).into_bytes());
        self.changes.push(Change { key: change::event_key(slot), value });
        self.history.add(event);
        let head = Head { index: self.index, stats: self.stats, last_time: self.last_time };
        self.changes
            .push(Change { key: change::head_key(), value: Some(crate::to_json(&head).into_bytes()) });
    }

    fn store(&mut self, path: &str, node: &Node) {
        self.changes.push(Record::of(path, node).into_change(node.id));
    }
}

/// Removes a path from the expiry queue.
trait ExpiryQueue {
    fn dequeue(&mut self, expires: Option<i64>, path: &str);
}

impl ExpiryQueue for BTreeSet<(i64, String)> {
    fn dequeue(&mut self, expires: Option<i64>, path: &str) {
        if let Some(at) = expires {
            self.remove(&(at, path.to_owned()));
        }
    }
}
