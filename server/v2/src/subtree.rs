//! A snapshot of one node and its descendants, which is listed without access to the tree.

use crate::{Action, Code, Event, V2Error, node::Node};
use oxetcd_api::internal::limits;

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
