//! What programs did to a directory tree, and what they told others meanwhile.

use std::{collections::BTreeMap, ffi::OsString, ops::Range};

/// A file or directory, whatever its names.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Inode {
    File(usize),
    Dir(usize),
}

pub(super) const ROOT: Inode = Inode::Dir(0);

/// A directory, and a name in it.
pub(super) type Name = (Inode, OsString);

/// An atomic creation, removal or rename.
pub(super) struct NameChange {
    pub(super) removed: Option<Name>,
    pub(super) added: Option<(Name, Inode)>,
}

impl NameChange {
    pub(super) fn apply(&self, names: &mut BTreeMap<Name, Inode>) {
        if let Some(name) = &self.removed {
            names.remove(name);
        }
        names.extend(self.added.clone());
    }
}

pub(super) enum Action {
    Write {
        offset: u64,
        bytes: Vec<u8>,
    },
    Resize(u64),
    Name(NameChange),
    /// Makes the inode's changes among these events durable. The range ends where the sync began.
    Sync(Range<usize>),
    /// The program has made its next promise: by a response, a message to a peer, or a successful exit.
    Acknowledge,
}

pub(super) struct Event {
    /// The inode that is changed or synced. A name belongs to its directory.
    pub(super) inode: Inode,
    pub(super) action: Action,
    /// For example `sync data/member/snap`, or `write data/member/snap/db at 4096`.
    pub(super) label: String,
}

/// Events in the order in which they finished. *Point* `n` is the moment after the first `n` of them.
#[derive(Default)]
pub(super) struct History {
    pub(super) events: Vec<Event>,
    /// The point at which the recording began. The events before it build the initial tree, which is durable.
    pub(super) start: usize,
}

impl History {
    /// The changes that are not durable at `point`, oldest first. The events `dropped_syncs` have no effect.
    pub(super) fn unsynced(&self, point: usize, dropped_syncs: &[usize]) -> Vec<usize> {
        let mut unsynced: Vec<usize> = Vec::new();
        for (at, event) in self.events[..point].iter().enumerate().skip(self.start) {
            match &event.action {
                Action::Sync(covered) if !dropped_syncs.contains(&at) => {
                    unsynced.retain(|change| {
                        self.events[*change].inode != event.inode || !covered.contains(change)
                    });
                }
                Action::Sync(_) | Action::Acknowledge => {}
                Action::Write { .. } | Action::Resize(_) | Action::Name(_) => unsynced.push(at),
            }
        }
        unsynced
    }

    /// The acknowledgements before `point`.
    pub(super) fn acknowledged(&self, point: usize) -> impl Iterator<Item = &Event> {
        self.events[..point].iter().filter(|event| matches!(event.action, Action::Acknowledge))
    }
}
