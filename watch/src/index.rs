//! The index from a key to its watchers.
//!
//! Watchers of the same range form one group, so a thousand watchers of one key are found by one lookup and
//! share one set of events. Single-key groups are in a hash map, all others in an [`IntervalTree`].

use crate::tree::{End, IntervalTree};
use bytes::Bytes;
use oxetcd_api::KeyRange;
use slab::Slab;
use std::collections::HashMap;

/// A member's position, for O(1) removal by [`Index::remove`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Position {
    group: usize,
    slot: usize,
}

struct Group {
    range: KeyRange,
    members: Vec<usize>,
}

/// Members (opaque ids), grouped by range.
pub(crate) struct Index {
    groups: Slab<Group>,
    singles: HashMap<Bytes, usize>,
    ranges: HashMap<KeyRange, usize>,
    tree: IntervalTree,
    len: usize,
}

impl Index {
    pub(crate) fn new() -> Self {
        Index {
            groups: Slab::new(),
            singles: HashMap::new(),
            ranges: HashMap::new(),
            tree: IntervalTree::new(),
            len: 0,
        }
    }

    /// Number of members.
    pub(crate) fn len(&self) -> usize {
        self.len
    }

    /// Adds a member.
    pub(crate) fn insert(&mut self, range: &KeyRange, member: usize) -> Position {
        let group = self.group_of(range);
        let members = &mut self.groups[group].members;
        members.push(member);
        self.len += 1;
        let position = Position { group, slot: members.len() - 1 };
        self.check_invariants();
        position
    }

    /// Removes the member at `position`. Returns the member that was moved into that position, if any.
    pub(crate) fn remove(&mut self, position: Position) -> Option<usize> {
        self.len -= 1;
        let group = &mut self.groups[position.group];
        group.members.swap_remove(position.slot);
        if group.members.is_empty() {
            self.drop_group(position.group);
            self.check_invariants();
            return None;
        }
        group.members.get(position.slot).copied()
    }

    /// Calls `visit` with the group of each range that holds `key`, but not the smaller key `previous`.
    pub(crate) fn matching(&self, previous: Option<&[u8]>, key: &[u8], visit: &mut impl FnMut(usize)) {
        if let Some(group) = self.singles.get(key) {
            visit(*group);
        }
        self.tree.stab(previous, key, visit);
    }

    /// Whether some range holds `key`.
    pub(crate) fn holds(&self, key: &[u8]) -> bool {
        self.singles.contains_key(key) || self.tree.holds(key)
    }

    /// The range of a group.
    pub(crate) fn range(&self, group: usize) -> &KeyRange {
        &self.groups[group].range
    }

    /// The members of a group.
    pub(crate) fn members(&self, group: usize) -> &[usize] {
        &self.groups[group].members
    }

    /// The group of exactly this range, if it has members.
    pub(crate) fn find_group(&self, range: &KeyRange) -> Option<usize> {
        match range {
            KeyRange::Single(key) => self.singles.get(key).copied(),
            _ => self.ranges.get(range).copied(),
        }
    }

    /// Checks, in debug builds, that the maps agree with the groups.
    fn check_invariants(&self) {
        debug_assert_eq!(
            self.groups.len(),
            self.singles.len() + self.ranges.len(),
            "each group is found by exactly one range"
        );
        debug_assert!(self.groups.len() <= self.len, "no group is empty");
    }

    fn group_of(&mut self, range: &KeyRange) -> usize {
        if let Some(group) = self.find_group(range) {
            return group;
        }
        let group = self.groups.insert(Group { range: range.clone(), members: Vec::new() });
        match range {
            KeyRange::Single(key) => {
                self.singles.insert(key.clone(), group);
            }
            KeyRange::Between(start, _) | KeyRange::From(start) => {
                self.ranges.insert(range.clone(), group);
                self.tree.insert(start.clone(), end_of(range), group);
            }
        }
        group
    }

    fn drop_group(&mut self, group: usize) {
        let range = self.groups.remove(group).range;
        if let KeyRange::Single(key) = &range {
            self.singles.remove(key);
        } else {
            self.ranges.remove(&range);
            self.tree.remove(range.start(), &end_of(&range));
        }
    }
}

fn end_of(range: &KeyRange) -> End {
    match range {
        KeyRange::Between(_, end) => Some(end.clone()),
        KeyRange::Single(_) | KeyRange::From(_) => None,
    }
}
