//! Persistence of the v2 tree, as records in table `meta`.
//!
//! There are no records until a client writes to the tree. Until then only its index is stored, which
//! membership changes also advance. The records are in `meta` so that every snapshot includes them without a
//! new table: etcd ignores unknown keys there.

use oxetcd_storage::{Buffer, Checkpoint, Result, Step, Table};
use oxetcd_v2::{Change, DecodeError, Tree};
use std::ops::ControlFlow;

const PREFIX: &[u8] = b"v2/";
/// The first key after those with the prefix.
const END: &[u8] = b"v20";
/// Key of the v2 index while the tree has no client keys.
const MEMBER_CHANGES: &[u8] = b"memberChanges";

/// The stored form of a v2 tree.
#[derive(Default)]
pub struct V2Records {
    records: Vec<(Vec<u8>, Vec<u8>)>,
    member_changes: u64,
}

impl V2Records {
    /// Reads the records from `buffer`.
    ///
    /// # Errors
    /// When the engine cannot be read.
    pub fn in_buffer(buffer: &Buffer) -> Result<Self> {
        let mut found = V2Records::default();
        if let Some(value) = buffer.get(Table::Meta, MEMBER_CHANGES)? {
            found.take(MEMBER_CHANGES, &value);
        }
        buffer.scan(Table::Meta, PREFIX, Some(END), &mut |key, value| {
            found.take(key, value);
            ControlFlow::Continue(())
        })?;
        Ok(found)
    }

    /// Reads the records from `checkpoint`.
    ///
    /// # Errors
    /// When the engine cannot be read.
    pub fn in_checkpoint(checkpoint: &dyn Checkpoint) -> Result<Self> {
        let mut found = V2Records::default();
        // `MEMBER_CHANGES` sorts before `PREFIX`, so one scan finds both. `take` ignores the keys in between.
        checkpoint.scan(Table::Meta, MEMBER_CHANGES, &mut |key, value| {
            found.take(key, value);
            if key < END { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
        })?;
        Ok(found)
    }

    fn take(&mut self, key: &[u8], value: &[u8]) {
        if key == MEMBER_CHANGES {
            self.member_changes = value.try_into().map_or(0, u64::from_be_bytes);
        } else if let Some(key) = key.strip_prefix(PREFIX) {
            self.records.push((key.to_vec(), value.to_vec()));
        }
    }

    /// Decodes the tree.
    ///
    /// # Errors
    /// When they are damaged.
    pub fn to_tree(&self) -> Result<Tree, DecodeError> {
        if self.records.is_empty() {
            return Ok(Tree::untouched(self.member_changes));
        }
        Tree::from_records(self.records.iter().map(|(key, value)| (&key[..], &value[..])))
    }

    /// Replaces the tree stored in `buffer` with `tree`.
    ///
    /// # Errors
    /// When the engine cannot be read.
    pub fn replace(buffer: &Buffer, tree: &mut Tree) -> Result<()> {
        let old = V2Records::in_buffer(buffer)?;
        let step = buffer.begin();
        for (key, _) in old.records {
            step.delete(Table::Meta, [PREFIX, &key].concat());
        }
        V2Records::store(&step, tree);
        Ok(())
    }

    /// Writes a tree's pending changes in the step of the entry that made them.
    pub(crate) fn store(step: &Step<'_>, tree: &mut Tree) {
        if !tree.is_in_use() {
            step.put(Table::Meta, MEMBER_CHANGES.to_vec(), tree.index().to_be_bytes().to_vec());
        }
        for Change { key, value } in tree.take_changes() {
            let key = [PREFIX, &key].concat();
            match value {
                Some(value) => step.put(Table::Meta, key, value),
                None => step.delete(Table::Meta, key),
            }
        }
    }
}
