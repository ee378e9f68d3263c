//! A batch as sorted changes of each bucket, and which of them may be committed ahead of the rest.

use super::{change::Edit, error::failed, node::Content};
use crate::{Error, MAX_KEY_BYTES, MAX_VALUE_BYTES};
use bytes::Bytes;
use oxetcd_storage::{Batch, Result, Table};
use std::collections::BTreeMap;

const KEY_TABLE: &str = Table::Key.name();

/// The changes that are not committed yet.
#[derive(Default)]
pub(super) struct Edits {
    /// By bucket, each in order of keys. None is empty.
    tables: BTreeMap<&'static str, Vec<Edit>>,
    /// How many of the key table's first changes may be committed ahead, in their order.
    separable: usize,
    /// Whether leaves that only lose records may be split too, which takes more pages but no adjacent ones.
    pub(super) splits_all: bool,
}

impl Edits {
    /// The changes of a batch. The last change of a key wins.
    pub(super) fn of(batch: &Batch) -> Result<Self> {
        let mut tables = BTreeMap::<_, Vec<Edit>>::new();
        for op in batch.ops() {
            let value_bytes = op.value.as_ref().map_or(0, Bytes::len);
            let refused = match op.key.len() {
                0 => Some(Error::EmptyKey),
                length if length > MAX_KEY_BYTES => Some(Error::LargeKey(length)),
                _ if value_bytes > MAX_VALUE_BYTES => Some(Error::LargeValue(value_bytes)),
                _ => None,
            };
            if let Some(error) = refused {
                return Err(failed(error));
            }
            tables
                .entry(op.table.name())
                .or_default()
                .push((op.key.clone(), op.value.clone().map(Content::Value)));
        }
        // The write buffer delivers changes already sorted.
        for edits in tables.values_mut().filter(|edits| !edits.is_sorted_by(|a, b| a.0 < b.0)) {
            edits.reverse();
            edits.sort_by(|a, b| a.0.cmp(&b.0));
            edits.dedup_by(|a, b| a.0 == b.0);
        }
        let records = tables.get(KEY_TABLE).filter(|_| batch.allows_pieces()).into_iter().flatten();
        let separable = records.take_while(|(_, content)| content.is_none()).count();
        Ok(Edits { tables, separable, splits_all: false })
    }

    /// Lets any change of the key table be committed ahead, for a file that is of no use before it has all of them.
    pub(super) fn in_any_pieces(self) -> Self {
        Edits { separable: self.tables.get(KEY_TABLE).map_or(0, Vec::len), ..self }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.tables.is_empty()
    }

    /// Each bucket's name, changes, and number of separable ones. The key table is first, so that a commit which ends early has
    /// changed no other.
    pub(super) fn buckets(&self) -> impl Iterator<Item = (&'static str, &[Edit], usize)> {
        let records = self.tables.get(KEY_TABLE).map(|edits| (KEY_TABLE, &edits[..], self.separable));
        let others = self.tables.iter().filter(|(name, _)| **name != KEY_TABLE);
        records.into_iter().chain(others.map(|(name, edits)| (*name, &edits[..], 0)))
    }

    /// Removes the first `count` changes of the key table, which has more.
    pub(super) fn remove_separable(&mut self, count: usize) {
        self.separable -= count;
        self.tables.entry(KEY_TABLE).or_default().drain(..count);
    }
}
