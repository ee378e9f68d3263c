//! `--force-new-cluster`: one member's log is rewritten so that it forms a single-member cluster.
//!
//! For recovery from permanent quorum loss. Uncommitted entries are dropped; then entries that remove all other members
//! are appended and marked committed. No peer is consulted, so it is safe only when the others are gone.

use super::log::Log;
use crate::{FatalError, log::raft::conf_change};
use oxetcd_consensus::raftpb::{Entry, EntryType};
use oxetcd_datadir::members::Membership;
use oxetcd_machine::{Member, MemberChange};
use prost::Message;

/// Appends the entries that leave only this member. `membership` is as of `applied`, the last applied index.
///
/// # Errors
/// When the log cannot be read or written.
pub(super) fn rewrite(
    log: &mut Log,
    applied: u64,
    mut membership: Membership,
    max_learners: usize,
) -> Result<(), FatalError> {
    let logged = log.last_index();
    // The commit index is written lazily, but every applied entry was committed.
    let committed = log.restored.hard_state.commit().max(applied);
    let kept = committed.min(logged);
    log.entries.truncate_after(kept);

    // The kept entries are applied before the new ones, and may still add or remove members.
    let first_unapplied = applied.max(log.restored.snapshot_index) + 1;
    for entry in log.entries.read(first_unapplied..=kept) {
        let entry = entry?;
        if entry.r#type() == EntryType::EntryConfChange {
            membership.apply(&conf_change::decode(&entry)?.1, max_learners);
        }
    }

    let changes = changes_to_leave_only(log.member_id, &membership);
    let hard_state = &mut log.restored.hard_state;
    let term = hard_state.term();
    let added: Vec<Entry> =
        (kept + 1..).zip(changes).map(|(index, change)| change_entry(term, index, change)).collect();
    hard_state.commit = Some(kept + added.len() as u64);
    log.wal.append(&added, Some(hard_state), true)?;
    tracing::warn!(
        dropped = logged - kept,
        removed = membership.members.len().saturating_sub(1),
        "forced a new cluster of this member alone"
    );
    Ok(())
}

/// The changes that make member `me` the only member. It becomes a voter first, because a cluster must always have one.
fn changes_to_leave_only(me: u64, membership: &Membership) -> Vec<MemberChange> {
    let mut changes = Vec::new();
    match membership.members.get(&me) {
        None => {
            let peer_urls = vec!["http://localhost:2380".to_owned()];
            changes.push(MemberChange::Add(Member { id: me, peer_urls, ..Member::default() }));
        }
        Some(member) if member.is_learner => changes.push(MemberChange::Promote(me)),
        Some(_) => {}
    }
    let others = membership.members.keys().filter(|id| **id != me);
    changes.extend(others.map(|id| MemberChange::Remove(*id)));
    changes
}

/// The log entry for `change`. Its request id is 0, since no client waits for it.
fn change_entry(term: u64, index: u64, change: MemberChange) -> Entry {
    Entry {
        r#type: Some(EntryType::EntryConfChange.into()),
        term: Some(term),
        index: Some(index),
        data: Some(conf_change::encode(0, change).encode_to_vec().into()),
    }
}
