//! A node as clients see it.

use crate::time;
use serde::{Deserialize, Serialize};

/// A node as clients see it, in the JSON of responses and events.
#[derive(Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct NodeView {
    /// Its path.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub key: String,
    /// A file's value.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub value: Option<String>,
    /// Whether it is a directory.
    #[serde(skip_serializing_if = "is_default")]
    pub dir: bool,
    /// Expiry time, in nanoseconds since the Unix epoch.
    #[serde(with = "time::optional", skip_serializing_if = "Option::is_none")]
    pub expiration: Option<i64>,
    /// Remaining TTL, in seconds.
    #[serde(skip_serializing_if = "is_default")]
    pub ttl: i64,
    /// A directory's children.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub nodes: Vec<NodeView>,
    /// Index of the last change.
    #[serde(skip_serializing_if = "is_default")]
    pub modified_index: u64,
    /// Index of its creation.
    #[serde(skip_serializing_if = "is_default")]
    pub created_index: u64,
}

fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}

/// The JSON fields that precede `nodes`.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Head<'a> {
    #[serde(skip_serializing_if = "str::is_empty")]
    key: &'a str,
    #[serde(skip_serializing_if = "Option::is_none")]
    value: Option<&'a str>,
    #[serde(skip_serializing_if = "is_default")]
    dir: bool,
    #[serde(with = "time::optional", skip_serializing_if = "Option::is_none")]
    expiration: Option<i64>,
    #[serde(skip_serializing_if = "is_default")]
    ttl: i64,
}

/// The JSON fields that follow `nodes`.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Tail {
    #[serde(skip_serializing_if = "is_default")]
    modified_index: u64,
    #[serde(skip_serializing_if = "is_default")]
    created_index: u64,
}

/// Appends the fields of a JSON object to an unfinished one.
fn add_fields(out: &mut String, object: &str) {
    let fields = object.strip_prefix('{').and_then(|rest| rest.strip_suffix('}')).unwrap_or_default();
    if !fields.is_empty() && !out.ends_with('{') {
        out.push(',');
    }
    out.push_str(fields);
}

impl NodeView {
    /// A copy without children.
    fn without_children(&self) -> NodeView {
        let NodeView { dir, expiration, ttl, modified_index, created_index, .. } = *self;
        let key = self.key.clone();
        let value = self.value.clone();
        let nodes = Vec::new();
        NodeView { key, value, dir, expiration, ttl, nodes, modified_index, created_index }
    }

    /// Strips a prefix from its key and those of its descendants.
    pub(crate) fn strip(&mut self, prefix: &str) {
        let mut left = vec![self];
        while let Some(node) = left.pop() {
            if node.key.starts_with(prefix) {
                node.key.drain(..prefix.len());
            }
            left.extend(&mut node.nodes);
        }
    }

    /// Appends its JSON.
    pub(crate) fn write_json(&self, out: &mut String) {
        let mut open = Vec::new();
        let mut next = Some(self);
        loop {
            if let Some(node) = next {
                let NodeView { key, value, dir, expiration, ttl, .. } = node;
                let head =
                    Head { key, value: value.as_deref(), dir: *dir, expiration: *expiration, ttl: *ttl };
                out.push('{');
                add_fields(out, &crate::to_json(&head));
                if !node.nodes.is_empty() {
                    out.push_str(if out.ends_with('{') { "\"nodes\":[" } else { ",\"nodes\":[" });
                }
                open.push((node, node.nodes.iter()));
            }
            let Some((node, below)) = open.last_mut() else { return };
            next = below.next();
            if next.is_some() {
                if !out.ends_with('[') {
                    out.push(',');
                }
                continue;
            }
            if !node.nodes.is_empty() {
                out.push(']');
            }
            let NodeView { modified_index, created_index, .. } = **node;
            add_fields(out, &crate::to_json(&Tail { modified_index, created_index }));
            out.push('}');
            open.pop();
        }
    }
}

/// Clones iteratively, because responses can be deeply nested.
impl Clone for NodeView {
    fn clone(&self) -> Self {
        let mut open = vec![(self.without_children(), self.nodes.iter())];
        let mut whole = NodeView::default();
        while let Some((_, below)) = open.last_mut() {
            if let Some(node) = below.next() {
                open.push((node.without_children(), node.nodes.iter()));
            } else if let Some((done, _)) = open.pop() {
                match open.last_mut() {
                    Some((above, _)) => above.nodes.push(done),
                    None => whole = done,
                }
            }
        }
        whole
    }
}
