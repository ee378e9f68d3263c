//! What a session knows locally about its keys in the queues of locks and elections.
//!
//! A session has one key in a queue, however many calls and handles want it. This module decides when that
//! key may be deleted. Deleting it too early takes a lock away from its holder, and never deleting it blocks
//! the queue. A key is:
//!
//! * *wanted* while a local call has a claim on it, or holds it as a lock or a leadership;
//! * *foreign* if another client with the same lease may hold it. A call that fails must leave such a key
//!   alone;
//! * *uncertain* after a claim's response was lost, because that request may create the key at any later
//!   time.
//!
//! Anybody may delete a key, after which the next claim creates another of the same name. So a key is
//! identified by its create revision: a holder wants only the key that it has acquired, and keeps no later
//! one in the queue. Responses may arrive in any order, so what is known about a key only ever moves to
//! higher revisions.

use bytes::Bytes;
use std::{
    collections::HashMap,
    sync::{Mutex, PoisonError},
};

/// The revisions of a key's last write. Every later claim or value has a higher `modified`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct KeyRevision {
    /// Its create revision.
    pub(crate) created: i64,
    /// Its mod revision, or 0 if that is not known. No existing key matches 0, so a conditional write then
    /// fails and reads the actual revision.
    pub(crate) modified: i64,
}

/// The state in which a claim found its key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Found {
    /// The key did not exist, so the claim created it.
    Nothing,
    /// A key that is not first in its queue, and therefore not held.
    Waiting,
    /// A key that is first in its queue. If the session does not know the key, another client with the same
    /// lease may hold it. In a detached session, `before` is the key's mod revision before this claim. If the
    /// session knows another revision, some other client has claimed the key since.
    First { before: Option<i64> },
}

/// The state of each of a session's queue keys.
#[derive(Debug, Default)]
pub(crate) struct Ownership(Mutex<HashMap<Bytes, Entry>>);

#[derive(Debug, Default)]
struct Entry {
    /// The number of calls that are joining or waiting.
    claims: usize,
    /// The create revision of the key that is held as a lock or a leadership.
    held: Option<i64>,
    /// The key as last seen.
    key: Option<KeyRevision>,
    /// An unknown client with the same lease may hold it.
    foreign: bool,
    /// The revision of the unknown write that made the key `foreign`. Set only if other clients share the
    /// lease.
    unknown_write: Option<i64>,
    /// A response was lost, so its request may still commit.
    uncertain: bool,
}

impl Ownership {
    /// Runs `change` on the entry of `key`, and drops the entry if nothing in it needs to be remembered.
    fn with_entry<T>(&self, key: &Bytes, change: impl FnOnce(&mut Entry) -> T) -> T {
        let mut entries = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let entry = entries.entry(key.clone()).or_default();
        let outcome = change(entry);
        let is_idle = entry.claims == 0 && entry.held.is_none();
        if is_idle && (entry.key.is_none() || entry.foreign) && !entry.uncertain {
            entries.remove(key);
        }
        outcome
    }

    /// Registers a claim before its request is sent.
    pub(crate) fn begin_claim(&self, key: &Bytes) {
        self.with_entry(key, |entry| entry.claims += 1);
    }

    /// Records the response to a claim, which has left the key as `at`, and decides whether the key is
    /// foreign.
    pub(crate) fn record_claim(&self, key: &Bytes, at: KeyRevision, found: Found) {
        self.with_entry(key, |entry| {
            if entry.is_replaced(at.created) {
                return;
            }
            // Responses arrive in any order. An outdated response proves that a `foreign` key is ours only if
            // its own write is the `unknown_write`.
            let is_older = entry.key.is_some_and(|known| at < known);
            if is_older && entry.foreign && entry.unknown_write.is_some_and(|write| write != at.modified) {
                return;
            }
            let is_known = |before: Option<i64>| {
                let same = |known: KeyRevision| before.is_none_or(|before| known.modified == before);
                entry.key.is_some_and(|known| known.created == at.created && same(known))
            };
            entry.foreign = match found {
                Found::Nothing | Found::Waiting => false,
                Found::First { before } if is_known(before) => entry.foreign,
                Found::First { before } => {
                    entry.unknown_write = before;
                    // After a lost response, the unknown write is taken for this session's own. Otherwise the
                    // key of that request would never be deleted.
                    !entry.uncertain
                }
            };
            entry.observe(at);
        });
    }

    /// Makes the key of a claim a held lock or leadership, unless it has been replaced meanwhile.
    pub(crate) fn hold(&self, key: &Bytes, created: i64) {
        self.with_entry(key, |entry| {
            if !entry.is_replaced(created) {
                (entry.held, entry.foreign) = (Some(created), false);
                entry.observe(KeyRevision { created, modified: 0 });
            }
        });
    }

    /// Records that this session has written the key again.
    pub(crate) fn record_write(&self, key: &Bytes, at: KeyRevision) {
        self.with_entry(key, |entry| {
            if entry.key.is_some_and(|known| known.created == at.created) {
                entry.observe(at);
            }
        });
    }

