//! The tree and its operations.
//!
//! Each operation returns an [`Event`], which also goes to the history and the watchers. A failure changes
//! only a counter. The counting follows etcd's quirks (a write to the root counts as a success), because
//! clients see it.

use crate::{
    Action, Change, Code, Event, Sink, Stats, V2Error, Watch, WatchId,
    history::History,
    hub::Hub,
    node::{Content, Node},
    path,
    stats::count,
};
use oxetcd_api::{etcdserverpb::Request, internal::limits};
use std::{collections::BTreeSet, num::Wrapping, sync::Arc};

/// Directories that exist from the start and cannot be changed: the cluster's and the clients'.
pub(crate) const NAMESPACES: [&str; 2] = ["0", "1"];

/// A node's expiry.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Expiry {
    /// Expiry time, in nanoseconds since the Unix epoch; `None` means never.
    pub at: Option<i64>,
    /// Whether to change only the expiry, without notifying watchers.
    pub refresh: bool,
}

/// The precondition of a compare-and-swap or compare-and-delete.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Condition<'a> {
    /// The expected value; empty matches any.
    pub prev_value: &'a str,
    /// The expected modified index; 0 matches any.
    pub prev_index: u64,
}

/// The v2 key tree.
pub struct Tree {
    pub(crate) root: Node,
    pub(crate) index: u64,
    pub(crate) stats: Stats,
    pub(crate) history: History,
    pub(crate) hub: Hub,
    /// Expiry times and paths, soonest first.
    pub(crate) expiring: BTreeSet<(i64, String)>,
    /// Bytes of all paths and values.
    pub(crate) bytes: u64,
    /// The sum of [`Node::hash`] over the nodes that clients have created.
    pub(crate) hash: Wrapping<u32>,
    pub(crate) last_id: u64,
    pub(crate) last_time: i64,
    pub(crate) changes: Vec<Change>,
    /// Whether a client has ever written to it, so that there are records.
    pub(crate) in_use: bool,
    /// Whether its full set of records has been emitted.
    pub(crate) stored: bool,
}

type Done = Result<Arc<Event>, V2Error>;

impl Default for Tree {
    fn default() -> Self {
        let mut root = Node::dir(0, 0);
        let spaces = NAMESPACES.into_iter().zip(1..).map(|(name, id)| (name.to_owned(), Node::dir(id, 0)));
        root.content = Content::Dir(Arc::new(spaces.collect()));
        Tree {
            root,
            index: 0,
            stats: Stats::default(),
            history: History::default(),
            hub: Hub::default(),
            expiring: BTreeSet::new(),
            bytes: 0,
            hash: Wrapping(0),
            last_id: NAMESPACES.len() as u64,
            last_time: 0,
            changes: Vec::new(),
            in_use: false,
            stored: false,
        }
    }
}

impl Tree {
    /// Index of the last change.
    pub fn index(&self) -> u64 {
        self.index
    }

    /// Whether any node has a TTL.
    pub fn has_ttl_keys(&self) -> bool {
        !self.expiring.is_empty()
    }

    /// Bytes of all paths and values in it.
    pub fn bytes(&self) -> u64 {
        self.bytes
    }

    /// A hash of the indexes of all nodes, to compare members by. It leaves out paths and values, so that
    /// publishing it reveals no secret. Members that differ in a value have also changed it at different
    /// indexes.
    pub fn hash(&self) -> u32 {
        self.hash.0
    }

    /// The counters.
    pub fn stats(&self) -> Stats {
        Stats { watchers: self.hub.len() as u64, ..self.stats }
    }

    /// Takes the records to store since the last call. There are none until a client's first write, which
    /// yields the whole tree.
    pub fn take_changes(&mut self) -> Vec<Change> {
        debug_assert!(self.in_use || !self.stored, "a tree has records only after a write");
        let changes = std::mem::take(&mut self.changes);
        match (self.in_use, self.stored) {
            (true, true) => changes,
            (true, false) => {
                self.stored = true;
                self.records()
            }
            (false, _) => Vec::new(),
        }
    }

    /// Reads the node at `path`, with TTLs relative to `now`.
    ///
    /// # Errors
    /// When it does not exist, or the result nests more than [`V2_LEVELS`](oxetcd_api::internal::limits::V2_LEVELS)
    /// directories.
    pub fn get(&mut self, path: &str, recursive: bool, now: i64) -> Result<Event, V2Error> {
        let event = self.subtree(path).and_then(|subtree| subtree.get(recursive, now));
        count(event.is_ok(), &mut self.stats.gets_success, &mut self.stats.gets_fail);
        event
    }

