//! Local state of a session's claims on its queue keys.
//!
//! A session has one key in a queue, however many calls and handles want it. A call that gives it up must know whether
//! another still wants it, and whether the key was this session's to begin with.
//!
//! Anybody may delete a key, after which the next claim creates another of the same name. A holder therefore wants only
//! the key with its create revision, and keeps no later one in the queue.

use bytes::Bytes;
use std::{
    collections::HashMap,
    sync::{Mutex, PoisonError},
};

/// The revisions of a key's last write. Every later claim or value has a higher `changed`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct KeyRevision {
    /// Its create revision.
    pub(crate) created: i64,
    /// The revision of its last change; 0 when that is not known.
    pub(crate) changed: i64,
}

/// The state in which a claim found its key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Found {
    /// The key did not exist, so the claim created it.
    Nothing,
    /// A key that is not first in its queue, and therefore not held.
    Waiting,
    /// A key that is the first of its queue. If it is new to us, an unknown client with the same lease may hold it.
    /// Where others claim keys with that lease, `before` is the revision of its last change before the claim: if that
    /// is not the one we know, one of them has claimed it since.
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
    /// The revision of the unknown write that made the key `foreign`. Set only if other clients share the lease.
    unknown_write: Option<i64>,
    /// A response was lost, so its request may still commit.
    uncertain: bool,
}

impl Ownership {
    fn at<T>(&self, key: &Bytes, change: impl FnOnce(&mut Entry) -> T) -> T {
        let mut entries = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let entry = entries.entry(key.clone()).or_default();
        let outcome = change(entry);
        let is_idle = entry.claims == 0 && entry.held.is_none();
        if is_idle && (entry.key.is_none() || entry.foreign) && !entry.uncertain {
            entries.remove(key);
        }
        outcome
    }

    /// Registers a claim.
    pub(crate) fn claim(&self, key: &Bytes) {
        self.at(key, |entry| entry.claims += 1);
    }

    /// The store has confirmed a claim.
    pub(crate) fn confirmed(&self, key: &Bytes, at: KeyRevision, found: Found) {
        self.at(key, |entry| {
            if entry.is_replaced(at.created) {
                return;
            }
            // Responses arrive in any order. An outdated response proves that a `foreign` key is ours only if its own
            // write is the `unknown_write`.
            let is_older = entry.key.is_some_and(|known| at < known);
            if is_older && entry.foreign && entry.unknown_write.is_some_and(|write| write != at.changed) {
                return;
            }
            let is_known = |before: Option<i64>| {
                let same = |known: KeyRevision| before.is_none_or(|before| known.changed == before);
                entry.key.is_some_and(|known| known.created == at.created && same(known))
            };
            entry.foreign = match found {
                Found::Nothing | Found::Waiting => false,
                Found::First { before } if is_known(before) => entry.foreign,
                Found::First { before } => {
                    entry.unknown_write = before;
                    !entry.uncertain
                }
            };
            entry.note(at);
        });
    }

    /// Makes the key of a claim a held lock or leadership, unless it has been replaced meanwhile.
    pub(crate) fn hold(&self, key: &Bytes, created: i64) {
        self.at(key, |entry| {
            if !entry.is_replaced(created) {
                (entry.held, entry.foreign) = (Some(created), false);
                entry.note(KeyRevision { created, changed: 0 });
            }
        });
    }

    /// The key has been written again by its holder.
    pub(crate) fn changed(&self, key: &Bytes, at: KeyRevision) {
        self.at(key, |entry| {
            if entry.key.is_some_and(|known| known.created == at.created) {
                entry.note(at);
            }
        });
    }

    /// The key was found changed by an unknown write, which may be the claim of another client with the same lease.
    pub(crate) fn changed_by_other(&self, key: &Bytes, at: KeyRevision) {
        self.at(key, |entry| {
            if entry.key.is_some_and(|known| known.created == at.created && known < at) {
                (entry.foreign, entry.unknown_write) = (true, Some(at.changed));
                entry.note(at);
            }
        });
    }

