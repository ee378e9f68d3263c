//! A batch: changes that reach the engine together or not at all.

use crate::Table;
use bytes::Bytes;

/// One change of a batch.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Op {
    /// Table that changes.
    pub table: Table,
    /// Key that changes. An engine refuses a batch with an empty one.
    pub key: Bytes,
    /// Its new value; `None` deletes it. Deleting a missing key is not an error.
    pub value: Option<Bytes>,
}

/// Changes in order; of two changes of one key the later wins.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Batch {
    ops: Vec<Op>,
    forgoes_reserve: bool,
    allows_pieces: bool,
}

impl Batch {
    /// An empty batch.
    pub fn new() -> Self {
        Self::default()
    }

    /// Sets `key` to `value`.
    pub fn put(&mut self, table: Table, key: impl Into<Bytes>, value: impl Into<Bytes>) -> &mut Self {
        self.ops.push(Op { table, key: key.into(), value: Some(value.into()) });
        self
    }

    /// Deletes `key`.
    pub fn delete(&mut self, table: Table, key: impl Into<Bytes>) -> &mut Self {
        self.ops.push(Op { table, key: key.into(), value: None });
        self
    }

    /// Makes a full engine refuse this batch even if it deletes, for a batch that adds more than it frees.
    #[doc(hidden)]
    pub fn forgo_reserve(&mut self) -> &mut Self {
        self.forgoes_reserve = true;
        self
    }

    /// Whether the batch, if it is small, may use the space that an engine reserves for deletions.
    pub fn may_use_reserve(&self) -> bool {
        !self.forgoes_reserve && self.ops.iter().any(|op| op.value.is_none())
    }

    /// Lets an engine commit a compaction's oldest deletions ahead of the rest, under the conditions of
    /// `commit_in_pieces`.
    pub(crate) fn in_pieces(self) -> Self {
        Batch { allows_pieces: true, ..self }
    }

    /// Whether the engine may commit the first deletions of the key table ahead of all other changes, in the
    /// order of their keys.
    #[doc(hidden)]
    pub fn allows_pieces(&self) -> bool {
        self.allows_pieces
    }

    /// The changes in order.
    pub fn ops(&self) -> &[Op] {
        &self.ops
    }

    /// Whether the batch has no changes.
    pub fn is_empty(&self) -> bool {
        self.ops.is_empty()
    }
}

impl FromIterator<Op> for Batch {
    fn from_iter<I: IntoIterator<Item = Op>>(ops: I) -> Self {
        Batch { ops: ops.into_iter().collect(), ..Batch::default() }
    }
}
