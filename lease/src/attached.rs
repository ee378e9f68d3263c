//! The attachments of keys to leases.
//!
//! Both directions share one structure that stores each key once: a slab of nodes, a hash table from key to
//! node number, and a doubly linked list through the nodes of each lease. Attaching and detaching are O(1),
//! and a key costs its length plus about 64 bytes. The hash table is sharded, so that growing it never
//! rehashes all keys at once.

use crate::nodes::{KeyNode, KeyNodes, NIL};
use hashbrown::{DefaultHashBuilder, HashTable};
use oxetcd_api::LeaseId;
use std::hash::BuildHasher;

const SHARDS: usize = 256;

/// The keys of one lease: the head of a list through [`Attached`].
#[derive(Clone, Copy, Debug)]
pub(crate) struct List {
    pub(crate) head: u32,
    pub(crate) len: u32,
    /// All keys share a prefix of at least this length.
    pub(crate) prefix_len: u32,
}

impl Default for List {
    fn default() -> Self {
        List { head: NIL, len: 0, prefix_len: 0 }
    }
}

#[derive(Debug)]
pub(crate) struct Attached {
    pub(crate) nodes: KeyNodes,
    /// First free node.
    free: u32,
    len: usize,
    by_key: Vec<HashTable<Slot>>,
    hasher: DefaultHashBuilder,
}

impl Default for Attached {
    fn default() -> Self {
        Attached {
            nodes: KeyNodes::default(),
            free: NIL,
            len: 0,
            by_key: vec![HashTable::new(); SHARDS],
            hasher: DefaultHashBuilder::default(),
        }
    }
}

/// A hash table entry. It stores the key's hash, so that growing and probing need not read other keys, each
/// of which costs two cache misses.
#[derive(Clone, Copy, Debug)]
struct Slot {
    hash: u32,
    node: u32,
}

/// Copies a 32-bit hash into both halves of a `u64`, because the table uses both the lowest and the highest
/// bits.
fn widened(hash: u32) -> u64 {
    u64::from(hash) << 32 | u64::from(hash)
}

impl Attached {
    /// The lease that `key` is attached to.
    pub(crate) fn lease_of(&self, key: &[u8]) -> Option<LeaseId> {
        self.find(key).map(|at| self.nodes.get(at).lease)
    }

    /// Number of attached keys.
    pub(crate) fn len(&self) -> usize {
        self.len
    }

    /// Attaches the unattached `key` to `lease`.
    pub(crate) fn insert(&mut self, list: &mut List, lease: LeaseId, key: &[u8]) {
        debug_assert!(self.find(key).is_none(), "a key is attached to at most one lease");
        let node = KeyNode { key: Some(key.into()), lease, prev: NIL, next: list.head };
        let at = match self.free {
            NIL => self.nodes.push(node),
            at => {
                self.free = std::mem::replace(self.nodes.get_mut(at), node).next;
                at
            }
        };
        let mut prefix_len = key.len();
        if list.head != NIL {
            let head = self.nodes.get_mut(list.head);
            head.prev = at;
            prefix_len =
                head.key()[..list.prefix_len as usize].iter().zip(key).take_while(|(a, b)| a == b).count();
        }
        *list = List { head: at, len: list.len + 1, prefix_len: u32::try_from(prefix_len).unwrap_or(0) };
        let (shard, hash) = self.shard_and_hash(key);
        self.by_key[shard].insert_unique(widened(hash), Slot { hash, node: at }, |slot| widened(slot.hash));
        self.len += 1;
        self.check_invariants(list);
    }

    /// Detaches `key` from the lease that owns `list`.
    pub(crate) fn remove(&mut self, list: &mut List, key: &[u8]) {
        if let Some(at) = self.find(key) {
            self.unlink(list, at);
        }
    }

    /// Detaches up to `limit` keys of a lease.
    pub(crate) fn remove_some(&mut self, list: &mut List, limit: usize) {
        for _ in 0..limit.min(list.len as usize) {
            self.unlink(list, list.head);
        }
    }

    /// Releases the capacity, which may be for a million keys, if no key is left.
    pub(crate) fn shrink(&mut self) {
        if self.len == 0 && self.free != NIL {
            debug_assert!(
                self.by_key.iter().all(HashTable::is_empty),
                "the hash table holds only attached keys"
            );
            *self = Attached::default();
        }
    }

    /// Checks, in debug builds, a list that has just changed.
    fn check_invariants(&self, list: &List) {
        debug_assert_eq!(list.head == NIL, list.len == 0, "a list's length agrees with its nodes");
        debug_assert!(list.len as usize <= self.len, "the total includes the keys of each lease");
        debug_assert!(
            list.head == NIL || self.nodes.get(list.head).prev == NIL,
            "no node precedes the head of a list"
        );
    }

    fn shard_and_hash(&self, key: &[u8]) -> (usize, u32) {
        let hash = self.hasher.hash_one(key);
        ((hash >> 32) as usize % SHARDS, hash as u32)
    }

    fn find(&self, key: &[u8]) -> Option<u32> {
        let (shard, hash) = self.shard_and_hash(key);
        let is_key = |slot: &Slot| slot.hash == hash && self.nodes.get(slot.node).key() == key;
        self.by_key[shard].find(widened(hash), is_key).map(|slot| slot.node)
    }

    /// Moves a node from `list` to the free list.
    fn unlink(&mut self, list: &mut List, at: u32) {
        let freed = KeyNode { key: None, lease: 0, prev: NIL, next: std::mem::replace(&mut self.free, at) };
        let node = std::mem::replace(self.nodes.get_mut(at), freed);
        debug_assert!(node.key.is_some(), "a node is freed only once");
        debug_assert_eq!(
            node.prev == NIL,
            list.head == at,
            "a key is detached from the list of its own lease"
        );
        let (shard, hash) = self.shard_and_hash(node.key());
        let entry = self.by_key[shard].find_entry(widened(hash), |slot| slot.node == at);
        debug_assert!(entry.is_ok(), "every key in a list is in the hash table");
        if let Ok(entry) = entry {
            entry.remove();
        }
        match node.prev {
            NIL => list.head = node.next,
            prev => self.nodes.get_mut(prev).next = node.next,
        }
        if node.next != NIL {
            self.nodes.get_mut(node.next).prev = node.prev;
        }
        list.len -= 1;
        self.len -= 1;
        self.check_invariants(list);
    }
}