    /// The key as last written, if it is the one created at `created`.
    pub(crate) fn revision_of(&self, key: &Bytes, created: i64) -> KeyRevision {
        let known = self.at(key, |entry| entry.key);
        known.filter(|known| known.created == created).unwrap_or(KeyRevision { created, changed: 0 })
    }

    /// Ends a claim. Returns the key to delete, if no local call needs it any more.
    pub(crate) fn give_up(&self, key: &Bytes) -> Option<KeyRevision> {
        self.at(key, |entry| {
            entry.claims = entry.claims.saturating_sub(1);
            entry.key.filter(|known| entry.is_unwanted(known.created) && !entry.foreign)
        })
    }

    /// A holder releases the key created at `created`. Returns whether no local call wants it any more.
    pub(crate) fn release(&self, key: &Bytes, created: i64) -> bool {
        self.at(key, |entry| {
            entry.held.take_if(|held| *held <= created);
            entry.is_unwanted(created)
        })
    }

    /// Whether no local call wants the key created at `created`.
    pub(crate) fn is_unwanted(&self, key: &Bytes, created: i64) -> bool {
        self.at(key, |entry| entry.is_unwanted(created))
    }

    /// Records the deletion of the key created at revision `created`.
    pub(crate) fn gone(&self, key: &Bytes, created: i64) {
        self.at(key, |entry| {
            entry.key.take_if(|known| known.created == created);
            entry.held.take_if(|held| *held == created);
        });
    }

    /// Whether a response about the key was lost.
    pub(crate) fn is_uncertain(&self, key: &Bytes) -> bool {
        self.at(key, |entry| entry.uncertain)
    }

    /// Records whether a response about the key was lost, and returns the previous state.
    pub(crate) fn mark_uncertain(&self, key: &Bytes, uncertain: bool) -> bool {
        self.at(key, |entry| {
            // A key that looked foreign may have been written by our own request whose response was lost.
            entry.foreign &= !uncertain;
            std::mem::replace(&mut entry.uncertain, uncertain)
        })
    }
}

impl Entry {
    fn is_unwanted(&self, created: i64) -> bool {
        self.claims == 0 && self.held != Some(created)
    }

    /// Whether a key is known that was created after `created`, which proves that the earlier one was deleted.
    fn is_replaced(&self, created: i64) -> bool {
        self.key.is_some_and(|known| known.created > created)
    }

    /// Responses may arrive in any order.
    fn note(&mut self, at: KeyRevision) {
        self.key = self.key.max(Some(at));
        self.held.take_if(|held| *held < at.created);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Two claims give up: one created the key at revision 3, one touched it at 5, and their responses arrive in reverse.
    fn to_delete(before_second: i64) -> Option<KeyRevision> {
        let (ownership, key) = (Ownership::default(), Bytes::from("line/1"));
        ownership.claim(&key);
        ownership.claim(&key);
        ownership.confirmed(
            &key,
            KeyRevision { created: 3, changed: 5 },
            Found::First { before: Some(before_second) },
        );
        ownership.confirmed(&key, KeyRevision { created: 3, changed: 3 }, Found::Nothing);
        assert_eq!(ownership.give_up(&key), None);
        ownership.give_up(&key)
    }

    #[test]
    fn a_late_response_does_not_hide_the_claim_of_another_client() {
        assert_eq!(to_delete(3), Some(KeyRevision { created: 3, changed: 5 }));
        assert_eq!(to_delete(4), None);
    }

    #[test]
    fn a_late_response_about_a_deleted_key_does_not_protect_its_successor() {
        let (ownership, key) = (Ownership::default(), Bytes::from("line/1"));
        let successor = KeyRevision { created: 7, changed: 7 };
        ownership.claim(&key);
        ownership.claim(&key);
        ownership.confirmed(&key, successor, Found::Nothing);
        ownership.confirmed(&key, KeyRevision { created: 3, changed: 5 }, Found::First { before: None });
        assert_eq!(ownership.give_up(&key), None);
        assert_eq!(ownership.give_up(&key), Some(successor));
    }
}
