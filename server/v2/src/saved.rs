//! The stored forms of the tree: our records, and the JSON document in etcd 3.5's snapshot files.

use crate::{
    Change, DecodeError, Event, Stats, Tree,
    change::{self, Kind},
    history::{CAPACITY, History},
    node::{Content, Node},
    path,
    saved_nodes::{self, SavedNode},
    tree::NAMESPACES,
};
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;
use std::sync::Arc;

/// The record of tree-wide state.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Head {
    pub(crate) index: u64,
    pub(crate) stats: Stats,
    pub(crate) last_time: i64,
}

/// The record of one node.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Record {
    path: String,
    created: u64,
    modified: u64,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    expires: Option<i64>,
    /// `None` for a directory.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    value: Option<String>,
}

impl Record {
    pub(crate) fn of(path: &str, node: &Node) -> Self {
        let value = (!node.is_dir()).then(|| node.value().to_owned());
        let Node { created, modified, expires, .. } = *node;
        Record { path: path.to_owned(), created, modified, expires, value }
    }

    pub(crate) fn into_change(self, id: u64) -> Change {
        Change { key: change::node_key(id), value: Some(crate::to_json(&self).into_bytes()) }
    }

    fn into_node(self, id: u64) -> Node {
        let content =
            self.value.map_or_else(|| Content::Dir(Arc::default()), |value| Content::File(value.into()));
        let Record { created, modified, expires, .. } = self;
        Node { id, created, modified, expires, content }
    }
}

#[derive(Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
struct GoQueue {
    events: Vec<Option<Event>>,
    size: usize,
    front: usize,
    back: usize,
    capacity: usize,
}

#[derive(Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
struct GoHistory {
    queue: GoQueue,
    start_index: u64,
    last_index: u64,
}

#[derive(Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
struct GoHub {
    event_history: GoHistory,
}

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
struct GoStore {
    root: Box<RawValue>,
    watcher_hub: GoHub,
    current_index: u64,
    stats: Stats,
    current_version: u64,
}

