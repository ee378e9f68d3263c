//! The contents of a member's snapshot: the state and the membership.
//!
//! Raft's metadata has no place for removed ids. So once the membership has changed, the data is *extended*
//! by a header: [`MAGIC`], the number of removed ids, and those ids, with eight bytes for each number. Until
//! the first change there is no header, so that earlier releases can read the snapshot.

use std::collections::BTreeSet;

use bytes::{Buf, BufMut};

use super::{MemberError, Membership, Replicated};
use crate::pb::raftpb::{Snapshot, SnapshotMetadata};
use crate::replica::order::snapshot_record;

const MAGIC: &[u8] = b"\xffoxetcd member snapshot 2\x00\x9c\x51\xe7\x0b\xd4\x36";

/// An entry's place in the log.
#[derive(Clone, Copy, Default)]
pub(super) struct Position {
    pub(super) term: u64,
    pub(super) index: u64,
}

/// The position of the snapshot that each initial member takes of its own initial state.
///
/// The states may differ, but the positions are equal, so raft takes the logs for matching, and does not
/// replace one state by another. The members agree on one state through the log; see `initial_state`.
pub(super) const FIRST: Position = Position { term: 1, index: 1 };

pub(super) struct Contents<'a> {
    pub(super) at: Position,
    pub(super) members: Membership,
    pub(super) state: &'a [u8],
}

pub(super) fn is_extended(snapshot: &Snapshot) -> bool {
    snapshot.data().starts_with(MAGIC)
}

pub(super) fn encode(
    state: &impl Replicated,
    at: Position,
    members: &Membership,
    initial_members: &BTreeSet<u64>,
) -> Result<Snapshot, MemberError> {
    let mut data = state.snapshot().map_err(MemberError::Machine)?;
    // A state that happens to begin with `MAGIC` needs a header too, or it would be decoded as having one.
    if *members != Membership::initial(initial_members) || data.starts_with(MAGIC) {
        let mut header = MAGIC.to_vec();
        header.put_u64(members.removed.len() as u64);
        for id in &members.removed {
            header.put_u64(*id);
        }
        data = [header, data].concat();
    }
    let metadata = SnapshotMetadata {
        conf_state: Some(members.conf_state()),
        index: Some(at.index),
        term: Some(at.term),
    };
    Ok(Snapshot { data: Some(data.into()), metadata: Some(metadata) })
}

/// Returns `None` if the header is cut short. Nothing else is checked here: a file has a checksum, and the
/// node validates the metadata of a leader's snapshot.
pub(super) fn decode(snapshot: &Snapshot) -> Option<Contents<'_>> {
    let mut state = snapshot.data();
    let mut removed = BTreeSet::new();
    if is_extended(snapshot) {
        state.advance(MAGIC.len());
        for _ in 0..state.try_get_u64().ok()? {
            removed.insert(state.try_get_u64().ok()?);
        }
    }
    let record = snapshot_record(snapshot);
    let at = Position { term: record.term(), index: record.index() };
    let ids = record.conf_state.unwrap_or_default();
    let members = Membership {
        voters: BTreeSet::from_iter(ids.voters),
        learners: BTreeSet::from_iter(ids.learners),
        removed,
    };
    Some(Contents { at, members, state })
}