    /// The first half of [`Tree::get`], whose cost does not depend on the size of the response.
    ///
    /// # Errors
    /// When the node does not exist.
    pub fn begin_get(&mut self, path: &str) -> Result<Subtree, V2Error> {
        let subtree = self.subtree(path);
        count(subtree.is_ok(), &mut self.stats.gets_success, &mut self.stats.gets_fail);
        subtree
    }

    fn subtree(&self, path: &str) -> Result<Subtree, V2Error> {
        let path = path::clean(path);
        Ok(Subtree { node: self.find(&path)?.clone(), path, index: self.index, lists_hidden: false })
    }

    /// Whether the response of [`Tree::get`] would be larger than about `limit_bytes`. The cost is bounded by
    /// that limit.
    pub fn get_exceeds(&self, path: &str, recursive: bool, limit_bytes: usize) -> bool {
        let path = path::clean(path);
        self.find(&path).is_ok_and(|node| node.listing_exceeds(&path, recursive, limit_bytes))
    }

    /// Creates a file, or a directory if `content` is `None`. With `unique`, it is created under `path` and
    /// named by its index.
    ///
    /// # Errors
    /// When the node exists, or an ancestor is a file.
    pub fn create(
        &mut self,
        path: &str,
        content: Option<&str>,
        unique: bool,
        expiry: Expiry,
        now: i64,
    ) -> Done {
        let path = if unique { format!("{path}/{:020}", self.index + 1) } else { path.to_owned() };
        let made = self.make(&path::clean(&path), content, false, expiry.at, Action::Create, now);
        count(made.is_ok(), &mut self.stats.create_success, &mut self.stats.create_fail);
        made.map(|event| self.finish(event, false))
    }

    /// Creates a file, or a directory if `content` is `None`, replacing an existing file.
    ///
    /// # Errors
    /// When the path is a directory, or an ancestor is a file.
    pub fn set(&mut self, path: &str, content: Option<&str>, expiry: Expiry, now: i64) -> Done {
        let path = path::clean(path);
        let made = self.set_inner(&path, content, expiry, now);
        count(made.is_ok(), &mut self.stats.sets_success, &mut self.stats.sets_fail);
        made.map(|event| self.finish(event, expiry.refresh))
    }

    fn set_inner(
        &mut self,
        path: &str,
        content: Option<&str>,
        expiry: Expiry,
        now: i64,
    ) -> Result<Event, V2Error> {
        let before = match self.find(path) {
            Ok(node) => Some(node.value().to_owned()),
            Err(error) if error.code == Code::KeyNotFound && !expiry.refresh => None,
            Err(error) => return Err(error),
        };
        let kept = before.filter(|_| expiry.refresh);
        let content = content.map(|value| kept.as_deref().unwrap_or(value));
        self.make(path, content, true, expiry.at, Action::Set, now)
    }

    /// Changes the value of a file, if `condition` holds.
    ///
    /// # Errors
    /// When it does not, or there is no file.
    pub fn compare_and_swap(
        &mut self,
        path: &str,
        condition: Condition<'_>,
        value: &str,
        expiry: Expiry,
        now: i64,
    ) -> Done {
        let path = path::clean(path);
        if let Err(error) = self.refuse_root(&path) {
            self.stats.compare_and_swap_success += 1;
            return Err(error);
        }
        let compared = self.compare(&path, condition);
        count(
            compared.is_ok(),
            &mut self.stats.compare_and_swap_success,
            &mut self.stats.compare_and_swap_fail,
        );
        compared?;
        let event = self.write(&path, Action::CompareAndSwap, value, expiry, now)?;
        Ok(self.finish(event, expiry.refresh))
    }

