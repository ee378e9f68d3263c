//! Gives all members the same index before a client's write depends on it.
//!
//! etcd 3.6 and later keep no v2 tree. They invent an index for each `.snap` file, and 3.8 writes no such
//! file. A member that takes over their directory, or gets their snapshot, therefore counts on from an index
//! of its own. That is harmless while the tree is empty. After a write, the same key would have another index
//! on each member, and a write with `prevIndex` would succeed on only some of them.
//!
//! So a write to an empty tree carries an index in its log entry, which some member had when the write was
//! proposed. Each member adopts that index before it applies the write:
//!
//! * A tree that no client has written to takes it, even if it is lower than its own.
//! * Any other tree only raises its index, because earlier writes may have overtaken this one.
//!
//! The entry is an ordinary request with the fields `wait` and `since`. etcd 3.5 ignores both in a write, so
//! it can replay the entry. No earlier entry is mistaken for one, because etcd and oxetcd have always refused
//! a client's write with `wait`.

use crate::{HISTORY_CAPACITY, Tree};
use oxetcd_api::etcdserverpb::Request;

/// A higher index can only come from a damaged entry. It is ignored, so that counting on cannot overflow.
const MAX_INDEX: u64 = 1 << 62;

/// Makes the write `request` carry `index`, which every member adopts before it applies the write.
pub fn carry_index(request: &mut Request, index: u64) {
    request.wait = Some(true);
    request.since = Some(index);
}

impl Tree {
    /// Adopts the index that `request` carries, if any.
    pub(crate) fn align(&mut self, request: &Request) {
        // In a quorum read of etcd, these fields are the client's.
        let is_write = matches!(request.method(), "PUT" | "POST" | "DELETE");
        let index = request.since();
        if !is_write || !request.wait() || index > MAX_INDEX {
            return;
        }
        if self.in_use {
            self.raise_index(index);
        } else {
            self.hub.rewind(self.index + 1, index + 1);
            self.history = Tree::untouched(index).history;
            self.index = index;
        }
    }

    /// Advances to `index`, and fills the history, in which every index must have an event.
    fn raise_index(&mut self, index: u64) {
        // Events that would be evicted again are skipped. Skipping whole rounds of the history makes each new
        // event take the record of the event that it evicts.
        let capacity = HISTORY_CAPACITY as u64;
        let rounds = index.saturating_sub(self.index) / capacity;
        self.index += rounds.saturating_sub(1) * capacity;
        while self.index < index {
            self.skip_index();
        }
    }
}
