//! Events: changes of the tree, and read results.

use crate::NodeView;
use serde::{Deserialize, Serialize};

/// The operation of an event.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
#[allow(missing_docs)] // They are the words of the API.
pub enum Action {
    #[default]
    Get,
    Create,
    Set,
    Update,
    Delete,
    CompareAndSwap,
    CompareAndDelete,
    Expire,
}

/// A change of the tree, or the result of a read.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct Event {
    /// The operation.
    pub action: Action,
    /// The node after the operation.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub node: Option<NodeView>,
    /// The node before the operation.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub prev_node: Option<NodeView>,
    /// Whether only the TTL was refreshed, which does not notify watchers.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub refresh: bool,
    /// The tree's index at the time of the event.
    #[serde(skip)]
    pub etcd_index: u64,
}

impl Event {
    pub(crate) fn new(action: Action, key: &str, modified_index: u64, created_index: u64) -> Self {
        let node = NodeView { key: key.to_owned(), modified_index, created_index, ..NodeView::default() };
        Event { action, node: Some(node), etcd_index: modified_index, ..Event::default() }
    }

    /// Whether it created a node.
    pub fn is_created(&self) -> bool {
        self.action == Action::Create || self.action == Action::Set && self.prev_node.is_none()
    }

    /// The modified index of its node.
    pub fn index(&self) -> u64 {
        self.node.as_ref().map_or(0, |node| node.modified_index)
    }

    /// Bytes of the keys and values that it holds.
    pub(crate) fn bytes(&self) -> usize {
        let of = |node: &NodeView| node.key.len() + node.value.as_ref().map_or(0, String::len);
        self.node.iter().chain(&self.prev_node).map(of).sum()
    }

    /// Its JSON, as [`to_json`](crate::to_json) writes it, however deeply its nodes are nested.
    pub fn to_json(&self) -> String {
        let mut out = format!("{{\"action\":{}", crate::to_json(&self.action));
        for (name, node) in [("node", &self.node), ("prevNode", &self.prev_node)] {
            if let Some(node) = node {
                out.push_str(&format!(",\"{name}\":"));
                node.write_json(&mut out);
            }
        }
        out.push_str(if self.refresh { ",\"refresh\":true}" } else { "}" });
        out
    }

    pub(crate) fn key(&self) -> &str {
        self.node.as_ref().map_or("", |node| &node.key)
    }

    pub(crate) fn node_mut(&mut self) -> &mut NodeView {
        self.node.get_or_insert_default()
    }

    /// The directory that it removed, if any.
    pub(crate) fn removed_dir(&self) -> Option<&str> {
        let removed = matches!(self.action, Action::Delete | Action::Expire);
        self.prev_node.as_ref().filter(|node| removed && node.dir).map(|node| &*node.key)
    }

    /// Lowers TTLs to what is left at `now`, in nanoseconds since 1970. Requests of etcd's own members carry
    /// no time, so the tree counts their TTLs from the last request that had one.
    pub fn limit_ttls(&mut self, now: i64) {
        for node in [&mut self.node, &mut self.prev_node].into_iter().flatten() {
            if let Some(expires) = node.expiration {
                node.ttl = node.ttl.min(crate::time::remaining(expires, now).max(0));
            }
        }
    }

    /// A copy without the internal key prefix, which clients do not see.
    pub fn without_prefix(&self, prefix: &str) -> Event {
        let mut event = self.clone();
        event.strip_prefix(prefix);
        event
    }

    /// As [`Event::without_prefix`], in place.
    pub fn strip_prefix(&mut self, prefix: &str) {
        // The refresh flag is internal, and etcd drops it here.
        self.refresh = false;
        for node in [&mut self.node, &mut self.prev_node].into_iter().flatten() {
            node.strip(prefix);
        }
    }
}