    /// Updates a file's value and expiry.
    ///
    /// # Errors
    /// When the path is missing or a directory.
    pub fn update(&mut self, path: &str, value: &str, expiry: Expiry, now: i64) -> Done {
        let path = path::clean(path);
        let allowed = self.refuse_root(&path);
        let found = allowed.and_then(|()| self.find(&path).map(Node::is_dir));
        let missing = matches!(&found, Err(error) if error.code != Code::RootReadOnly);
        count(!missing, &mut self.stats.update_success, &mut self.stats.update_fail);
        if found? {
            return Err(match value {
                // etcd wraps one error's message in another here.
                "" => V2Error::request(Code::RaftInternal, format!("nodePath {path} : Not a file ()")),
                _ => V2Error::new(Code::NotFile, path, self.index),
            });
        }
        let event = self.write(&path, Action::Update, value, expiry, now)?;
        Ok(self.finish(event, expiry.refresh))
    }

    /// Deletes a file, with `dir` also an empty directory, and with `recursive` any directory.
    ///
    /// # Errors
    /// When the path is missing, or is a directory that the flags do not cover.
    pub fn delete(&mut self, path: &str, dir: bool, recursive: bool, now: i64) -> Done {
        let path = path::clean(path);
        if let Err(error) = self.refuse_root(&path) {
            self.stats.delete_success += 1;
            return Err(error);
        }
        let prepared = self.removal(&path, Action::Delete, dir || recursive, recursive, now);
        count(prepared.is_ok(), &mut self.stats.delete_success, &mut self.stats.delete_fail);
        let event = prepared?;
        Ok(self.remove(&path, event))
    }

    /// Removes a file, if `condition` holds.
    ///
    /// # Errors
    /// When it does not, or there is no file.
    pub fn compare_and_delete(&mut self, path: &str, condition: Condition<'_>, now: i64) -> Done {
        let path = path::clean(path);
        let missing = self.find(&path).is_err();
        count(!missing, &mut self.stats.compare_and_delete_success, &mut self.stats.compare_and_delete_fail);
        self.compare(&path, condition)?;
        let event = self.removal(&path, Action::CompareAndDelete, false, false, now)?;
        Ok(self.remove(&path, event))
    }

    /// Removes the nodes that have expired at `cutoff`, the earliest first.
    pub fn expire(&mut self, cutoff: i64) {
        while let Some((at, path)) = self.expiring.first().cloned() {
            if at > cutoff {
                return;
            }
            // Counted first, because the counters are stored with the removal.
            self.stats.expire_count += 1;
            match self.removal(&path, Action::Expire, true, true, cutoff) {
                Ok(event) => drop(self.remove(&path, event)),
                // Unreachable: removing a node also removes it from the queue.
                Err(_) => drop(self.expiring.pop_first()),
            }
        }
    }

    /// Sends `sink` the first change of `path` at or after index `since` (0 means the next change), and with
    /// `stream` all later ones. `recursive` includes descendants.
    ///
    /// # Errors
    /// When `since` is no longer in the history.
    pub fn watch(
        &mut self,
        path: &str,
        recursive: bool,
        stream: bool,
        since: u64,
        sink: Box<dyn Sink>,
    ) -> Result<Watch, V2Error> {
        let path = path::clean(path);
        let start_index = self.index;
        let since = if since == 0 { start_index + 1 } else { since };
        let found = self.history.scan(&path, recursive, since);
        let found = found.map_err(|error| V2Error { index: start_index, ..error })?;
        if let Some(event) = found {
            sink.send(event);
            return Ok(Watch { id: None, start_index });
        }
        let id = self.hub.add(path, recursive, stream, since, sink);
        Ok(Watch { id: Some(id), start_index })
    }

    /// Cancels a watch, if it is still active.
    pub fn unwatch(&mut self, id: WatchId) {
        self.hub.remove(id);
    }

    /// Takes over the watchers of a tree that this one replaces, and sends them the changes that they have
    /// missed. Those whose changes may have left the history are dropped, which ends their responses.
    pub fn adopt_watchers(&mut self, of: &mut Tree) {
        self.hub = std::mem::take(&mut of.hub);
        let oldest = self.history.events().next().map_or(self.index + 1, |event| event.index());
        if oldest > of.index + 1 {
            self.hub.drop_waiting_before(oldest);
        }
        for event in self.history.events().filter(|event| event.index() > of.index && !event.refresh) {
            self.hub.replay(event);
        }
    }
}

// Applies v2 requests from the raft log.
//
// Every member must reach the same tree, so nothing here reads a clock. The time comes from the requests,
// and keys expire only when the leader logs its time in a `SYNC` request.