impl Tree {
    /// Loads a tree from the records that its [`Change`]s wrote. There must be at least one.
    ///
    /// # Errors
    /// When the records are corrupt.
    pub fn from_records<'a>(
        records: impl IntoIterator<Item = (&'a [u8], &'a [u8])>,
    ) -> Result<Tree, DecodeError> {
        let mut tree = Tree::default();
        let mut nodes = Vec::new();
        let mut events = Vec::new();
        for (key, value) in records {
            match change::kind(key) {
                Some(Kind::Head) => {
                    let head: Head = serde_json::from_slice(value)?;
                    check_counters(head.index, head.stats)?;
                    (tree.index, tree.stats, tree.last_time) = (head.index, head.stats, head.last_time);
                }
                Some(Kind::Node(id)) => nodes.push((serde_json::from_slice::<Record>(value)?, id)),
                Some(Kind::Event) => events.push(Arc::new(event(serde_json::from_slice(value)?))),
                None => return Err(DecodeError::UnknownRecord { key: key.to_vec() }),
            }
        }
        // Parents before their children.
        nodes.sort_by(|(a, _), (b, _)| a.path.cmp(&b.path));
        for (record, id) in nodes {
            let at = record.path.clone();
            tree.last_id = tree.last_id.max(id);
            tree.place(&at, record.into_node(id))?;
        }
        tree.history = History::of(events);
        (tree.in_use, tree.stored) = (true, true);
        Ok(tree)
    }

    /// All records of this tree, for a store that has none of it yet.
    pub fn records(&self) -> Vec<Change> {
        let mut changes = Vec::new();
        self.root.walk("/", &mut |path, node| {
            if node.id > NAMESPACES.len() as u64 {
                changes.push(Record::of(path, node).into_change(node.id));
            }
        });
        for event in self.history.events() {
            let key = change::event_key(event.index() % CAPACITY as u64);
            changes.push(Change { key, value: Some(crate::to_json(&**event).into_bytes()) });
        }
        let head = Head { index: self.index, stats: self.stats, last_time: self.last_time };
        changes.push(Change { key: change::head_key(), value: Some(crate::to_json(&head).into_bytes()) });
        changes
    }

    /// Encodes the tree as the JSON of an etcd 3.5 snapshot. `cluster` is the JSON node to include at `/0`,
    /// where etcd keeps the members, which this tree does not store.
    ///
    /// # Errors
    /// When `cluster` is not a valid node.
    pub fn to_snapshot(&self, cluster: Option<&str>) -> Result<String, DecodeError> {
        let root = RawValue::from_string(saved_nodes::write(&self.root, cluster)?)?;
        let (start_index, last_index) = self.history.bounds();
        let size = self.history.events().len();
        let mut events: Vec<_> = self.history.events().map(|event| Some((**event).clone())).collect();
        events.resize_with(CAPACITY, || None);
        let queue = GoQueue { events, size, front: 0, back: size % CAPACITY, capacity: CAPACITY };
        let event_history = GoHistory { queue, start_index, last_index };
        let current_index = self.index;
        let current_version = 2;
        let stats = self.stats;
        let hub = GoHub { event_history };
        Ok(crate::to_json(&GoStore { root, watcher_hub: hub, current_index, stats, current_version }))
    }

    /// Decodes the JSON of an etcd 3.5 snapshot, without the members at `/0`.
    ///
    /// # Errors
    /// When the snapshot is corrupt.
    pub fn from_snapshot(json: &[u8]) -> Result<Tree, DecodeError> {
        let store: GoStore = serde_json::from_slice(json)?;
        check_counters(store.current_index, store.stats)?;
        let mut tree = Tree { index: store.current_index, ..Tree::default() };
        tree.stats = Stats { watchers: 0, ..store.stats };
        for node in saved_nodes::read(store.root.get())? {
            tree.take(node)?;
        }
        let queue = store.watcher_hub.event_history.queue.events;
        tree.history = History::of(queue.into_iter().flatten().map(|found| Arc::new(event(found))).collect());
        let own = format!("/{}/", NAMESPACES[0]);
        // A client has written if one of its nodes exists or appears in the history.
        tree.in_use = tree.last_id > NAMESPACES.len() as u64
            || tree.history.events().any(|event| !event.key().starts_with(&own) && event.key() != &own[..2]);
        if !tree.in_use {
            tree.history = Tree::untouched(tree.index).history;
        }
        Ok(tree)
    }

    /// Inserts a decoded node, unless it is a namespace or belongs to the members.
    fn take(&mut self, node: SavedNode) -> Result<(), DecodeError> {
        let SavedNode { path: at, created, modified, expires, value } = node;
        let mut names = path::steps(&at).map(|(_, name)| name);
        let first = names.next();
        let second = names.next();
        let is_namespace = second.is_none() && first.is_none_or(|name| NAMESPACES.contains(&name));
        if is_namespace || first == Some(NAMESPACES[0]) {
            return Ok(());
        }
        self.last_id += 1;
        let content = value.map_or_else(|| Content::Dir(Arc::default()), |value| Content::File(value.into()));
        self.place(&at, Node { id: self.last_id, created, modified, expires, content })
    }

    /// Inserts a node into its existing parent directory.
    fn place(&mut self, at: &str, node: Node) -> Result<(), DecodeError> {
        let (dir, name) = path::split(at);
        self.expiring.extend(node.expires.map(|expires| (expires, at.to_owned())));
        self.bytes += node.bytes(at);
        self.hash += node.hash();
        let parent =
            path::steps(dir).try_fold(&mut self.root, |node, (_, name)| node.children_mut()?.get_mut(name));
        let children = parent
            .and_then(Node::children_mut)
            .ok_or_else(|| DecodeError::MissingParent { path: at.to_owned() })?;
        children.insert(name.to_owned(), node);
        Ok(())
    }
}

/// Rejects counters above `i64::MAX`, so that incrementing cannot overflow. The watcher count is not
/// restored.
fn check_counters(index: u64, stats: Stats) -> Result<(), DecodeError> {
    let counters = serde_json::to_value(Stats { watchers: 0, ..stats })?;
    let fit = counters.as_object().is_some_and(|all| all.values().all(serde_json::Value::is_i64));
    match fit && i64::try_from(index).is_ok() {
        true => Ok(()),
        false => Err(DecodeError::CounterOverflow),
    }
}

/// Restores `etcd_index`, which is not stored and equals the event's own index.
fn event(event: Event) -> Event {
    Event { etcd_index: event.index(), ..event }
}
