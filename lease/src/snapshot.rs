//! Snapshots of the book, for reads that take too long to hold its lock: they are taken in constant time, and
//! do not change.

use crate::{attached::List, nodes::KeyNodes, table::LeaseTable};
use oxetcd_api::LeaseId;

/// Items visited, or comparisons made, between two pauses.
const BATCH: usize = 1024;
/// So few keys are sorted by comparing them whole.
const FEW_KEYS: usize = 16;
/// Bytes of a key in one digit of the sort.
const DIGIT_BYTES: usize = 7;

/// All leases and their keys; see [`LeaseBook::snapshot`](crate::LeaseBook::snapshot).
#[derive(Clone, Debug)]
pub struct LeaseSnapshot {
    pub(crate) leases: LeaseTable,
    pub(crate) nodes: KeyNodes,
}

impl LeaseSnapshot {
    /// All leases, ordered by deadline and then by id. `pause` is called between batches.
    pub fn ids(&self, pause: &dyn Fn()) -> Vec<LeaseId> {
        let mut step = batched(pause);
        let mut order = Vec::with_capacity(self.leases.len());
        order.extend(self.leases.iter().map(|(id, lease)| (lease.deadline_ms, *id)).inspect(|_| step()));
        order.sort_unstable_by(|a, b| {
            step();
            a.cmp(b)
        });
        order.into_iter().map(|(_, id)| id).collect()
    }

    /// The keys of a lease; `None` when there is no such lease.
    pub fn keys_of(&self, id: LeaseId) -> Option<LeaseKeys> {
        Some(LeaseKeys { list: self.leases.get(id)?.keys, nodes: self.nodes.clone() })
    }
}

/// The keys of one lease; see [`LeaseBook::keys_of`](crate::LeaseBook::keys_of).
#[derive(Clone, Debug)]
pub struct LeaseKeys {
    pub(crate) nodes: KeyNodes,
    pub(crate) list: List,
}

impl LeaseKeys {
    /// Number of keys.
    pub fn len(&self) -> usize {
        self.list.len as usize
    }

    /// Whether there is no key.
    pub fn is_empty(&self) -> bool {
        self.list.len == 0
    }

    /// A prefix of all keys, in constant time. It is the longest one unless keys were detached.
    pub fn common_prefix(&self) -> &[u8] {
        self.iter().next().map_or(&[], |key| &key[..self.list.prefix_len as usize])
    }

    /// The keys, in no order.
    pub fn iter(&self) -> impl Iterator<Item = &[u8]> {
        self.nodes.keys_from(self.list.head)
    }

    /// The keys, ascending. `pause` is called between batches.
    pub fn sorted(&self, pause: &dyn Fn()) -> Vec<&[u8]> {
        sorted(&self.nodes, self.list, pause)
    }
}

/// Sorts by one digit at a time. Each key is read once per digit, where every comparison of whole keys would
/// miss the cache.
pub(crate) fn sorted<'a>(nodes: &'a KeyNodes, list: List, pause: &dyn Fn()) -> Vec<&'a [u8]> {
    let mut step = batched(pause);
    let mut keys = Vec::with_capacity(list.len as usize);
    keys.extend(nodes.keys_from(list.head).map(|key| (0, key)).inspect(|_| step()));
    let mut unsorted = vec![(0..keys.len(), list.prefix_len as usize)];
    while let Some((run, offset)) = unsorted.pop() {
        let mut start = run.start;
        let run = &mut keys[run];
        for (cached, key) in run.iter_mut() {
            step();
            *cached = digit(&key[offset..]);
        }
        if run.len() <= FEW_KEYS {
            run.sort_unstable();
            continue;
        }
        run.sort_unstable_by(|a, b| {
            step();
            a.0.cmp(&b.0)
        });
        // Sort ties by the next digit. Keys are distinct, so tied keys fill this digit and the next offset is
        // in bounds.
        for tied in run.chunk_by(|a, b| a.0 == b.0) {
            unsorted.extend((tied.len() > 1).then(|| (start..start + tied.len(), offset + DIGIT_BYTES)));
            start += tied.len();
        }
    }
    keys.into_iter().map(|(_, key)| key).collect()
}

/// Packs a sort digit: up to `DIGIT_BYTES` of `rest`, padded with zeros, then one byte for how many were
/// taken.
fn digit(rest: &[u8]) -> u64 {
    let mut digit = [0; DIGIT_BYTES + 1];
    let len = rest.len().min(DIGIT_BYTES);
    digit[..len].copy_from_slice(&rest[..len]);
    digit[DIGIT_BYTES] = len as u8;
    u64::from_be_bytes(digit)
}

/// A function that calls `pause` once per [`BATCH`] of its own calls.
fn batched(pause: &dyn Fn()) -> impl FnMut() {
    let mut steps = 0;
    move || {
        steps += 1;
        if steps % BATCH == 0 {
            pause();
        }
    }
}
