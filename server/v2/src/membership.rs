//! Membership changes, which advance the tree's index but are stored elsewhere.
//!
//! etcd kept its members in this tree under `/0`, next to the client keys under `/1`; here they have their
//! own store. Both share one index, which names in-order keys and positions watchers. So each membership
//! change still consumes an index, and adds a history event that no watcher matches.
//!
//! Until a client writes, that index is the tree's entire state.

use crate::{Action, Event, Tree, history::CAPACITY, history::History, node::Node, tree::NAMESPACES};
use std::sync::Arc;

/// A membership change, classified by the counter of [`Stats`](crate::Stats) that it increments.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Elsewhere {
    /// A create.
    Made,
    /// A set.
    Set,
    /// An update.
    Updated,
    /// A delete.
    Removed,
}

fn event(index: u64) -> Arc<Event> {
    let mut event = Event::new(Action::Set, &format!("/{}", NAMESPACES[0]), index, index);
    event.node_mut().dir = true;
    Arc::new(event)
}

impl Tree {
    /// A tree that no client has written to, after `index` membership changes.
    pub fn untouched(index: u64) -> Tree {
        let oldest = index.saturating_sub(CAPACITY as u64) + 1;
        let history = History::of((oldest..=index).map(event).collect());
        Tree { index, history, ..Tree::default() }
    }

    /// Whether a client has ever written to it. Before that it has no records.
    pub fn is_in_use(&self) -> bool {
        self.in_use
    }

    /// Whether it holds any client keys or auth data.
    pub fn holds_anything(&self) -> bool {
        self.root.children().into_iter().flatten().any(|(name, node)| {
            !NAMESPACES.contains(&&**name) || node.children().is_some_and(|children| !children.is_empty())
        })
    }

    /// Whether etcd 3.6 would refuse a snapshot of it. That release overlooks hidden keys, and the auth
    /// directories and `enabled` flag that remain once all users and roles are deleted.
    pub fn has_visible_content(&self) -> bool {
        const AUTH: &str = "2";
        let is_filled = |node: &Node| node.visible_children().next().is_some();
        self.root.visible_children().any(|(name, node)| match &**name {
            AUTH => node.visible_children().any(|(_, child)| is_filled(child)),
            _ => is_filled(node),
        })
    }

    /// Whether every member must support v2: the tree has visible content, or keys whose expiry is logged as
    /// v2 entries.
    pub fn needs_v2_support(&self) -> bool {
        self.has_visible_content() || self.has_ttl_keys()
    }

    /// Advances the index and counters for a membership change.
    pub fn count_elsewhere(&mut self, change: Elsewhere) {
        match change {
            Elsewhere::Made => self.stats.create_success += 1,
            Elsewhere::Set => self.stats.sets_success += 1,
            Elsewhere::Updated => self.stats.update_success += 1,
            Elsewhere::Removed => self.stats.delete_success += 1,
        }
        self.skip_index();
    }

    /// Consumes an index, with an event that no watcher matches.
    pub(crate) fn skip_index(&mut self) {
        self.index += 1;
        self.record(event(self.index));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Expiry, V2Error};
    use std::collections::BTreeMap;

    #[test]
    fn first_write_persists_the_whole_tree() -> Result<(), V2Error> {
        let mut tree = Tree::untouched(2);
        tree.count_elsewhere(Elsewhere::Set);
        assert!(tree.get("/1/a", false, 0).is_err() && !tree.is_in_use());
        assert_eq!(tree.take_changes(), []);
        tree.set("/1/a", Some("v"), Expiry::default(), 0)?;
        tree.count_elsewhere(Elsewhere::Removed);
        assert!(tree.is_in_use());
        let records: BTreeMap<_, _> =
            tree.take_changes().into_iter().filter_map(|change| Some((change.key, change.value?))).collect();
        let opened = Tree::from_records(records.iter().map(|(key, value)| (&key[..], &value[..])));
        let mut opened = opened.unwrap_or_default();
        assert_eq!((opened.index(), opened.is_in_use(), opened.history == tree.history), (5, true, true));
        let node = opened.get("/1/a", false, 0)?.node.unwrap_or_default();
        assert_eq!(node.modified_index, 4);
        Ok(())
    }

    #[test]
    fn a_saved_tree_knows_whether_it_is_in_use() {
        let recovered =
            |tree: &Tree| Tree::from_snapshot(tree.to_snapshot(None).unwrap_or_default().as_bytes());
        let untouched = Tree::untouched(1500);
        let again = recovered(&untouched).unwrap_or_default();
        assert_eq!((again.is_in_use(), again.index()), (false, 1500));
        assert!(again.history == untouched.history);
        let mut used = untouched;
        // A tree counts as written even after its keys were deleted.
        assert!(used.set("/1/a", Some(""), Expiry::default(), 0).is_ok());
        assert!(used.delete("/1/a", false, false, 0).is_ok());
        assert!(recovered(&used).is_ok_and(|tree| tree.is_in_use()));
    }
}
