//! A file or a directory.
//!
//! Nothing here is recursive, because a path may be thousands of directories deep.

use crate::{NodeView, path, time};
use oxetcd_api::internal::limits;
use std::{collections::BTreeMap, num::Wrapping, sync::Arc};

/// What a node holds. It is copied on write, so a clone is a cheap snapshot of a subtree.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Content {
    File(Arc<str>),
    Dir(Arc<BTreeMap<String, Node>>),
}

/// A file or a directory.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Node {
    /// The ID of its record.
    pub(crate) id: u64,
    pub(crate) created: u64,
    pub(crate) modified: u64,
    /// Expiry time, in nanoseconds since the Unix epoch.
    pub(crate) expires: Option<i64>,
    pub(crate) content: Content,
}

impl Node {
    pub(crate) fn new(id: u64, index: u64, expires: Option<i64>, content: Content) -> Self {
        Node { id, created: index, modified: index, expires, content }
    }

    pub(crate) fn dir(id: u64, index: u64) -> Self {
        Node::new(id, index, None, Content::Dir(Arc::default()))
    }

    pub(crate) fn is_dir(&self) -> bool {
        matches!(self.content, Content::Dir(_))
    }

    /// A file's value; empty for a directory.
    pub(crate) fn value(&self) -> &str {
        match &self.content {
            Content::File(value) => value,
            Content::Dir(_) => "",
        }
    }

    /// Bytes of its path and value.
    pub(crate) fn bytes(&self, path: &str) -> u64 {
        (path.len() + self.value().len()) as u64
    }

    /// Its term in [`Tree::hash`](crate::Tree::hash).
    pub(crate) fn hash(&self) -> Wrapping<u32> {
        /// 2^64 divided by the golden ratio, which spreads neighbouring numbers over the high bits.
        const SPREAD: u64 = 0x9e37_79b9_7f4a_7c15;
        let mixed = (self.created.wrapping_mul(SPREAD).rotate_left(32) ^ self.modified).wrapping_mul(SPREAD);
        Wrapping((mixed >> 32) as u32)
    }

    pub(crate) fn children(&self) -> Option<&BTreeMap<String, Node>> {
        match &self.content {
            Content::Dir(children) => Some(children),
            Content::File(_) => None,
        }
    }

    pub(crate) fn children_mut(&mut self) -> Option<&mut BTreeMap<String, Node>> {
        match &mut self.content {
            Content::Dir(children) => Some(Arc::make_mut(children)),
            Content::File(_) => None,
        }
    }

    /// Its children; none for a file.
    pub(crate) fn each(&self) -> impl Iterator<Item = (&String, &Node)> {
        self.children().into_iter().flatten()
    }

    /// Its children that are not hidden.
    pub(crate) fn visible_children(&self) -> impl Iterator<Item = (&String, &Node)> {
        self.listed_children(true, false)
    }

    /// Its children, if `open`; the hidden ones only with `hidden`.
    fn listed_children(&self, open: bool, hidden: bool) -> impl Iterator<Item = (&String, &Node)> {
        let children = self.children().filter(|_| open).into_iter().flatten();
        children.filter(move |(name, _)| hidden || !name.starts_with('_'))
    }

    /// The client's view of this node at `path`, without children.
    pub(crate) fn view(&self, path: &str, now: i64) -> NodeView {
        NodeView {
            key: path.to_owned(),
            value: (!self.is_dir()).then(|| self.value().to_owned()),
            dir: self.is_dir(),
            expiration: self.expires,
            ttl: self.expires.map_or(0, |expires| time::remaining(expires, now)),
            modified_index: self.modified,
            created_index: self.created,
            ..NodeView::default()
        }
    }

    /// The client's view with children, and with `all` also their descendants; hidden nodes only with `hidden`.
    /// `None` if the nesting exceeds the limit of a response.
    pub(crate) fn listing(&self, path: &str, all: bool, hidden: bool, now: i64) -> Option<NodeView> {
        let mut open = vec![(self.view(path, now), self.listed_children(true, hidden))];
        loop {
            let levels = open.len();
            let (view, children) = open.last_mut()?;
            if let Some((name, child)) = children.next() {
                if levels > limits::V2_LEVELS {
                    return None;
                }
                let below = child.view(&path::join(&view.key, name), now);
                open.push((below, child.listed_children(all, hidden)));
                continue;
            }
            let (done, _) = open.pop()?;
            match open.last_mut() {
                Some((above, _)) => above.nodes.push(done),
                None => return Some(done),
            }
        }
    }

    /// Whether [`Node::listing`] would copy more than about `limit_bytes`. It stops counting there.
    pub(crate) fn listing_exceeds(&self, path: &str, all: bool, limit_bytes: usize) -> bool {
        /// The JSON of a node besides its path and value.
        const NODE_BYTES: usize = 64;
        let mut size_bytes = path.len() + self.value().len();
        let mut open = vec![(self, path.len())];
        while let Some((dir, path_bytes)) = open.pop() {
            for (name, child) in dir.each() {
                size_bytes += NODE_BYTES + path_bytes + name.len() + child.value().len();
                if size_bytes > limit_bytes {
                    return true;
                }
                if all && child.is_dir() {
                    open.push((child, path_bytes + 1 + name.len()));
                }
            }
        }
        size_bytes > limit_bytes
    }

    /// Visits this node at `path` and all its descendants, in post-order.
    pub(crate) fn walk(&self, path: &str, visit: &mut dyn FnMut(&str, &Node)) {
        let mut at = path.to_owned();
        let mut open = vec![(self, self.each(), at.len())];
        while let Some((node, below, length)) = open.last_mut() {
            at.truncate(*length);
            match below.next() {
                Some((name, child)) => {
                    if at != "/" {
                        at.push('/');
                    }
                    at.push_str(name);
                    open.push((child, child.each(), at.len()));
                }
                None => {
                    visit(&at, node);
                    open.pop();
                }
            }
        }
    }

    fn take_children(&mut self) -> Option<BTreeMap<String, Node>> {
        let Content::Dir(children) = &mut self.content else { return None };
        Arc::get_mut(children).filter(|children| !children.is_empty()).map(std::mem::take)
    }
}

/// Drops iteratively, because clients control the nesting depth.
impl Drop for Node {
    fn drop(&mut self) {
        let mut left: Vec<_> = self.take_children().into_iter().collect();
        while let Some(children) = left.pop() {
            left.extend(children.into_values().filter_map(|mut node| node.take_children()));
        }
    }
}
