//! The slab of attached keys, in copy-on-write chunks: a clone is O(1), and the next change copies one chunk.

use oxetcd_api::LeaseId;
use std::sync::Arc;

/// No node.
pub(crate) const NIL: u32 = u32::MAX;
const CHUNK_NODES: usize = 256;

#[derive(Clone, Debug)]
pub(crate) struct KeyNode {
    /// `None` in a free node.
    pub(crate) key: Option<Arc<[u8]>>,
    pub(crate) lease: LeaseId,
    pub(crate) prev: u32,
    /// The next key of the lease; of a free node, the next free node.
    pub(crate) next: u32,
}

impl KeyNode {
    pub(crate) fn key(&self) -> &[u8] {
        self.key.as_deref().unwrap_or_default()
    }
}

#[derive(Clone, Debug, Default)]
pub(crate) struct KeyNodes(Arc<Vec<Arc<Vec<KeyNode>>>>);

impl KeyNodes {
    pub(crate) fn get(&self, at: u32) -> &KeyNode {
        &self.0[at as usize / CHUNK_NODES][at as usize % CHUNK_NODES]
    }

    pub(crate) fn get_mut(&mut self, at: u32) -> &mut KeyNode {
        let chunk = &mut Arc::make_mut(&mut self.0)[at as usize / CHUNK_NODES];
        &mut Arc::make_mut(chunk)[at as usize % CHUNK_NODES]
    }

    /// Appends a node, and returns its number.
    pub(crate) fn push(&mut self, node: KeyNode) -> u32 {
        let chunks = Arc::make_mut(&mut self.0);
        if chunks.last().is_none_or(|last| last.len() == CHUNK_NODES) {
            chunks.push(Arc::new(Vec::with_capacity(CHUNK_NODES)));
        }
        let last = chunks.len() - 1;
        let chunk = Arc::make_mut(&mut chunks[last]);
        chunk.push(node);
        u32::try_from(last * CHUNK_NODES + chunk.len() - 1)
            .expect("fewer than 4 billion keys fit into memory")
    }

    /// The keys of the list that begins at `head`.
    pub(crate) fn keys_from(&self, head: u32) -> impl Iterator<Item = &[u8]> {
        let node = |at: u32| (at != NIL).then(|| self.get(at));
        std::iter::successors(node(head), move |last| node(last.next)).map(KeyNode::key)
    }
}