    /// Records an unknown write to the key, which may be the claim of another client with the same lease.
    pub(crate) fn record_foreign_write(&self, key: &Bytes, at: KeyRevision) {
        self.with_entry(key, |entry| {
            if entry.key.is_some_and(|known| known.created == at.created && known < at) {
                (entry.foreign, entry.unknown_write) = (true, Some(at.modified));
                entry.observe(at);
            }
        });
    }

    /// Returns the revisions of the key as last seen, if it is the one created at `created`.
    pub(crate) fn revision_of(&self, key: &Bytes, created: i64) -> KeyRevision {
        let known = self.with_entry(key, |entry| entry.key);
        known.filter(|known| known.created == created).unwrap_or(KeyRevision { created, modified: 0 })
    }

    /// Ends a claim. Returns the key to delete, if no local call needs it any more.
    pub(crate) fn end_claim(&self, key: &Bytes) -> Option<KeyRevision> {
        self.with_entry(key, |entry| {
            entry.claims = entry.claims.saturating_sub(1);
            entry.key.filter(|known| entry.is_unwanted(known.created) && !entry.foreign)
        })
    }

    /// Ends the hold on the key created at `created`. Returns whether no local call wants it any more.
    pub(crate) fn release(&self, key: &Bytes, created: i64) -> bool {
        self.with_entry(key, |entry| {
            entry.held.take_if(|held| *held <= created);
            entry.is_unwanted(created)
        })
    }

    /// Whether no local call wants the key created at `created`.
    pub(crate) fn is_unwanted(&self, key: &Bytes, created: i64) -> bool {
        self.with_entry(key, |entry| entry.is_unwanted(created))
    }

    /// Records the deletion of the key created at revision `created`.
    pub(crate) fn record_deletion(&self, key: &Bytes, created: i64) {
        self.with_entry(key, |entry| {
            entry.key.take_if(|known| known.created == created);
            entry.held.take_if(|held| *held == created);
        });
    }

    /// Whether a response about the key was lost.
    pub(crate) fn is_uncertain(&self, key: &Bytes) -> bool {
        self.with_entry(key, |entry| entry.uncertain)
    }

    /// Records that a response about the key was lost. Returns whether the key was uncertain before.
    pub(crate) fn mark_uncertain(&self, key: &Bytes) -> bool {
        self.with_entry(key, |entry| {
            // A key that looked foreign may have been written by the request whose response was lost.
            entry.foreign = false;
            std::mem::replace(&mut entry.uncertain, true)
        })
    }

    /// Forgets the lost responses, when the session no longer cleans up after them.
    pub(crate) fn clear_uncertain(&self, key: &Bytes) {
        self.with_entry(key, |entry| entry.uncertain = false);
    }
}

impl Entry {
    fn is_unwanted(&self, created: i64) -> bool {
        self.claims == 0 && self.held != Some(created)
    }

    /// Whether a key is known that was created after `created`, which proves that the earlier one was
    /// deleted.
    fn is_replaced(&self, created: i64) -> bool {
        self.key.is_some_and(|known| known.created > created)
    }

    /// Records `at`, unless a later state is known. A newer key proves that the held key was deleted.
    fn observe(&mut self, at: KeyRevision) {
        self.key = self.key.max(Some(at));
        self.held.take_if(|held| *held < at.created);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Two claims give up: one created the key at revision 3, one touched it at 5, and their responses arrive
    /// in reverse.
    fn to_delete(before_second: i64) -> Option<KeyRevision> {
        let ownership = Ownership::default();
        let key = Bytes::from("lock/1");
        ownership.begin_claim(&key);
        ownership.begin_claim(&key);
        ownership.record_claim(
            &key,
            KeyRevision { created: 3, modified: 5 },
            Found::First { before: Some(before_second) },
        );
        ownership.record_claim(&key, KeyRevision { created: 3, modified: 3 }, Found::Nothing);
        assert_eq!(ownership.end_claim(&key), None);
        ownership.end_claim(&key)
    }

    #[test]
    fn a_late_response_does_not_hide_the_claim_of_another_client() {
        assert_eq!(to_delete(3), Some(KeyRevision { created: 3, modified: 5 }));
        assert_eq!(to_delete(4), None);
    }

    #[test]
    fn a_late_response_about_a_deleted_key_does_not_protect_its_successor() {
        let ownership = Ownership::default();
        let key = Bytes::from("lock/1");
        let successor = KeyRevision { created: 7, modified: 7 };
        ownership.begin_claim(&key);
        ownership.begin_claim(&key);
        ownership.record_claim(&key, successor, Found::Nothing);
        ownership.record_claim(&key, KeyRevision { created: 3, modified: 5 }, Found::First { before: None });
        assert_eq!(ownership.end_claim(&key), None);
        assert_eq!(ownership.end_claim(&key), Some(successor));
    }
}
