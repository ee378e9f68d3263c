//! Local state of a session's claims on its queue keys.
//!
//! A session has one key in a queue, however many calls and handles want it. A call that gives it up must know whether
//! another still wants it, and whether the key was this session's to begin with.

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
    /// Whether the key is held as a lock or a leadership.
    held: bool,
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
        if entry.is_idle() && (entry.key.is_none() || entry.foreign) && !entry.uncertain {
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

    /// Turns a claim into a held lock or leadership.
    pub(crate) fn hold(&self, key: &Bytes, created: i64) {
        self.at(key, |entry| {
            (entry.claims, entry.held, entry.foreign) = (entry.claims.saturating_sub(1), true, false);
            entry.note(KeyRevision { created, changed: 0 });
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

    /// Records that a call was abandoned. Returns the key to delete, if no local call needs it any more.
    pub(crate) fn give_up(&self, key: &Bytes) -> Option<KeyRevision> {
        self.at(key, |entry| {
            entry.claims = entry.claims.saturating_sub(1);
            entry.key.filter(|_| entry.is_idle() && !entry.foreign)
        })
    }

    /// A holder releases the key. Returns whether no local call wants it any more.
    pub(crate) fn release(&self, key: &Bytes) -> bool {
        self.at(key, |entry| {
            entry.held = false;
            entry.is_idle()
        })
    }

    /// Whether no local call wants the key.
    pub(crate) fn is_idle(&self, key: &Bytes) -> bool {
        self.at(key, |entry| entry.is_idle())
    }

    /// Records the deletion of the key created at revision `created`.
    pub(crate) fn gone(&self, key: &Bytes, created: i64) {
        self.at(key, |entry| entry.key = entry.key.filter(|known| known.created != created));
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
    fn is_idle(&self) -> bool {
        self.claims == 0 && !self.held
    }

    /// Responses may arrive in any order.
    fn note(&mut self, at: KeyRevision) {
        self.key = self.key.max(Some(at));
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
}