impl Tree {
    /// Tries `request` without storing anything, if no client has ever written to the tree. The caller does
    /// not log a request that fails here, because etcd 3.6 and later cannot read a log with any v2 entry. A
    /// failure is counted as [`Tree::apply`] would count it.
    ///
    /// # Errors
    /// When the tree is not in use, and the request would fail.
    pub fn check_first_write(&mut self, request: &Request) -> Result<(), V2Error> {
        if self.in_use {
            return Ok(());
        }
        let mut trial = Tree { index: self.index, stats: self.stats, ..Tree::default() };
        trial.apply(request).map(drop).inspect_err(|_| self.stats = trial.stats)
    }

    /// Applies a request from the Raft log, at the request's own timestamp. A request without one, as etcd's
    /// servers send, uses the latest timestamp seen. Returns `None` for requests without a response.
    ///
    /// # Errors
    /// When the operation fails.
    pub fn apply(&mut self, request: &Request) -> Result<Option<Arc<Event>>, V2Error> {
        self.align(request);
        if request.time() != 0 {
            self.last_time = self.last_time.max(request.time());
        }
        let now = self.last_time;
        let path = request.path();
        let condition = Condition { prev_value: request.prev_value(), prev_index: request.prev_index() };
        let conditional = condition != Condition::default();
        let at = Some(request.expiration()).filter(|at| *at != 0);
        let expiry = Expiry { at, refresh: request.refresh() };
        let content = (!request.dir()).then(|| request.val());
        let index = self.index;
        let outcome = match request.method() {
            // A `POST` creates an in-order key below `path`.
            "POST" => self.create(path, content, true, expiry, now).map(Some),
            "PUT" => match request.prev_exist {
                Some(false) => self.create(path, content, false, expiry, now).map(Some),
                Some(true) if !conditional => self.update(path, request.val(), expiry, now).map(Some),
                None if !conditional => self.set(path, content, expiry, now).map(Some),
                _ => self.compare_and_swap(path, condition, request.val(), expiry, now).map(Some),
            },
            "DELETE" if conditional => self.compare_and_delete(path, condition, now).map(Some),
            "DELETE" => self.delete(path, request.dir(), request.recursive(), now).map(Some),
            "QGET" => self.get(path, request.recursive(), now).map(|event| Some(Arc::new(event))),
            "SYNC" => {
                self.expire(request.time());
                Ok(None)
            }
            _ => Ok(None),
        };
        debug_assert!(outcome.is_ok() || self.index == index, "a failed request consumes no index");
        outcome
    }
}

// A snapshot of one node and its descendants, which is listed without access to the tree.

/// A node as of one index. Later changes of the tree do not affect it.
#[derive(Debug)]
pub struct Subtree {
    pub(crate) node: Node,
    pub(crate) path: String,
    pub(crate) index: u64,
    pub(crate) lists_hidden: bool,
}

impl Subtree {
    /// Makes [`Subtree::get`] include the names that begin with an underscore.
    #[must_use]
    pub fn with_hidden(self) -> Self {
        Subtree { lists_hidden: true, ..self }
    }

    /// The response to a read of it.
    ///
    /// # Errors
    /// When it is nested too deeply.
    pub fn get(&self, recursive: bool, now: i64) -> Result<Event, V2Error> {
        let node = self.node.listing(&self.path, recursive, self.lists_hidden, now).ok_or_else(|| {
            let cause = format!("recursive: more than {} nested directories", limits::V2_LEVELS);
            V2Error::new(Code::InvalidField, cause, self.index)
        })?;
        Ok(Event { node: Some(node), etcd_index: self.index, ..Event::new(Action::Get, &self.path, 0, 0) })
    }
}

#[cfg(test)]
mod tests {
    use crate::{Expiry, Tree};

    #[test]
    fn later_writes_do_not_show_in_a_listing_that_has_begun() {
        let mut tree = Tree::default();
        let set =
            |tree: &mut Tree, path, value| tree.set(path, Some(value), Expiry::default(), 0).expect("a file");
        set(&mut tree, "/1/d/e/a", "old");
        let before = tree.get("/1/d", true, 0);
        let subtree = tree.begin_get("/1/d").expect("it exists");
        set(&mut tree, "/1/d/e/a", "new");
        set(&mut tree, "/1/d/b", "new");
        assert_eq!(subtree.get(true, 0), before);
        assert_ne!(tree.get("/1/d", true, 0), before);
    }
}
